"""Statistics of series: one quantity of one sensor, named by stream, tags and field."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from ._calls import run
from ._items import _time
from ._requests import AsyncRequests, Requests, selector
from ._values import When


@dataclass(frozen=True)
class Summary:
    """The numbers of one series in the interval that begins at `time`.

    Without `every`, `time` is that of the oldest number. An overflow makes `mean` and `sum` None.
    """

    time: datetime
    count: int
    min: float
    mean: float | None
    max: float
    sum: float | None
    first: float
    last: float
    first_time: datetime
    last_time: datetime


@dataclass(frozen=True)
class Series:
    """One quantity of one sensor, with its intervals that have numbers, oldest first."""

    stream: str
    tags: dict[str, str]
    field: str
    unit: str | None
    intervals: list[Summary]


class SeriesCalls(Requests):
    """The method of `Client` for statistics."""

    def series(
        self,
        stream: str,
        *,
        every: str | timedelta | None = None,
        zone: str | None = None,
        since: When | None = None,
        until: When | None = None,
        tags: Mapping[str, str] | None = None,
        fields: str | Iterable[str] = (),
        issuer: str | None = None,
        share: str | None = None,
        sensor_signature: str | None = None,
    ) -> list[Series]:
        """Summarises each series of a stream or a pattern per interval, such as `1h` or `1mo`.

        Without `every`, a series has one interval, so the result lists the tags and fields. Days,
        and times without an offset, are in `zone`, such as `Europe/Berlin`; the default is UTC.
        The other arguments are those of `read`. Erased and deleted spans give a note.
        """
        more = selector(tags, fields, every=_length(every), zone=zone, issuer=issuer, share=share)
        more["sensor_signature"] = sensor_signature
        return list(map(_series, run(self._query("series", stream, since, until, **more))))


class AsyncSeriesCalls(AsyncRequests):
    """The method of `AsyncClient` for statistics."""

    async def series(
        self,
        stream: str,
        *,
        every: str | timedelta | None = None,
        zone: str | None = None,
        since: When | None = None,
        until: When | None = None,
        tags: Mapping[str, str] | None = None,
        fields: str | Iterable[str] = (),
        issuer: str | None = None,
        share: str | None = None,
        sensor_signature: str | None = None,
    ) -> list[Series]:
        """Summarises each series of a stream or a pattern per interval; see `Client`."""
        more = selector(tags, fields, every=_length(every), zone=zone, issuer=issuer, share=share)
        more["sensor_signature"] = sensor_signature
        items = await self._collect(self._query("series", stream, since, until, **more))
        return list(map(_series, items))


def _length(every: str | timedelta | None) -> str | None:
    return str(every // timedelta(milliseconds=1)) if isinstance(every, timedelta) else every


def _series(item: Any) -> Series:
    intervals = list(map(_summary, item["intervals"]))
    return Series(item["stream"], item["tags"], item["field"], item["unit"], intervals)


def _summary(item: Any) -> Summary:
    numbers = ("count", "min", "mean", "max", "sum", "first", "last")
    fields = {name: item[name] for name in numbers}
    fields.update({name: _time(item[name]) for name in ("time", "first_time", "last_time")})
    return Summary(**fields)
