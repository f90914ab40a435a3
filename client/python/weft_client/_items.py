"""Conversion of the library's JSON items to results."""

from __future__ import annotations

import re
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

from .results import BoughtReading, FollowedReading, Offer, Posted, Proven, Reading, Stream

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
# End of the year 9999. Other accounts can state any time.
_TIME_MAX_MS = 253_402_300_799_999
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
    return Offer(**texts, price=int(item["price"]), expiry=_time(item["expiry"]))


def proven(item: Any) -> Proven:
    names = ("id", "body", "issuer", "sequence", "outcome", "commit", "genesis")
    return Proven(
        **{name: item[name] for name in names},
        not_before=None if item["not_before"] is None else _time(item["not_before"]),
        not_after=_time(item["not_after"]),
        payload=item["said"],
    )


def optional_time(ms: int | None) -> datetime | None:
    return None if ms is None else _time(ms)


def _reading_fields(item: Any) -> dict[str, Any]:
    return {
        "stream": item["stream"],
        "issuer": item["issuer"],
        "time": _time(item["time"]),
        "values": {field["name"]: _value(field) for field in item["values"]},
        "units": {field["name"]: field["unit"] for field in item["values"] if "unit" in field},
        "text": item.get("text"),
        "data": bytes.fromhex(item["data"]) if "data" in item else None,
        "body": item["body"],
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


def _time(ms: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=min(ms, _TIME_MAX_MS))
