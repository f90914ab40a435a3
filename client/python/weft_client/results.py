"""Results of calls. Times are in UTC, amounts in base units, and ids in hexadecimal."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any


@dataclass(frozen=True)
class Posted:
    """A transaction that a node has stored. `body` stays equal if it is attached again."""

    id: str
    body: str
    sequence: int


@dataclass(frozen=True)
class Reading:
    """A final reading. Its content is in `text` or, if binary, in `data`."""

    stream: str
    issuer: str
    time: datetime
    values: dict[str, float | str | None]
    """Fields by name, such as `engine.rpm`. A bare value has the last part of the stream name."""
    units: dict[str, str]
    text: str | None
    data: bytes | None
    body: str
    """The id for `Client.proof`."""

    @property
    def value(self) -> float | None:
        """The number of a reading with exactly one field; otherwise None."""
        only = next(iter(self.values.values())) if len(self.values) == 1 else None
        return None if isinstance(only, str) else only


@dataclass(frozen=True)
class FollowedReading(Reading):
    """A reading of `follow`. Any node of the network resumes after its `cursor`."""

    cursor: str


@dataclass(frozen=True)
class BoughtReading(Reading):
    """A reading of `buy`, with its `place` in the `chunk` that was paid."""

    chunk: int
    place: int


@dataclass(frozen=True)
class Stream:
    """A stream, with the figures of the sensor that its name means. Ambiguous without `issuer`."""

    name: str
    issuer: str
    readings: int
    last: Reading | None


@dataclass(frozen=True)
class Offer:
    """A stream for sale, at `price` per `unit`."""

    id: str
    seller: str
    stream: str
    title: str
    price: int
    unit: str
    expiry: datetime


@dataclass(frozen=True)
class Proven:
    """The statements of a valid proof. A refused payment has a proof too: check `applied`."""

    id: str
    body: str
    issuer: str
    sequence: int
    outcome: str
    commit: int
    not_before: datetime | None
    not_after: datetime
    genesis: str
    payload: dict[str, Any]
    """The content by its `kind`: `stream` and `text` of a reading, `outputs` of a transfer."""

    @property
    def applied(self) -> bool:
        """Whether the transaction took effect."""
        return self.outcome == "applied"
