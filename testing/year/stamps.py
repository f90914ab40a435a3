"""The time stamps of the farm: made up after each jump of the clock, and valid for good."""

from __future__ import annotations

from typing import TYPE_CHECKING

from authority import ECDSA, RSA, Authority
from plant import PATIENCE
from program import StepError, poll

if TYPE_CHECKING:
    from clock import Clock
    from program import Weft

# The first authority expires within the year.
FIRST_DAYS = 30


class HourlyStamps:
    """Two authorities, of which the second replaces the first, and a report of the first day."""

    def __init__(self, owner: Weft, clock: Clock, stream: str) -> None:
        self.owner = owner
        self.clock = clock
        self.stream = stream
        self.first = Authority(owner.folder / "first", RSA, FIRST_DAYS, clock.environment)
        self.second = Authority(owner.folder / "second", ECDSA, 1000, clock.environment)
        self.is_replaced = False
        self.since = str(int(clock.now()))
        owner.run("stamp", "use", self.first.serve()).ok()

    def check(self, day: float) -> None:
        """The site has a stamp of this hour, and each report has the stamps up to its day."""
        if day > FIRST_DAYS and not self.is_replaced:
            self.replace()
        poll("a stamp of this hour", self.is_stamped, PATIENCE)
        until = str(self.owner.value("stamp", "now")["newest"]["as_of"])
        file = f"stamped-{day:03.0f}.html"
        period = ("--since", self.since, "--until", until)
        self.owner.run("proof", self.stream, *period, "--out", file).ok()
        trusted = [f"--stamp-authority={it.root}" for it in (self.first, self.second)]
        for report in self.owner.folder.glob("stamped-*.html"):
            # Each jump of the clock is a time without stamps.
            within = "2h" if report.name == "stamped-000.html" else "500d"
            self.owner.run("verify", report.name, *trusted, "--stamped-within", within).ok()
        if day > 1 and self.owner.run("verify", file, *trusted, "--stamped-within=2h").code != 6:
            raise StepError(f"{file} hides that the site got no stamp for days")

    def replace(self) -> None:
        """The site refuses the stamps of an expired certificate, and says so."""
        poll("the warning", lambda: b"no time stamp" in self.owner.run("doctor").out, PATIENCE)
        self.owner.run("stamp", "use", self.second.serve()).ok()
        self.is_replaced = True

    def is_stamped(self) -> bool:
        """Tells whether the newest stamp is of the last hour."""
        return bool(self.owner.value("stamp")["newest"]["time"] / 1000 > self.clock.now() - 3600)
