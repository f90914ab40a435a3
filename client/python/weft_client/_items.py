"""Conversion of the library's JSON items to results."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

from .results import (
    Bill,
    BillRow,
    BoughtReading,
    CountedReading,
    FollowedReading,
    Interval,
    Offer,
    OfferSensor,
    Posted,
    Proven,
    ProvenRange,
    RangeSummary,
    Reading,
    Statement,
    StatementEntry,
    Stream,
    StreamCount,
)

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
# End of the year 9999. Other accounts can state any time.
_TIME_MAX_MS = 253_402_300_799_999
_ENTRY_NAMES = ("commit", "kind", "cause", "partner", "id", "reference")
_INTEGER = re.compile(r"[+-]?[0-9]{1,309}")


def posted(item: Any) -> Posted:
    return Posted(item["id"], item["body"], item["sequence"])


def reading(item: Any) -> Reading:
    return Reading(**_reading_fields(item))


def followed(item: Any) -> FollowedReading:
    return FollowedReading(**_reading_fields(item), cursor=item["cursor"])


def bought(item: Any) -> BoughtReading:
    return BoughtReading(**_reading_fields(item), chunk=item["chunk"], place=item["place"])


def stream(item: Any) -> Stream:
    last = item["last"] and reading(item["last"])
    return Stream(item["name"], item["issuer"], item["readings"], last)


def offer(item: Any) -> Offer:
    texts = {name: item[name] for name in ("id", "seller", "stream", "title", "unit")}
    profile, activity = item.get("profile") or {}, item.get("activity") or {}
    interval, place = profile.get("interval_ms"), profile.get("place")
    shop = item.get("shop") or {}
    return Offer(
        **texts,
        price=int(item["price"]),
        expiry=_time(item["expiry"]),
        newest_batch=_time(activity["committed"]) if activity else None,
        price_per_day=activity.get("price_per_day"),
        description=item.get("description", ""),
        fields={one["name"]: one.get("unit") for one in profile.get("fields", ())},
        interval=None if interval is None else _time(interval) - _EPOCH,
        since=_time(profile["since"]) if "since" in profile else None,
        place=place and (place["lat"], place["lon"]),
        licence=profile.get("licence"),
        sensor=_offer_sensor(profile.get("sensor"), item.get("manufacturer")),
        seller_name=shop.get("seller"),
        contact=shop.get("contact"),
        real_price=shop.get("price"),
        real_price_per_day=shop.get("price_per_day"),
    )


def bill(item: Any) -> Bill:
    numbers = ("quantity", "unit_price", "amount", "undelivered", "lapsed", "unconfirmed")
    rows = [BillRow(**(row | {name: int(row[name]) for name in numbers})) for row in item["rows"]]
    return Bill(item["currency"], rows, item["warnings"])


def statement(item: Any) -> Statement:
    entries = [
        StatementEntry(
            time=_time(one["time"]),
            amount=int(one["amount"]),
            change=int(one["change"]),
            balance=int(one["balance"]),
            **{name: one[name] for name in _ENTRY_NAMES},
        )
        for one in item["entries"]
    ]
    pruned = None if item["pruned_before"] is None else _time(item["pruned_before"])
    return Statement(item["address"], int(item["opening"]), int(item["closing"]), entries, pruned)


def proven(item: Any) -> Proven:
    names = ("id", "body", "issuer", "sequence", "outcome", "commit", "genesis")
    return Proven(
        **{name: item[name] for name in names},
        not_before=None if item["not_before"] is None else _time(item["not_before"]),
        not_after=_time(item["not_after"]),
        payload=item["said"] if item["applied"] else {"kind": item["said"]["kind"]},
    )


def count(item: Any) -> StreamCount:
    return StreamCount(
        **{name: item[name] for name in ("id", "issuer", "stream", "payer", "readings")},
        bond=int(item["bond"]),
        start=_time(item["start"]),
        end=optional_time(item.get("end")),
        provable_since=_time(item["provable_since"]),
    )


def proven_range(item: Any, readings: Iterable[Any]) -> ProvenRange:
    summary = RangeSummary(
        longest_gap=_interval(item["longest_gap"]),
        largest_delay=timedelta(milliseconds=item["largest_delay_ms"]),
        unopened=item["unopened"],
        later=item["later"],
        halts=list(map(_interval, item["halts"])),
        halts_since=_time(item["halts_since"]),
        longest_pause=item["longest_pause"] and _interval(item["longest_pause"]),
    )
    return ProvenRange(
        **{name: item[name] for name in ("issuer", "stream", "commit")},
        since=_time(item["since"]),
        until=_time(item["until"]),
        summary=summary,
        sensors=item["sensors"],
        readings=[
            CountedReading(**_content_fields(one), committed=_time(one["committed"]))
            for one in readings
        ],
    )


def optional_time(ms: int | None) -> datetime | None:
    return None if ms is None else _time(ms)


def _offer_sensor(named: Any, manufacturer: str | None) -> OfferSensor | None:
    if named is None:
        return None
    return OfferSensor(named["address"], named.get("partial", False), manufacturer)


def _reading_fields(item: Any) -> dict[str, Any]:
    fields = {name: item[name] for name in ("stream", "issuer", "body")}
    fields["sensor"] = item.get("sensor")
    fields["signature"] = item["signature"] if fields["sensor"] else "unsigned"
    return fields | _content_fields(item)


def _content_fields(item: Any) -> dict[str, Any]:
    return {
        "time": _time(item["time"]),
        "values": {field["name"]: _value(field) for field in item["values"]},
        "units": {field["name"]: field["unit"] for field in item["values"] if "unit" in field},
        "text": item.get("text"),
        "data": bytes.fromhex(item["data"]) if "data" in item else None,
    }


def _value(field: Any) -> float | str | None:
    """An integer keeps all digits. Without `text`, the shortest form of the float has them."""
    number: float | None = field.get("value")
    text: str | None = field.get("text")
    if number is None:
        return text
    if text is None:
        return int(Decimal(repr(number))) if number.is_integer() else number
    return int(text) if _INTEGER.fullmatch(text) else number


def _interval(period: Any) -> Interval:
    return Interval(_time(period["from"]), _time(period["to"]))


def _time(ms: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=min(ms, _TIME_MAX_MS))
