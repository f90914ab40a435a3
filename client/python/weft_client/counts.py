"""Counted streams: the ledger counts readings, so that a range proof shows a complete log."""

from __future__ import annotations

from collections.abc import Iterable

from . import _items
from ._calls import run
from ._requests import AsyncRequests, Requests, listed
from ._values import FilePath, When, expand_home
from .results import StreamCount


class CountCalls(Requests):
    """The methods of `Client` for counted streams."""

    def count_streams(
        self,
        streams: str | Iterable[str],
        *,
        issuer: str | None = None,
        issuer_key: FilePath | None = None,
    ) -> list[StreamCount]:
        """Lets the ledger count each later reading of the streams. Returns the running counts.

        The key's account locks a bond for each stream that is not counted yet. `issuer` is the
        address, label or device that posts; the default is the signer of a known device, or else
        the key's account. For another account, the key must own that device, or `issuer_key` must
        be the key of that account.
        """
        [item] = run(self._request("count_streams", **_change(streams, issuer, issuer_key)))
        return list(map(_items.count, item))

    def end_counts(
        self, streams: str | Iterable[str], *, issuer: str | None = None
    ) -> list[StreamCount]:
        """Ends counts. Their spans stay provable for 366 days, after which the bonds return."""
        [item] = run(self._request("end_counts", **_change(streams, issuer)))
        return list(map(_items.count, item))

    def counts(self, stream: str | None = None, *, issuer: str | None = None) -> list[StreamCount]:
        """Lists the running and the ended counts of a stream, or of all streams of an issuer."""
        [item] = run(self._request("counts", stream=stream, options={"issuer": issuer}))
        return list(map(_items.count, item))

    def range_proof(
        self,
        stream: str,
        *,
        since: When | None = None,
        until: When | None = None,
        issuer: str | None = None,
        share: str | None = None,
    ) -> bytes:
        """Returns the proof of all readings in a span, for `verify_range` and `weft verify`.

        The arguments are those of `read`, but the times are ledger times. A missing bound is the
        widest one that the node can prove. The proof has the plaintext of a private stream that
        the key may read.
        """
        line = self._query("range_proof", stream, since, until, issuer=issuer, share=share)
        return b"".join(map(bytes.fromhex, run(line)))


class AsyncCountCalls(AsyncRequests):
    """The methods of `AsyncClient` for counted streams."""

    async def count_streams(
        self,
        streams: str | Iterable[str],
        *,
        issuer: str | None = None,
        issuer_key: FilePath | None = None,
    ) -> list[StreamCount]:
        """Lets the ledger count each later reading of the streams. Returns the running counts."""
        line = self._request("count_streams", **_change(streams, issuer, issuer_key))
        [item] = await self._collect(line)
        return list(map(_items.count, item))

    async def end_counts(
        self, streams: str | Iterable[str], *, issuer: str | None = None
    ) -> list[StreamCount]:
        """Ends counts. Their spans stay provable for 366 days, after which the bonds return."""
        [item] = await self._collect(self._request("end_counts", **_change(streams, issuer)))
        return list(map(_items.count, item))

    async def counts(
        self, stream: str | None = None, *, issuer: str | None = None
    ) -> list[StreamCount]:
        """Lists the running and the ended counts of a stream, or of all streams of an issuer."""
        line = self._request("counts", stream=stream, options={"issuer": issuer})
        [item] = await self._collect(line)
        return list(map(_items.count, item))

    async def range_proof(
        self,
        stream: str,
        *,
        since: When | None = None,
        until: When | None = None,
        issuer: str | None = None,
        share: str | None = None,
    ) -> bytes:
        """Returns the proof of all readings in a span, for `verify_range` and `weft verify`."""
        line = self._query("range_proof", stream, since, until, issuer=issuer, share=share)
        return b"".join(map(bytes.fromhex, await self._collect(line)))


def _change(
    streams: str | Iterable[str], issuer: str | None, issuer_key: FilePath | None = None
) -> dict[str, object]:
    options = {"issuer": issuer, "issuer_key": expand_home(issuer_key)}
    return {"streams": listed(streams), "options": options}
