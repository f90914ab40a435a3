"""Blocking client."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from . import _items
from ._calls import run, run_change
from ._requests import acknowledgements, selector
from ._values import Value, When, groups
from .agreements import AgreementCalls
from .commands import CommandCalls
from .counts import CountCalls
from .grants import GrantCalls
from .management import DeviceCalls
from .purchases import PurchaseCalls
from .results import FollowedReading, Posted, Reading, Stream
from .sales import SaleCalls
from .series import SeriesCalls

if TYPE_CHECKING:
    import pyarrow


class Client(
    GrantCalls,
    AgreementCalls,
    SaleCalls,
    PurchaseCalls,
    DeviceCalls,
    CommandCalls,
    CountCalls,
    SeriesCalls,
):
    """Client of a network. Threads may share it, and other programs may share its key.

    There is nothing to close. An iterator ends its call when it is dropped.
    """

    def post(
        self,
        stream: str,
        value: Value,
        *,
        time: When | None = None,
        content_type: str | int | None = None,
        public: bool = False,
    ) -> Posted:
        """Posts a number, a text, bytes, or a dict as JSON. Returns once a node has stored it.

        Each partner can read a post, for good. So at a site, the first one of the account in a
        stream needs `public=True`.
        """
        return self.post_many(
            stream, [value], times=[time], content_type=content_type, public=public
        )[0]

    def post_many(
        self,
        stream: str,
        values: Iterable[Value],
        *,
        times: Iterable[When | None] | None = None,
        content_type: str | int | None = None,
        batch: bool = False,
        public: bool = False,
    ) -> list[Posted]:
        """Posts readings in their order, several times as fast as `post`.

        Takes 512 values before it sends the first. After an error, `WeftError.posted` lists the
        acknowledged readings.

        With `batch`, up to 256 readings share a transaction, which costs the client and each node a
        fraction. The result still has one entry per value; those of one batch are equal.
        """
        with acknowledgements() as posted:
            for group in groups(stream, values, times, content_type):
                request = self._request("post", batch=bool(batch), public=public, **group)
                for item in run(request):
                    posted.extend([_items.posted(item)] * item["readings"])
        return posted

    def flush(self) -> None:
        """Waits until all readings that this process posted with these settings took effect.

        Raises `RefusedError` for a reading that the ledger refused, and with the code `late` for
        one that is still open. Without this call, a later post logs the refusal.
        """
        list(run(self._request("flush")))

    def read(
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
    ) -> Iterator[Reading]:
        """Yields the final readings of a stream or a pattern such as `hall/*`, oldest first.

        A time is a datetime, a span before now, or a text such as `2h` or `2026-12-15 14:00` (UTC).
        `until` is exclusive. `issuer` is an address, a label, a device or `all`; the default is the
        key's own device, or else the oldest published name, or else the only issuer. Otherwise the
        name is ambiguous, and the call fails with the code `ambiguous`. `OWNER/DEVICE/STREAM`
        selects an owner. `share` opens a private stream: `weft grant create` prints it.

        `tags`, such as `{"room": "freezer"}`, and `fields` select the readings of some series.
        With `per_series`, `last` applies to each set of tags. `sensor_signature` requires that a
        sensor has signed each private or bought reading: `"any"`, or its address.
        """
        more = selector(tags, fields, per_series=bool(per_series), issuer=issuer, share=share)
        more["sensor_signature"] = sensor_signature
        query = self._query("read", stream, since, until, last=last, **more)
        return map(_items.reading, run(query))

    def table(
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
        """Returns the readings of `read` as an Arrow table, with the columns of `weft export`.

        A field has floats, or texts if one of its values is no exact float. Needs `pyarrow`.
        """
        from ._table import TableBuilder

        table = TableBuilder()
        more = selector(tags, fields, per_series=bool(per_series), issuer=issuer, share=share)
        more["sensor_signature"] = sensor_signature
        query = self._query("table", stream, since, until, last=last, **more)
        for part in run(query):
            table.add(part)
        return table.finish()

    def follow(
        self,
        stream: str,
        *,
        after: str | None = None,
        issuer: str | None = None,
        share: str | None = None,
        timeout: float | None = None,
        tags: Mapping[str, str] | None = None,
        fields: str | Iterable[str] = (),
    ) -> Iterator[FollowedReading]:
        """Yields each reading once as it becomes final, in ledger order. Outlasts lost nodes.

        `after` is the cursor of a reading, or `"0"` for all stored readings; the default is now.
        The iterator ends after `timeout` seconds without a reading. A private stream opens as in
        `read`; other sealed streams are skipped with a note.
        """
        line = self._follow(stream, after, **selector(tags, fields, issuer=issuer, share=share))
        items = run(line, timeout)
        # An empty item confirms the subscription.
        next(items)
        return map(_items.followed, items)

    def streams(self, pattern: str | None = None) -> list[Stream]:
        """Lists the streams that match a pattern, or all."""
        return list(map(_items.stream, run(self._request("streams", pattern=pattern))))

    def address(self) -> str:
        """Returns the address of the key's account."""
        [item] = run(self._request("address"))
        return str(item)

    def balance(self, account: str | None = None) -> int:
        """Returns the balance of an address or a label, or the own one."""
        [item] = run(self._request("balance", account=account))
        return int(item)

    def send(
        self,
        to: str,
        amount: int,
        *,
        reference: str = "",
        once: str | None = None,
        again: bool = False,
        confirm_unpaid: bool = False,
    ) -> Posted:
        """Pays base units to an address or a label. Returns once the payment took effect.

        After an error, Ctrl-C or a crash, call it again: it continues the equal payment whose
        result never arrived, and logs a note. If that one took effect over an hour ago, the call
        fails once with the code `repeated`. `again` makes a new payment in each case.

        `once` is your own id for the payment: each repeat with that id and key or site gives the
        first result. `confirm_unpaid` answers the error `unconfirmed` of a restored site.
        """
        payment = {"to": to, "amount": str(amount), "reference": reference}
        line = self._request(
            "send", **payment, once=once, again=again, confirm_unpaid=confirm_unpaid
        )
        return _items.posted(run_change(line))

    def proof(self, subject: str | Posted | Reading) -> bytes:
        """Returns the proof of a transaction, for `verify` and `weft verify`."""
        [item] = run(self._proof(subject))
        return bytes.fromhex(item)

    def genesis(self) -> bytes:
        """Returns the genesis as the node states it. Save it once, from a node that you trust."""
        [item] = run(self._request("genesis"))
        return bytes.fromhex(item)
