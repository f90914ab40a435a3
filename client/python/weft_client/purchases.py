"""Purchases: finds offers, buys streams and periods, and accounts for the money."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator

from . import _items
from ._calls import run, run_async
from ._requests import Area, AsyncRequests, Requests, SealLevel, joined
from ._values import FilePath, When, expand_home, time_text
from .results import Bill, BoughtReading, Offer, Quote, Statement


class PurchaseCalls(Requests):
    """The methods of `Client` for buyers."""

    def offers(
        self,
        stream: str | None = None,
        *,
        words: str = "",
        unit: str | None = None,
        near: Area | None = None,
    ) -> list[Offer]:
        """Lists the offers of a stream, or all. Any account can offer a name: check `seller`.

        `words` and `unit` select offers by their texts and fields. `near` is latitude, longitude
        and optionally a radius in km, 50 by default; the nearest offer is then the first.
        """
        line = self._request("offers", stream=stream, words=words, unit=unit, near=joined(near))
        [item] = run(line)
        return list(map(_items.offer, item))

    def quote(
        self,
        offer: str | Offer,
        *,
        since: When | None = None,
        until: When | None = None,
        directory: FilePath | None = None,
    ) -> Quote:
        """Asks the seller for the price of a period, or of all stored readings. Locks nothing."""
        line = self._request("quote", **_selection(offer, directory, since, until))
        [item] = run(line)
        return Quote(**item)

    def buy(
        self,
        offer: str | Offer,
        max_spend: int,
        *,
        since: When | None = None,
        until: When | None = None,
        directory: FilePath | None = None,
        first_chunk: int | None = None,
        limit: int | None = None,
        level: SealLevel = "gateway",
        committee: FilePath | None = None,
        sensor_signature: str | None = None,
    ) -> Iterator[BoughtReading]:
        """Buys a stream from its seller, and yields each verified reading.

        All runs of the account together pay at most `max_spend`, and each chunk once. The
        next run repeats a chunk that the loop did not finish. The iterator ends at `max_spend`, or
        with the chunk that has reading number `limit`. Without `first_chunk`, a run continues where
        the last one stopped. `first_chunk`, `level` and `committee` are as for the command.
        A `directory` has separate records, and pays for its own readings.

        With `since` or `until`, the call buys what the records lack of that period, returns the
        rest of its deposit, and yields all readings of the period. It locks nothing if the price
        is above `max_spend`.

        The signatures that an offer promises are verified. `sensor_signature` requires that a
        sensor has signed each reading: `"any"`, or its address.
        """
        purchase = self._request(
            "buy",
            **_selection(offer, directory, since, until),
            max_spend=str(max_spend),
            first_chunk=first_chunk,
            limit=limit,
            level=level,
            committee=expand_home(committee),
            sensor_signature=sensor_signature,
        )
        return map(_items.bought, run(purchase))

    def subscribe(
        self,
        pattern: str,
        *,
        seller: str,
        budget: int,
        max_price: int,
        per: str = "reading",
        since: When | None = None,
        directory: FilePath | None = None,
        limit: int | None = None,
        refund: bool = False,
        level: SealLevel = "gateway",
        committee: FilePath | None = None,
        sensor_signature: str | None = None,
    ) -> Iterator[BoughtReading]:
        """Buys all streams of `seller` that have `pattern`, and yields each verified reading.

        The payments of a calendar month in UTC and all deposits stay within `budget`. The call
        follows new streams, and new prices up to `max_price` for one unit `per`. At either limit,
        it logs a note and waits. The first run begins at `since`, or now, and
        each later one catches up. After a `break`, the last chunk of each stream can come again.

        The iterator ends after `limit` readings and the chunks that are paid by then. With
        `refund`, the seller then returns the deposits at once.
        """
        subscription = self._request(
            "subscribe",
            pattern=pattern,
            seller=seller,
            budget=str(budget),
            max_price=str(max_price),
            per=per,
            since=time_text(since),
            directory=expand_home(directory),
            limit=limit,
            refund=refund,
            level=level,
            committee=expand_home(committee),
            sensor_signature=sensor_signature,
        )
        return map(_items.bought, run(subscription))

    def refund(self, offer: str | Offer, *, directory: FilePath | None = None) -> list[str]:
        """Asks the seller to return the unused deposits at once. Returns the closed channels."""
        [item] = run(self._request("refund", **_selection(offer, directory)))
        return list(map(str, item))

    def bill(
        self,
        *,
        month: str | None = None,
        partner: str | None = None,
        directory: FilePath | None = None,
    ) -> Bill:
        """Lists purchases and sales by month of delivery, partner and stream.

        `month` is one month in UTC, such as "2027-01". Without `directory`, the bill covers
        your accounts and the sales of your site.
        """
        line = self._request("bill", month=month, partner=partner, directory=expand_home(directory))
        [item] = run(line)
        return _items.bill(item)

    def statement(
        self,
        account: str | None = None,
        *,
        since: When | None = None,
        until: When | None = None,
        partner: str | None = None,
        cause: str | None = None,
    ) -> Statement:
        """Lists each credit, debit, lock and refund of an address or a label, or the own ones."""
        times = {"since": time_text(since), "until": time_text(until)}
        line = self._request("statement", account=account, partner=partner, cause=cause, **times)
        [item] = run(line)
        return _items.statement(item)


class AsyncPurchaseCalls(AsyncRequests):
    """The methods of `AsyncClient` for buyers."""

    async def offers(
        self,
        stream: str | None = None,
        *,
        words: str = "",
        unit: str | None = None,
        near: Area | None = None,
    ) -> list[Offer]:
        """Lists the offers of a stream, or all. Any account can offer a name: check `seller`."""
        line = self._request("offers", stream=stream, words=words, unit=unit, near=joined(near))
        [item] = await self._collect(line)
        return list(map(_items.offer, item))

    async def quote(
        self,
        offer: str | Offer,
        *,
        since: When | None = None,
        until: When | None = None,
        directory: FilePath | None = None,
    ) -> Quote:
        """Asks the seller for the price of a period, or of all stored readings. Locks nothing."""
        line = self._request("quote", **_selection(offer, directory, since, until))
        [item] = await self._collect(line)
        return Quote(**item)

    async def buy(
        self,
        offer: str | Offer,
        max_spend: int,
        *,
        since: When | None = None,
        until: When | None = None,
        directory: FilePath | None = None,
        first_chunk: int | None = None,
        limit: int | None = None,
        level: SealLevel = "gateway",
        committee: FilePath | None = None,
        sensor_signature: str | None = None,
    ) -> AsyncIterator[BoughtReading]:
        """Buys a stream from its seller, and yields each verified reading."""
        purchase = self._request(
            "buy",
            **_selection(offer, directory, since, until),
            max_spend=str(max_spend),
            first_chunk=first_chunk,
            limit=limit,
            level=level,
            committee=expand_home(committee),
            sensor_signature=sensor_signature,
        )
        async for item in run_async(purchase):
            yield _items.bought(item)

    async def subscribe(
        self,
        pattern: str,
        *,
        seller: str,
        budget: int,
        max_price: int,
        per: str = "reading",
        since: When | None = None,
        directory: FilePath | None = None,
        limit: int | None = None,
        refund: bool = False,
        level: SealLevel = "gateway",
        committee: FilePath | None = None,
        sensor_signature: str | None = None,
    ) -> AsyncIterator[BoughtReading]:
        """Buys all streams of `seller` that have `pattern`, and yields each verified reading."""
        subscription = self._request(
            "subscribe",
            pattern=pattern,
            seller=seller,
            budget=str(budget),
            max_price=str(max_price),
            per=per,
            since=time_text(since),
            directory=expand_home(directory),
            limit=limit,
            refund=refund,
            level=level,
            committee=expand_home(committee),
            sensor_signature=sensor_signature,
        )
        async for item in run_async(subscription):
            yield _items.bought(item)

    async def refund(self, offer: str | Offer, *, directory: FilePath | None = None) -> list[str]:
        """Asks the seller to return the unused deposits at once. Returns the closed channels."""
        [item] = await self._collect(self._request("refund", **_selection(offer, directory)))
        return list(map(str, item))

    async def bill(
        self,
        *,
        month: str | None = None,
        partner: str | None = None,
        directory: FilePath | None = None,
    ) -> Bill:
        """Lists purchases and sales by month of delivery, partner and stream."""
        line = self._request("bill", month=month, partner=partner, directory=expand_home(directory))
        [item] = await self._collect(line)
        return _items.bill(item)

    async def statement(
        self,
        account: str | None = None,
        *,
        since: When | None = None,
        until: When | None = None,
        partner: str | None = None,
        cause: str | None = None,
    ) -> Statement:
        """Lists each credit, debit, lock and refund of an address or a label, or the own ones."""
        times = {"since": time_text(since), "until": time_text(until)}
        line = self._request("statement", account=account, partner=partner, cause=cause, **times)
        [item] = await self._collect(line)
        return _items.statement(item)


def _selection(
    offer: str | Offer,
    directory: FilePath | None,
    since: When | None = None,
    until: When | None = None,
) -> dict[str, object]:
    return {
        "offer": getattr(offer, "id", offer),
        "directory": expand_home(directory),
        "since": time_text(since),
        "until": time_text(until),
    }
