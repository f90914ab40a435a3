"""Conversion of Python values to the content of readings, and to arguments of the library."""

from __future__ import annotations

import json
import math
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from itertools import count, islice, zip_longest
from numbers import Number
from pathlib import Path
from typing import Any, SupportsFloat, Union

from .errors import UsageError

Value = Union[SupportsFloat, str, bytes, bytearray, memoryview, Mapping[str, Any], Sequence[Any]]
When = Union[datetime, date, timedelta, str, float]
FilePath = Union[str, "os.PathLike[str]"]

# Readings per call. Other programs can use the key between two calls.
_GROUP_MAX = 512
_BINARY = (bytes, bytearray, memoryview)
_TEXT_TYPE, _JSON_TYPE = 0, 50
_MISSING: Any = object()


def content(value: object) -> tuple[bytes, str | None]:
    """Returns the bytes and the content type. The library tells JSON from SenML."""
    try:
        if isinstance(value, _BINARY):
            return bytes(value), "raw"
        if isinstance(value, str) or (isinstance(value, Decimal) and value.is_finite()):
            return str(value).encode(), "text"
        text = json.dumps(
            value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=plain
        )
        return text.encode(), None if text[0] in "[{-0123456789" else "json"
    except (TypeError, ValueError, RecursionError) as error:
        raise UsageError(
            f"invalid reading: {error}; post finite numbers, texts, bytes, or dicts and lists"
        ) from None


def device_content(value: Any, content_type: int) -> tuple[bytes, int]:
    """As `content`, but lists of byte values, and buffers with a stated type, are binary."""
    is_buffer = content_type != _TEXT_TYPE and hasattr(value, "tobytes")
    if is_buffer or not isinstance(value, (str, Number, Mapping)):
        return bytes(value), content_type
    is_json = content_type == _TEXT_TYPE and isinstance(value, (Mapping, bool))
    return content(value)[0], _JSON_TYPE if is_json else content_type


def plain(value: Any) -> object:
    """The JSON form of further types, such as those of NumPy."""
    if isinstance(value, date):
        return time_text(value)
    if isinstance(value, Decimal) and value.is_finite():
        return f"{value:f}"
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if hasattr(value, "tolist"):
        listed = value.tolist()
        # A 32-bit float keeps its own shortest digits: 21.3, not 21.299999237060547.
        return float(str(value)) if isinstance(listed, float) else listed
    raise TypeError(f"{value!r:.40} has no JSON form")


def expand_home(path: object) -> object:
    """Replaces a leading `~` in a path argument, as a shell does."""
    return Path(str(path)).expanduser() if str(path).startswith("~") else path


def time_text(when: When | None) -> str | None:
    """A time as the command line reads it. A naive datetime is local, as in all of Python."""
    try:
        if isinstance(when, datetime):
            return datetime.fromtimestamp(when.timestamp(), timezone.utc).isoformat()
    except (ValueError, OverflowError) as error:
        raise UsageError(f"invalid time {when}: {error}; pass a time after 1970") from None
    if isinstance(when, timedelta):
        return f"{abs(when) // timedelta(milliseconds=1)}ms"
    if isinstance(when, float) and math.isfinite(when):
        return str(round(when if when.is_integer() else when * 1000))
    return None if when is None else str(when)


def groups(
    stream: str,
    values: Iterable[Value],
    times: Iterable[When | None] | None,
    content_type: str | int | None,
) -> Iterator[dict[str, object]]:
    """Yields the arguments of the calls that post `values`."""
    if isinstance(values, (str, Mapping, *_BINARY)) or hasattr(values, "columns"):
        raise UsageError(
            f"cannot split a {type(values).__name__} into readings; pass a list of values"
        )
    pairs: Iterator[tuple[Value, When | None]] = (
        ((value, None) for value in values)
        if times is None
        else zip_longest(values, times, fillvalue=_MISSING)
    )
    for earlier in count(step=_GROUP_MAX):
        readings = [reading_argument(*pair, content_type) for pair in islice(pairs, _GROUP_MAX)]
        if not readings:
            return
        yield {"stream": stream, "earlier": earlier, "readings": readings}


def reading_argument(
    value: Value, time: When | None, content_type: str | int | None
) -> dict[str, object]:
    if value is _MISSING or time is _MISSING:
        raise UsageError("values and times differ in length; pass one time per value")
    data, detected = content(value)
    stated = detected if content_type is None else str(content_type)
    return {"content": data.hex(), "content_type": stated, "time": time_text(time)}
