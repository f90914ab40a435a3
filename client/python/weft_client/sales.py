"""Sales: offers a stream, and publishes readings to its buyers."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Literal

from . import _items
from ._calls import Dialog, run
from ._requests import Area, AsyncRequests, Requests, joined, listed
from ._values import FilePath, Value, When, expand_home, reading_argument
from .errors import RefusedError, UsageError
from .results import Offer


@dataclass(frozen=True)
class SaleSummary:
    """The number of channels of a stopped sale, and the units that they have paid."""

    channels: int
    ticks: int


@dataclass(frozen=True)
class Claim:
    """The claimed units of a channel. `paid_out` is None if the channel has ended."""

    channel: str
    ticks: int
    paid_out: int | None


class _SaleState:
    offer: str
    """The id of the offer, which buyers need."""

    def __init__(self) -> None:
        self._dialog = Dialog()
        # The request, and each reading, gets one answer. An interrupted call leaves its own.
        self._unanswered = 1
        self._refusal: str | None = None
        self._result: SaleSummary | None = None

    def _publish(self, value: Value, time: When | None, content_type: str | int | None) -> bytes:
        line = _line("publish", reading_argument(value, time, content_type))
        self._unanswered += 1
        return line

    def _take(self, items: list[Any]) -> None:
        for item in items:
            if not isinstance(item, dict):
                self._refusal = item
            elif "offer" in item:
                self.offer = item["offer"]
            else:
                self._result = SaleSummary(**item)
                self._dialog.close()
                return
            self._unanswered -= 1

    def _check_reading(self) -> None:
        if self._unanswered:
            raise _ended()
        if self._refusal is not None:
            raise UsageError(self._refusal)

    def _summary(self) -> SaleSummary:
        if self._result is None:
            raise _ended()
        return self._result


class Sale(_SaleState):
    """A running sale, for one thread at a time. The end of `with` stops it."""

    def publish(
        self, value: Value, *, time: When | None = None, content_type: str | int | None = None
    ) -> None:
        """Adds a number, a text, bytes, or a dict to the next chunk."""
        self._exchange(self._publish(value, time, content_type))
        self._check_reading()

    def wait(self) -> SaleSummary:
        """Serves buyers until the offer ends. An expiry fails with the code `offer_expired`."""
        self._exchange(b"", to_end=True)
        return self._summary()

    def stop(self, *, end_offer: bool = False) -> SaleSummary:
        """Claims all payments. The offer stays listed for the next sale, unless `end_offer`."""
        self._exchange(_line("stop", {"end_offer": end_offer}), to_end=True)
        return self._summary()

    def __enter__(self) -> Sale:
        """Returns the sale."""
        return self

    def __exit__(self, *_: object) -> None:
        """Stops a sale that still runs."""
        if not self._dialog.is_closed:
            self.stop()

    def _exchange(self, line: bytes, *, to_end: bool = False) -> None:
        while not self._dialog.is_closed and (to_end or self._unanswered):
            self._take(self._dialog.exchange(line))
            line = b""


class AsyncSale(_SaleState):
    """A running sale, for one task at a time. The end of `async with` stops it."""

    async def publish(
        self, value: Value, *, time: When | None = None, content_type: str | int | None = None
    ) -> None:
        """Adds a number, a text, bytes, or a dict to the next chunk."""
        await self._exchange(self._publish(value, time, content_type))
        self._check_reading()

    async def wait(self) -> SaleSummary:
        """Serves buyers until the offer ends. An expiry fails with the code `offer_expired`."""
        await self._exchange(b"", to_end=True)
        return self._summary()

    async def stop(self, *, end_offer: bool = False) -> SaleSummary:
        """Claims all payments. The offer stays listed for the next sale, unless `end_offer`."""
        await self._exchange(_line("stop", {"end_offer": end_offer}), to_end=True)
        return self._summary()

    async def __aenter__(self) -> AsyncSale:
        """Returns the sale."""
        return self

    async def __aexit__(self, *_: object) -> None:
        """Stops a sale that still runs."""
        if not self._dialog.is_closed:
            await self.stop()

    async def _exchange(self, line: bytes, *, to_end: bool = False) -> None:
        while not self._dialog.is_closed and (to_end or self._unanswered):
            self._take(await self._dialog.exchange_async(line))
            line = b""


class SaleCalls(Requests):
    """The methods of `Client` for sellers."""

    def sell(
        self,
        stream: str,
        price: int,
        *,
        per: Literal["reading", "net-reading", "24-bytes", "chunk", "minute"] | None = None,
        title: str | None = None,
        description: str | None = None,
        from_stream: str | None = None,
        gateway: str | None = None,
        count: int | None = None,
        every: int | None = None,
        sample: int | None = None,
        sample_delay: int | None = None,
        listen: str | None = None,
        advertise: str | Iterable[str] = (),
        days: int | None = None,
        keep: int | None = None,
        directory: FilePath | None = None,
        place: Area | None = None,
        licence: str | None = None,
        describe: bool | None = None,
        http: bool = True,
        tls_cert: FilePath | None = None,
        tls_key: FilePath | None = None,
        url: str | None = None,
        sold_until: str | None = None,
        reset: bool = False,
    ) -> Sale:
        """Offers a stream, which locks a bond, and serves its buyers until the sale stops.

        The arguments are those of `weft market sell`. With `from_stream`, the sale takes the
        readings of a private stream. A later sale of the stream keeps each term that it does not
        name, unless it has `reset`. With the same price, it continues the offer.
        """
        line = self._request(
            "sell",
            stream=stream,
            price=price,
            per=per,
            title=title,
            description=description,
            from_stream=from_stream,
            gateway=gateway,
            count=count,
            every=every,
            sample=sample,
            sample_delay=sample_delay,
            listen=listen,
            days=days,
            keep=keep,
            place=joined(place),
            licence=licence,
            describe=describe,
            http=http,
            tls_cert=expand_home(tls_cert),
            tls_key=expand_home(tls_key),
            url=url,
            sold_until=sold_until,
            reset=reset,
            advertise=listed(advertise),
            directory=expand_home(directory),
        )
        sale = Sale()
        try:
            sale._exchange(line)
        except BaseException:
            sale._dialog.close()
            raise
        return sale

    def end_offer(self, offer: str | Offer) -> list[Offer]:
        """Ends an own offer by its id, or all own offers of a stream. Their bonds return."""
        line = self._request("end_offer", offer=getattr(offer, "id", offer))
        [item] = run(line)
        return list(map(_items.offer, item))

    def claim(self, directory: FilePath | None = None) -> list[Claim]:
        """Claims the payments of a sale that did not stop."""
        line = self._request("claim", directory=expand_home(directory))
        [item] = run(line)
        return [Claim(**one) for one in item]


class AsyncSaleCalls(AsyncRequests):
    """The methods of `AsyncClient` for sellers."""

    async def sell(
        self,
        stream: str,
        price: int,
        *,
        per: Literal["reading", "net-reading", "24-bytes", "chunk", "minute"] | None = None,
        title: str | None = None,
        description: str | None = None,
        from_stream: str | None = None,
        gateway: str | None = None,
        count: int | None = None,
        every: int | None = None,
        sample: int | None = None,
        sample_delay: int | None = None,
        listen: str | None = None,
        advertise: str | Iterable[str] = (),
        days: int | None = None,
        keep: int | None = None,
        directory: FilePath | None = None,
        place: Area | None = None,
        licence: str | None = None,
        describe: bool | None = None,
        http: bool = True,
        tls_cert: FilePath | None = None,
        tls_key: FilePath | None = None,
        url: str | None = None,
        sold_until: str | None = None,
        reset: bool = False,
    ) -> AsyncSale:
        """Offers a stream, which locks a bond, and serves its buyers until the sale stops."""
        line = self._request(
            "sell",
            stream=stream,
            price=price,
            per=per,
            title=title,
            description=description,
            from_stream=from_stream,
            gateway=gateway,
            count=count,
            every=every,
            sample=sample,
            sample_delay=sample_delay,
            listen=listen,
            days=days,
            keep=keep,
            place=joined(place),
            licence=licence,
            describe=describe,
            http=http,
            tls_cert=expand_home(tls_cert),
            tls_key=expand_home(tls_key),
            url=url,
            sold_until=sold_until,
            reset=reset,
            advertise=listed(advertise),
            directory=expand_home(directory),
        )
        sale = AsyncSale()
        try:
            await sale._exchange(line)
        except BaseException:
            sale._dialog.close()
            raise
        return sale

    async def end_offer(self, offer: str | Offer) -> list[Offer]:
        """Ends an own offer by its id, or all own offers of a stream. Their bonds return."""
        line = self._request("end_offer", offer=getattr(offer, "id", offer))
        [item] = await self._collect(line)
        return list(map(_items.offer, item))

    async def claim(self, directory: FilePath | None = None) -> list[Claim]:
        """Claims the payments of a sale that did not stop."""
        line = self._request("claim", directory=expand_home(directory))
        [item] = await self._collect(line)
        return [Claim(**one) for one in item]


def _line(name: str, arguments: object) -> bytes:
    return json.dumps({name: arguments}).encode() + b"\n"


def _ended() -> RefusedError:
    return RefusedError("the sale has ended; start another one with `sell`")
