"""Results of calls. Times are in UTC, amounts in base units, and ids in hexadecimal."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any


@dataclass(frozen=True)
class Posted:
    """A transaction that a node has stored. `body` stays equal if it is attached again."""

    id: str
    body: str
    sequence: int


class _Valued:
    values: dict[str, float | str | None]

    @property
    def value(self) -> float | None:
        """The number of a reading with exactly one field; otherwise None."""
        only = next(iter(self.values.values())) if len(self.values) == 1 else None
        return None if isinstance(only, str) else only


@dataclass(frozen=True)
class Reading(_Valued):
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
    signature: str = field(repr=False, compare=False)
    """Of a private or bought reading: `signed` if its sensor has signed value and time itself, and
    `undated` if its clock was unset or ahead."""
    sensor: str | None = field(repr=False, compare=False)
    """The address of the sensor that has signed."""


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
class OfferSensor:
    """The sensor that signs the readings of an offer. Signatures do not prove completeness."""

    address: str
    partial: bool
    """Whether the offer also has readings that this sensor has not signed."""
    manufacturer: str | None
    """The account that vouches for the key on the ledger."""


@dataclass(frozen=True)
class Offer:
    """A stream for sale, at `price` per `unit`.

    `newest_batch` and `price_per_day` follow from the ledger. The description and the attributes
    after it are claims of the seller.
    """

    id: str
    seller: str
    stream: str
    title: str
    price: int
    unit: str
    expiry: datetime
    newest_batch: datetime | None = field(default=None, compare=False)
    price_per_day: int | None = field(default=None, compare=False)
    description: str = field(default="", compare=False)
    fields: dict[str, str | None] = field(default_factory=dict, compare=False)
    """The unit of each field, by its name."""
    interval: timedelta | None = field(default=None, compare=False)
    since: datetime | None = field(default=None, compare=False)
    place: tuple[float, float] | None = field(default=None, compare=False)
    """Latitude and longitude."""
    licence: str | None = field(default=None, compare=False)
    sensor: OfferSensor | None = field(default=None, compare=False)
    seller_name: str | None = field(default=None, compare=False)
    contact: str | None = field(default=None, compare=False)
    real_price: str | None = field(default=None, compare=False)
    """The price in real money, such as "0.0007 EUR", if the shop states the value of a unit."""
    real_price_per_day: str | None = field(default=None, compare=False)


@dataclass(frozen=True)
class Quote:
    """The price of the `new_readings` of a period, which the directory has not bought yet."""

    readings: int
    new_readings: int
    price: int
    spent: int


@dataclass(frozen=True)
class BillRow:
    """The quantity of a stream that was `bought` or `sold` in one month, at one price.

    The last three numbers are parts of `amount`: paid without readings, returned to the buyer
    without a claim, and not seen as claimed. Trades of earlier versions have no `month`.
    """

    month: str | None
    side: str
    account: str
    partner: str
    partner_name: str | None
    stream: str
    unit: str
    quantity: int
    unit_price: int
    amount: int
    undelivered: int
    lapsed: int
    unconfirmed: int


@dataclass(frozen=True)
class Bill:
    """Purchases and sales. `currency` names the base unit; `warnings` tell of missing rows."""

    currency: str | None
    rows: list[BillRow]
    warnings: list[str]


@dataclass(frozen=True)
class StatementEntry:
    """A `credit`, `debit`, `lock` or `refund`. A debit that a deposit pays has the `change` 0."""

    time: datetime
    commit: int
    kind: str
    cause: str
    amount: int
    change: int
    balance: int
    partner: str | None
    id: str
    reference: str | None


@dataclass(frozen=True)
class Statement:
    """The entries of an account. With `pruned_before`, the node lacks the start of the period."""

    address: str
    opening: int
    closing: int
    entries: list[StatementEntry]
    pruned_before: datetime | None


@dataclass(frozen=True)
class Proven:
    """The statements of a valid proof."""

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
    """The content by its `kind`: `stream` and `text` of a reading, `outputs` of a transfer.

    A transaction that is not `applied` has only its `kind`.
    """

    @property
    def applied(self) -> bool:
        """Whether the transaction took effect."""
        return self.outcome == "applied"


@dataclass(frozen=True)
class StreamCount:
    """The count of one stream of one issuer. Times are ledger times."""

    id: str
    issuer: str
    stream: str
    payer: str
    bond: int
    start: datetime
    end: datetime | None
    readings: int
    """A batch counts as one."""
    provable_since: datetime
    """The first time of a span that the answering node can prove."""


@dataclass(frozen=True)
class Interval:
    """A part of time, without its end."""

    since: datetime
    until: datetime


@dataclass(frozen=True)
class CountedReading(_Valued):
    """A reading of a range proof, with the ledger time of its commit."""

    time: datetime
    values: dict[str, float | str | None]
    units: dict[str, str]
    text: str | None
    data: bytes | None
    committed: datetime


@dataclass(frozen=True)
class RangeSummary:
    """Signs that the issuer has dropped or delayed readings before it committed them."""

    longest_gap: Interval
    """The longest part of the span without a reading, by the clock of the device."""
    largest_delay: timedelta
    """The longest time from a reading to its commit."""
    unopened: int
    """The number of sealed batches without their plaintext. Their readings and gaps are unknown."""
    later: int
    """The number of readings and batches after the span, up to the proven commit."""
    halts: list[Interval]
    """The halts of the ledger that overlap the span. The list is complete from `halts_since` on."""
    halts_since: datetime
    longest_pause: Interval | None = None
    """The longest time between two readings, also outside of the span, as in an import."""


@dataclass(frozen=True)
class ProvenRange(Interval):
    """The statements of a valid range proof. `readings` are in the order of the ledger."""

    issuer: str
    stream: str
    commit: int
    summary: RangeSummary
    readings: list[CountedReading]
    sensors: list[str] = field(default_factory=list)
    """The addresses of the sensors that have signed readings themselves."""

    @property
    def statement(self) -> str:
        """What is proved, in words."""
        span = f"from {_iso_time(self.since)} until {_iso_time(self.until)}"
        return f"all that {self.issuer} committed to {self.stream} {span}"


def _iso_time(time: datetime) -> str:
    return time.isoformat(timespec="milliseconds").replace("+00:00", "Z")
