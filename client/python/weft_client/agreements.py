"""Agreements: a module decides about deposits by the readings of sensors."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Union

from ._calls import run, run_change
from ._requests import AsyncRequests, Requests, listed
from ._values import Value, When, content, time_text
from .agreement_results import (
    Agreement,
    AgreementChange,
    ListedAgreement,
    to_agreement,
    to_change,
    to_listed,
)

Names = Union[str, Iterable[str]]
AgreementId = Union[str, Agreement, ListedAgreement]


class AgreementCalls(Requests):
    """The methods of `Client` for agreements."""

    def propose(
        self,
        template: str,
        terms: Mapping[str, object],
        *,
        to: Names = (),
        sensors: Names = (),
        fields: Names = (),
        field_units: Names = (),
        tags: Names = (),
        arbiters: Names = (),
        required: int | None = None,
        devices: Names = (),
        accept_by: When | None = None,
        unchecked: bool = False,
        once: str | None = None,
        again: bool = False,
    ) -> Agreement:
        """Proposes an agreement, which locks the own deposit and a bond.

        `terms` has the flags of `weft agree new TEMPLATE`, such as `{"arrival_by": "3d"}`, and
        `voters` is a list of addresses. Check `warnings` and `sources` of the result.
        `tags`, such as `room=cellar`, select one sensor of a stream. Repeats, `once` and `again`
        are as for `send`.
        """
        line = self._request(
            "propose",
            once=once,
            again=again,
            terms=_terms(template, terms),
            proposal={
                "to": listed(to),
                "sensors": listed(sensors),
                "fields": listed(fields),
                "field_units": listed(field_units),
                "tags": listed(tags),
                "arbiters": listed(arbiters),
                "required": required,
                "devices": listed(devices),
                "accept_by": time_text(accept_by),
                "unchecked": unchecked,
            },
        )
        return to_agreement(run_change(line))

    def accept(
        self,
        agreement: AgreementId,
        *,
        despite_warnings: bool = False,
        unchecked: bool = False,
    ) -> AgreementChange:
        """Accepts a proposal, which locks the own deposit. Check its terms with `agreement`.

        A proposal with warnings fails with the code `warnings`, and the error lists them.
        `unchecked` turns the refusal of a source that would not count into a warning.
        """
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={"accept": {"despite_warnings": despite_warnings, "unchecked": unchecked}},
        )
        return to_change(run_change(line))

    def say(self, agreement: AgreementId, statement: str) -> AgreementChange:
        """Makes a statement, such as `arrived`."""
        line = self._request(
            "change_agreement", id=_id(agreement), change={"say": {"statement": statement}}
        )
        return to_change(run_change(line))

    def vote(self, agreement: AgreementId, option: str | int, voters: Names) -> AgreementChange:
        """Votes in a ballot. `voters` has the addresses of the organiser's list."""
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={"vote": {"option": str(option), "voters": listed(voters)}},
        )
        return to_change(run_change(line))

    def report(
        self,
        agreement: AgreementId,
        value: Value,
        *,
        stream: str | None = None,
    ) -> AgreementChange:
        """As a source with its own key, reports a number or a payload that is measured now."""
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={
                "report": {"value": content(value)[0].decode(errors="replace"), "stream": stream}
            },
        )
        [item] = run(line)
        return to_change(item)

    def cancel(self, agreement: AgreementId) -> AgreementChange:
        """Cancels an own proposal, or declines one that invites the account."""
        [item] = run(self._request("change_agreement", id=_id(agreement), change={"cancel": {}}))
        return to_change(item)

    def top_up(
        self, agreement: AgreementId, amount: int, *, once: str | None = None, again: bool = False
    ) -> AgreementChange:
        """As a party, adds base units to the own deposit. Repeats are as for `send`."""
        change = {"top_up": {"amount": amount}}
        line = self._request(
            "change_agreement", id=_id(agreement), change=change, once=once, again=again
        )
        return to_change(run_change(line))

    def settle(
        self,
        agreement: AgreementId,
        *,
        pay: Names = (),
        transfer: Names = (),
        refund: bool = False,
        until: When | None = None,
        withdraw: bool = False,
    ) -> AgreementChange:
        """As a party or an arbiter, votes to end an agreement.

        A payment is `buyer:seller:60000`, and a transfer `0:buyer`. All parties, or the required
        arbiters, must vote for the same effects.
        """
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={
                "settle": {
                    "pay": listed(pay),
                    "transfer": listed(transfer),
                    "refund": refund,
                    "until": time_text(until),
                    "withdraw": withdraw,
                }
            },
        )
        [item] = run(line)
        return to_change(item)

    def agreement(self, agreement: AgreementId) -> Agreement:
        """Returns the parties, sources, terms and state of an agreement."""
        line = self._request("agreement", id=_id(agreement))
        [item] = run(line)
        return to_agreement(item)

    def agreements(self, account: str | None = None) -> list[ListedAgreement]:
        """Lists the agreements that name an address or a label, or the key's account."""
        line = self._request("agreements", account=account)
        [item] = run(line)
        return list(map(to_listed, item))


