"""The incidents of the farm: a pause that expires, a reminder, and a note that lasts for a year."""

from __future__ import annotations

from typing import TYPE_CHECKING

from daily_backups import receive
from plant import PATIENCE
from program import StepError, poll

if TYPE_CHECKING:
    from program import Weft

RULE = "paused"
NOTE = "The probe was in the wrong drawer"


class Incidents:
    """A rule whose alarm begins in a pause and never ends, and the receiver of that rule."""

    def __init__(self, owner: Weft, stream: str) -> None:
        self.owner = owner
        # For each message, the number of its reminder, or 0.
        self.reminders: list[int] = []
        self.jumps = 0
        hook = receive("state", lambda data: self.reminders.append(data.get("reminder", 0)))
        rule = (RULE, stream, "--is-not=never", "--recover-after=0s", "--remind-every=20h")
        owner.run("alarm", "add", *rule, hook).ok()
        owner.run("alarm", "pause", RULE, "--for=20h").ok()

    def check(self, days: float) -> None:
        """The first jump brings the alarm, and the second a reminder. None follows the note."""
        self.jumps += days >= 1
        expected = [0, 1][: self.jumps]
        poll(f"the messages {expected}", lambda: self.reminders == expected, PATIENCE)
        [incident] = self.owner.run("--json", "incident", "list", "--rule", RULE).ok().lines()
        notes = [it["note"] for it in incident["acknowledgements"]]
        if self.jumps == 2 and not notes:
            self.owner.run("incident", "acknowledge", str(incident["id"]), "--note", NOTE).ok()
        elif notes != ([NOTE] if self.jumps >= 2 else []) or not incident["paused"]:
            raise StepError(f"the incident is {incident}")
