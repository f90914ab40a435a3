"""Steps in which an amount must be the one that somebody has named."""

from __future__ import annotations

from typing import TYPE_CHECKING

from check_lists import check_departed
from check_network import check_members, settle
from check_readings import FIELD
from rules import Rule, Violation
from steps_companies import end_link, link_by_ticket
from steps_devices import active_devices
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company

DEFAULT_BALANCE = 100_000_000
RETURN_BALANCE = 23_457
TERMS = ("cold-chain", "--max=-15", "--pay=5000", "--arrival-by=1d")


def _calm(story: Story) -> list[Company]:
    """Returns the members, while all of them run and have had one history."""
    world = story.world
    is_calm = world.is_whole() and not world.open_payments and not world.has_forked
    return world.live() if is_calm and not any(it.folder.blocked for it in world.live()) else []


def _has_sold_units(story: Story) -> bool:
    return any(it.hooks for it in story.world.companies.values())


@step("companies", 0.7)
def invite_without_amount(story: Story) -> None:
    """An invitation has a default balance only until a member sells units."""
    members = _calm(story)
    company = story.pick_site(members)
    host = story.host(company)

    def probe() -> Iterator[Violation]:
        ended = host.weft("invite", "prospect", "--json")
        if ended.code == 0:
            balance = ended.lines()[0]["balance"]
            host.weft("invite", "prospect", "--end").ok()
            if balance > DEFAULT_BALANCE or any(it.folder.hook for it in members):
                yield Violation(Rule.NAMED, f"a ticket of {company.name} has {balance}")
        elif "--balance" not in ended.err or not _has_sold_units(story):
            yield Violation(Rule.WORKS, f"{ended.command}: {ended.err}")

    story.check(probe)


def _only_partner(story: Story, company: Company) -> Company | None:
    """Returns the one site through which a follower is a member, if nobody depends on it."""
    world = story.world
    linked = [it for it in world.members() if world.are_linked(company.name, it.name)]
    if len(linked) != 1 or company.name in world.ledger.validators:
        return None
    [partner] = linked
    readers = {it.reader for it in world.ledger.shares if it.owner == company.name}
    gives = bool(readers - {partner.name})
    is_alone = world.dependants(company.name, partner.name) == {company.name}
    return partner if is_alone and not gives and company.name in partner.folder.tickets else None


@step("companies", 0.7)
def leave_and_return(story: Story) -> None:
    """A follower leaves and joins again. It gets no second starting balance, under any name."""
    company = story.pick("company", [it for it in _calm(story) if _only_partner(story, it)])
    partner = _only_partner(story, company)
    assert partner
    name = story.name_at(partner, company.name)
    has_other_name = story.pick("name", ["same", "other"]) == "other"
    amount = story.optional("balance", "--balance", str(RETURN_BALANCE))
    consent = story.optional("yes", "--yes")
    if has_other_name:
        name = f"back-{story.number()}"
        if _has_sold_units(story):
            amount = ("--balance", str(RETURN_BALANCE))

    end_link(story, company, partner.name, "--leave", *consent)
    settle(story)
    check_members(story)
    check_departed(story)
    host = story.host(partner)
    ticket = host.keep(host.weft("invite", name, *amount, "--json").ok(), "code")
    story.host(company).down("TERM")
    story.host(company).up("--join", ticket)
    link_by_ticket(story, partner, company, name)
    company.starting_balance = 0


@step("companies", 1)
def propose_on_described_sensor(story: Story) -> None:
    """A proposal converts from the described unit, or is refused. That unit then stays."""
    members = _calm(story)
    company = story.pick_site(it for it in members if not it.has_lost_folder)
    other = story.pick("with", [it for it in members if it is not company])
    stream = f"{story.pick('device', active_devices(company)).name}/load"
    unit = story.pick("unit", ["degF", "degF", "V"])
    wrong_unit = story.optional("field_unit", "--field-unit", "Cel")
    host = story.host(company)
    describe = ("value", "set", stream, "--field", FIELD, "--unit")
    host.weft(*describe, unit).ok()
    company.folder.units[stream] = unit

    source = ("--sensor", f"{story.accounts[company.name]}/{stream}", "--field", FIELD, *wrong_unit)
    ended = host.weft("agree", "new", *TERMS, "--to", story.accounts[other.name], *source, "--json")
    if wrong_unit or unit == "V":
        if ended.code == 0 or f"measures in {unit}" not in ended.err:
            story.report(Violation(Rule.UNIT, f"{ended.command} ends with {ended.code}"))
        return
    agreement = host.keep(ended.ok(), "agreement")
    definition = ended.lines()[0]["sources"][0]["definition"]
    if "@degF:Cel" not in definition:
        story.report(Violation(Rule.UNIT, f"the agreement counts {definition}"))
    if host.weft(*describe, "K").code == 0:
        story.report(Violation(Rule.UNIT, f"{stream} gets another unit beside its agreement"))
    host.weft("agree", "cancel", agreement).ok()