class AsyncAgreementCalls(AsyncRequests):
    """The methods of `AsyncClient` for agreements."""

    async def propose(
        self,
        template: str,
        terms: Mapping[str, object],
        *,
        to: Names = (),
        sensors: Names = (),
        fields: Names = (),
        field_units: Names = (),
        tags: Names = (),
        arbiters: Names = (),
        required: int | None = None,
        devices: Names = (),
        accept_by: When | None = None,
        unchecked: bool = False,
        once: str | None = None,
        again: bool = False,
    ) -> Agreement:
        """Proposes an agreement, which locks the own deposit and a bond."""
        line = self._request(
            "propose",
            once=once,
            again=again,
            terms=_terms(template, terms),
            proposal={
                "to": listed(to),
                "sensors": listed(sensors),
                "fields": listed(fields),
                "field_units": listed(field_units),
                "tags": listed(tags),
                "arbiters": listed(arbiters),
                "required": required,
                "devices": listed(devices),
                "accept_by": time_text(accept_by),
                "unchecked": unchecked,
            },
        )
        return to_agreement(await self._change(line))

    async def accept(
        self,
        agreement: AgreementId,
        *,
        despite_warnings: bool = False,
        unchecked: bool = False,
    ) -> AgreementChange:
        """Accepts a proposal, which locks the own deposit. Check its terms with `agreement`."""
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={"accept": {"despite_warnings": despite_warnings, "unchecked": unchecked}},
        )
        return to_change(await self._change(line))

    async def say(self, agreement: AgreementId, statement: str) -> AgreementChange:
        """Makes a statement, such as `arrived`."""
        line = self._request(
            "change_agreement", id=_id(agreement), change={"say": {"statement": statement}}
        )
        return to_change(await self._change(line))

    async def vote(
        self,
        agreement: AgreementId,
        option: str | int,
        voters: Names,
    ) -> AgreementChange:
        """Votes in a ballot. `voters` has the addresses of the organiser's list."""
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={"vote": {"option": str(option), "voters": listed(voters)}},
        )
        return to_change(await self._change(line))

    async def report(
        self,
        agreement: AgreementId,
        value: Value,
        *,
        stream: str | None = None,
    ) -> AgreementChange:
        """As a source with its own key, reports a number or a payload that is measured now."""
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={
                "report": {"value": content(value)[0].decode(errors="replace"), "stream": stream}
            },
        )
        [item] = await self._collect(line)
        return to_change(item)

    async def cancel(self, agreement: AgreementId) -> AgreementChange:
        """Cancels an own proposal, or declines one that invites the account."""
        line = self._request("change_agreement", id=_id(agreement), change={"cancel": {}})
        [item] = await self._collect(line)
        return to_change(item)

    async def top_up(
        self, agreement: AgreementId, amount: int, *, once: str | None = None, again: bool = False
    ) -> AgreementChange:
        """As a party, adds base units to the own deposit. Repeats are as for `send`."""
        change = {"top_up": {"amount": amount}}
        line = self._request(
            "change_agreement", id=_id(agreement), change=change, once=once, again=again
        )
        return to_change(await self._change(line))

    async def settle(
        self,
        agreement: AgreementId,
        *,
        pay: Names = (),
        transfer: Names = (),
        refund: bool = False,
        until: When | None = None,
        withdraw: bool = False,
    ) -> AgreementChange:
        """As a party or an arbiter, votes to end an agreement."""
        line = self._request(
            "change_agreement",
            id=_id(agreement),
            change={
                "settle": {
                    "pay": listed(pay),
                    "transfer": listed(transfer),
                    "refund": refund,
                    "until": time_text(until),
                    "withdraw": withdraw,
                }
            },
        )
        [item] = await self._collect(line)
        return to_change(item)

    async def agreement(self, agreement: AgreementId) -> Agreement:
        """Returns the parties, sources, terms and state of an agreement."""
        line = self._request("agreement", id=_id(agreement))
        [item] = await self._collect(line)
        return to_agreement(item)

    async def agreements(self, account: str | None = None) -> list[ListedAgreement]:
        """Lists the agreements that name an address or a label, or the key's account."""
        line = self._request("agreements", account=account)
        [item] = await self._collect(line)
        return list(map(to_listed, item))


def _id(agreement: AgreementId) -> object:
    return getattr(agreement, "id", agreement)


def _terms(template: str, terms: Mapping[str, object]) -> object:
    values = {
        name: time_text(value) if isinstance(value, timedelta) else value
        for name, value in terms.items()
    }
    return {"template": template, "values": values}
