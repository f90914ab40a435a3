"""Model of an alarm rule: each excursion of its stream is one incident."""

from __future__ import annotations

from dataclasses import dataclass, field

# A value above it is an excursion.
LIMIT = 0
# The topics of the streams that have a limit, and of those that have a state.
COLD = "cold"
DOOR = "door"


@dataclass
class Excursion:
    """The values in a row that were above the limit. A bad state has none."""

    values: list[float]
    # None while it lasts.
    ending: str | None = None
    notes: list[str] = field(default_factory=list)


@dataclass
class Watch:
    """A rule on a stream to which only the steps of alarms and disclosures send."""

    name: str
    stream: str
    excursions: list[Excursion] = field(default_factory=list)
    # For a rule on a state: the word that the sensor sends for each position of its door.
    words: dict[str, str] = field(default_factory=dict)

    @property
    def device(self) -> str:
        """The name of its device."""
        return self.stream.partition("/")[0]

    def lasting(self) -> Excursion | None:
        """Returns the excursion that has not ended."""
        return next((it for it in self.excursions if it.ending is None), None)

    def take(self, value: float) -> None:
        """Takes the newest value."""
        if value <= LIMIT:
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
