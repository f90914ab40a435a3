"""Grants: access rights to devices."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from . import _items
from ._calls import run, run_change
from ._requests import AsyncRequests, Requests
from ._values import When, time_text
from .results import Posted


@dataclass(frozen=True)
class GivenGrant:
    """A Grant in force. For a private device, send `streams` and `share` to the receiver."""

    id: str
    expiry: datetime | None
    streams: str | None
    share: str | None


@dataclass(frozen=True)
class Grant:
    """A Grant or a request. Without a `device`, it covers all devices of the giver."""

    id: str
    state: str
    """`given`, `requested` or `approved`."""
    void: bool
    """Whether a change of an owner, or the end of the parent, has ended its effect."""
    giver: str
    receiver: str | None
    device: str | None
    actions: list[str]
    scope: str
    purpose: str
    expiry: datetime | None
    since: datetime | None = None
    """The earliest reading time that the Grant opens; None for all history."""


class GrantCalls(Requests):
    """The methods of `Client` for Grants."""

    def grant(
        self,
        device: str | None,
        to: str,
        *,
        read: str | None = None,
        command: str | None = None,
        disable: bool = False,
        manage: bool = False,
        purpose: str | None = None,
        terms: str | None = None,
        since: When | None = None,
        until: When | None = None,
        delegate: bool = False,
        parent: str | None = None,
        once: str | None = None,
        again: bool = False,
    ) -> GivenGrant:
        """Gives the account `to` access to a device, or with None to all own devices.

        `read` and `command` are names or patterns such as `lab/*`. `until` is a time, or a span
        from now. `read` opens the readings from now on, unless `since` is a time, a span before
        now, or "all". The arguments are those of `weft grant create`. A bond is locked until the
        end. Repeats, `once` and `again` are as for `send`.
        """
        line = self._request(
            "grant",
            device=device,
            to=to,
            read=read,
            command=command,
            disable=disable,
            manage=manage,
            purpose=purpose,
            terms=terms,
            since=time_text(since),
            until=time_text(until),
            delegate=delegate,
            parent=parent,
            once=once,
            again=again,
        )
        return _given(run_change(line))

    def grants(self) -> list[Grant]:
        """Lists the Grants and requests from and to the key's account."""
        line = self._request("grants")
        [item] = run(line)
        return list(map(_grant, item))

    def revoke(self, grant: str | Grant | GivenGrant) -> Posted:
        """Ends a Grant, or rejects or withdraws a request. Its bond returns."""
        line = self._request("revoke", id=getattr(grant, "id", grant))
        [item] = run(line)
        return _items.posted(item)


class AsyncGrantCalls(AsyncRequests):
    """The methods of `AsyncClient` for Grants."""

    async def grant(
        self,
        device: str | None,
        to: str,
        *,
        read: str | None = None,
        command: str | None = None,
        disable: bool = False,
        manage: bool = False,
        purpose: str | None = None,
        terms: str | None = None,
        since: When | None = None,
        until: When | None = None,
        delegate: bool = False,
        parent: str | None = None,
        once: str | None = None,
        again: bool = False,
    ) -> GivenGrant:
        """Gives the account `to` access to a device, or with None to all own devices."""
        line = self._request(
            "grant",
            device=device,
            to=to,
            read=read,
            command=command,
            disable=disable,
            manage=manage,
            purpose=purpose,
            terms=terms,
            since=time_text(since),
            until=time_text(until),
            delegate=delegate,
            parent=parent,
            once=once,
            again=again,
        )
        return _given(await self._change(line))

    async def grants(self) -> list[Grant]:
        """Lists the Grants and requests from and to the key's account."""
        line = self._request("grants")
        [item] = await self._collect(line)
        return list(map(_grant, item))

    async def revoke(self, grant: str | Grant | GivenGrant) -> Posted:
        """Ends a Grant, or rejects or withdraws a request. Its bond returns."""
        line = self._request("revoke", id=getattr(grant, "id", grant))
        [item] = await self._collect(line)
        return _items.posted(item)


def _given(item: Any) -> GivenGrant:
    expiry = _items.optional_time(item["expiry"])
    return GivenGrant(item["id"], expiry, item["streams"], item["share"])


def _grant(item: Any) -> Grant:
    names = ("id", "state", "void", "giver", "receiver", "device", "actions", "scope", "purpose")
    fields = {name: item.get(name) for name in names}
    expiry, since = (_items.optional_time(item.get(name)) for name in ("expiry", "since"))
    return Grant(**fields, expiry=expiry, since=since)
