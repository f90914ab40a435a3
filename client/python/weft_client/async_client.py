"""Client for `asyncio`."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable, Mapping
from typing import TYPE_CHECKING, Any

from . import _items
from ._calls import run_async, run_change_async
from ._requests import acknowledgements, selector
from ._values import Value, When, groups
from .agreements import AsyncAgreementCalls
from .commands import AsyncCommandCalls
from .counts import AsyncCountCalls
from .grants import AsyncGrantCalls
from .management import AsyncDeviceCalls
from .purchases import AsyncPurchaseCalls
from .results import FollowedReading, Posted, Reading, Stream
from .sales import AsyncSaleCalls
from .series import AsyncSeriesCalls

if TYPE_CHECKING:
    import pyarrow

# Requests that run at once, each with a thread and two descriptors. Further ones wait.
_REQUESTS_MAX = 32


class _Queues:
    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.posts = asyncio.Lock()
        self.requests = asyncio.Semaphore(_REQUESTS_MAX)


class AsyncClient(
    AsyncGrantCalls,
    AsyncAgreementCalls,
    AsyncSaleCalls,
    AsyncPurchaseCalls,
    AsyncDeviceCalls,
    AsyncCommandCalls,
    AsyncCountCalls,
    AsyncSeriesCalls,
):
    """The methods of `Client` as coroutines. Cancelling a task cancels its call.

    Concurrent posts keep the order in which they began. An iterator begins with its first step.
    """

    _last_queues: _Queues | None = None

    async def post(
        self,
        stream: str,
        value: Value,
        *,
        time: When | None = None,
        content_type: str | int | None = None,
        public: bool = False,
    ) -> Posted:
        """Posts a number, a text, bytes, or a dict as JSON; see `Client`."""
        posted = await self.post_many(
            stream, [value], times=[time], content_type=content_type, public=public
        )
        return posted[0]

    async def post_many(
        self,
        stream: str,
        values: Iterable[Value],
        *,
        times: Iterable[When | None] | None = None,
        content_type: str | int | None = None,
        batch: bool = False,
        public: bool = False,
    ) -> list[Posted]:
        """Posts readings in their order, several times as fast as `post`; see `Client`."""
        with acknowledgements() as posted:
            async with self._queues().posts:
                for group in groups(stream, values, times, content_type):
                    request = self._request("post", batch=bool(batch), public=public, **group)
                    async for item in run_async(request):
                        posted.extend([_items.posted(item)] * item["readings"])
        return posted

    async def flush(self) -> None:
        """Waits until all posted readings took effect. Raises for a refused or an open one."""
        async with self._queues().posts:
            await self._collect(self._request("flush"))

    async def read(
        self,
        stream: str,
        *,
        since: When | None = None,
        until: When | None = None,
        last: int | None = None,
        issuer: str | None = None,
        share: str | None = None,
        tags: Mapping[str, str] | None = None,
        fields: str | Iterable[str] = (),
        per_series: bool = False,
        sensor_signature: str | None = None,
    ) -> AsyncIterator[Reading]:
        """Yields the final readings of a stream or a pattern such as `hall/*`, oldest first."""
        more = selector(tags, fields, per_series=bool(per_series), issuer=issuer, share=share)
        more["sensor_signature"] = sensor_signature
        query = self._query("read", stream, since, until, last=last, **more)
        async for item in run_async(query):
            yield _items.reading(item)

    async def table(
        self,
        stream: str,
        *,
        since: When | None = None,
        until: When | None = None,
        last: int | None = None,
        issuer: str | None = None,
        share: str | None = None,
        tags: Mapping[str, str] | None = None,
        fields: str | Iterable[str] = (),
        per_series: bool = False,
        sensor_signature: str | None = None,
    ) -> pyarrow.Table:
        """Returns the readings of `read` as an Arrow table, with the columns of `weft export`."""
        from ._table import TableBuilder

        table = TableBuilder()
        more = selector(tags, fields, per_series=bool(per_series), issuer=issuer, share=share)
        more["sensor_signature"] = sensor_signature
        query = self._query("table", stream, since, until, last=last, **more)
        async with self._queues().requests:
            async for part in run_async(query):
                table.add(part)
        return await asyncio.to_thread(table.finish)

    async def follow(
        self,
        stream: str,
        *,
        after: str | None = None,
        issuer: str | None = None,
        share: str | None = None,
        timeout: float | None = None,
        tags: Mapping[str, str] | None = None,
        fields: str | Iterable[str] = (),
    ) -> AsyncIterator[FollowedReading]:
        """Yields each reading once as it becomes final, in ledger order. Outlasts lost nodes."""
        line = self._follow(stream, after, **selector(tags, fields, issuer=issuer, share=share))
        async for item in run_async(line, timeout):
            if item is not None:
                yield _items.followed(item)

    async def streams(self, pattern: str | None = None) -> list[Stream]:
        """Lists the streams that match a pattern, or all."""
        return list(
            map(_items.stream, await self._collect(self._request("streams", pattern=pattern)))
        )

    async def address(self) -> str:
        """Returns the address of the key's account."""
        [item] = await self._collect(self._request("address"))
        return str(item)

    async def balance(self, account: str | None = None) -> int:
        """Returns the balance of an address or a label, or the own one."""
        [item] = await self._collect(self._request("balance", account=account))
        return int(item)

    async def send(
        self,
        to: str,
        amount: int,
        *,
        reference: str = "",
        once: str | None = None,
        again: bool = False,
        confirm_unpaid: bool = False,
    ) -> Posted:
        """Pays base units to an address or a label. An equal call continues a cancelled one."""
        payment = {"to": to, "amount": str(amount), "reference": reference}
        line = self._request(
            "send", **payment, once=once, again=again, confirm_unpaid=confirm_unpaid
        )
        return _items.posted(await self._change(line))

    async def proof(self, subject: str | Posted | Reading) -> bytes:
        """Returns the proof of a transaction, for `verify` and `weft verify`."""
        [item] = await self._collect(self._proof(subject))
        return bytes.fromhex(item)

    async def genesis(self) -> bytes:
        """Returns the genesis as the node states it. Save it once, from a node that you trust."""
        [item] = await self._collect(self._request("genesis"))
        return bytes.fromhex(item)

    async def _collect(self, line: bytes) -> list[Any]:
        async with self._queues().requests:
            return [item async for item in run_async(line)]

    async def _change(self, line: bytes) -> Any:
        async with self._queues().requests:
            return await run_change_async(line)

    def _queues(self) -> _Queues:
        """A lock belongs to one event loop, and a client may outlive that loop."""
        if self._last_queues is None or self._last_queues.loop is not asyncio.get_running_loop():
            self._last_queues = _Queues()
        return self._last_queues
