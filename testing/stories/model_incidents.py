"""Model of an alarm rule: each excursion of its stream is one incident."""

from __future__ import annotations

from dataclasses import dataclass, field

# A value above it is an excursion.
LIMIT = 0
# The topics of the streams that have a limit, and of those that have a state.
COLD = "cold"
DOOR = "door"
# The name of the only receiver that works.
PHONE = "phone"


@dataclass
class Excursion:
    """The values in a row that were above the limit. A bad state has none."""

    values: list[float]
    # None while it lasts.
    ending: str | None = None
    notes: list[str] = field(default_factory=list)
    # Whether its alarm must reach the phone. None until the first check after its start.
    is_due: bool | None = None


@dataclass
class Watch:
    """A rule on a stream to which only the steps of alarms and disclosures send."""

    name: str
    stream: str
    excursions: list[Excursion] = field(default_factory=list)
    # For a rule on a state: the word that the sensor sends for each position of its door.
    words: dict[str, str] = field(default_factory=dict)
    # The receiver that the rule names. Without one, it sends to all, also to later ones.
    receiver: str | None = None
    may_be_paused: bool = False
    # Whether an incident ends only after some good minutes, as it does by default.
    has_delay: bool = False
    is_recovering: bool = False

    @property
    def device(self) -> str:
        """The name of its device."""
        return self.stream.partition("/")[0]

    def calls_phone(self) -> bool:
        """Whether a phone of the site is among the receivers of this rule."""
        return self.receiver in (None, PHONE)

    def lasting(self) -> Excursion | None:
        """Returns the excursion that has not ended."""
        return next((it for it in self.excursions if it.ending is None), None)

    def take(self, value: float) -> None:
        """Takes the newest value."""
        if value <= LIMIT:
            self.is_recovering |= self.has_delay and bool(self.lasting())
            self.end("recovered")
        elif lasting := self.lasting():
            lasting.values.append(value)
        else:
            self.excursions.append(Excursion([value]))

    def take_state(self, *, is_bad: bool) -> None:
        """Takes the newest state."""
        if not is_bad:
            self.end("recovered")
        elif not self.lasting():
            self.excursions.append(Excursion([]))

    def end(self, ending: str) -> None:
        """Ends the present excursion."""
        if lasting := self.lasting():
            lasting.ending = ending
