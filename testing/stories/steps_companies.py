"""Steps that change who belongs to the network, and who validates."""

from __future__ import annotations

from itertools import combinations
from typing import TYPE_CHECKING

from check_lists import funds
from check_network import check_committee, check_doctor, settle
from model import VISITOR, Company
from rules import Case, when
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Collection

FOUNDER = "acme"
INVITED = ("bolt", "cargo", "dairy", "eshop")
BALANCE_MAX = 900_000_000


def found(story: Story) -> None:
    """Begins a story, with the founder's site and a visitor who has a key."""
    founder = _start_site(story, FOUNDER, "--name", FOUNDER)
    ledger = story.world.ledger
    ledger.validators.add(FOUNDER)
    with story.lab.transcript.aside():
        ledger.balances[FOUNDER] = funds(story, founder, FOUNDER)
    visitor = story.lab.add_machine(VISITOR)
    visitor.weft("key", "new").ok()
    address = visitor.weft("address", "--public", "--json").ok()
    story.accounts[VISITOR] = visitor.keep(address, "address")


def _start_site(story: Story, name: str, *flags: str) -> Company:
    host = story.lab.add_machine(name)
    host.up(*flags)
    story.accounts[name] = host.keep(host.weft("address", "--json").ok(), "address")
    story.world.companies[name] = Company(name)
    return story.world.companies[name]


@step("companies", 1.5)
def invite(story: Story) -> None:
    """A member invites a new company, which joins."""
    world = story.world
    inviter = story.pick_site(it for it in world.live() if not it.is_on_island)
    name = story.pick("company", [it for it in INVITED if it not in world.companies])
    host = story.host(inviter)
    # Each site must afford its counts, for which it keeps 1,000,000 in reserve.
    balance = min(world.ledger.balances[inviter.name] // 3, BALANCE_MAX)
    ticket = host.weft("invite", name, "--balance", str(balance), "--json").ok()
    _start_site(story, name, "--join", host.keep(ticket, "code"))
    world.links.append((inviter.name, name))
    world.ledger.transfer(inviter.name, name, balance)
    world.forget_copies()


@step("companies", 0.7)
def remove_company(story: Story) -> None:
    """An inviter ends a link. The removed site keeps running, as do those that it has invited."""
    world = story.world
    inviter = story.pick_site(world.live() if not world.open_payments else [])
    others = world.companies.keys() - {inviter.name}
    invited = [name for by, name in world.links if by == inviter.name]
    removable = [
        it for it in invited if not world.connected([it], others) & world.ledger.validators
    ]
    name = story.pick("company", removable)
    story.host(inviter).weft("invite", name, "--end").ok()
    world.links.remove((inviter.name, name))
    shares = world.ledger.shares
    shares[:] = [it for it in shares if (it.owner, it.reader) != (inviter.name, name)]
    world.forget_copies()
    if world.companies[name].is_running:
        check_doctor(story, world.companies[name])


@step("companies", 2)
def add_validator(story: Story) -> None:
    """The validators give a vote to a member."""
    validators = story.world.ledger.validators
    _change_committee(story, "add", {it.name for it in story.world.members()} - validators)


@step("companies", 0.7)
def remove_validator(story: Story) -> None:
    """The validators take the vote from one of them."""
    _change_committee(story, "remove", story.world.ledger.validators)


def _link_members(story: Story, inviter: str, invited: str) -> None:
    """A member uses the ticket of another one, and gets the balance that the ticket states."""
    machines = story.lab.machines
    ticket = machines[inviter].weft("invite", invited, "--balance", "1000", "--json").ok()
    code = machines[inviter].keep(ticket, "code")
    machines[invited].down("TERM")
    machines[invited].up("--join", code)
    story.world.links.append((inviter, invited))
    story.world.ledger.transfer(inviter, invited, int(ticket.lines()[0]["balance"]))
    settle(story)


def _change_committee(story: Story, verb: str, candidates: Collection[str]) -> None:
    world = story.world
    voters = [it for it in world.live() if it.name in world.ledger.validators]
    proposer = story.pick_site(voters if world.is_whole() else [])
    name = story.pick("company", sorted(it for it in candidates if it != proposer.name))
    validators = world.ledger.validators ^ {name}
    strangers = [
        pair for pair in combinations(sorted(validators), 2) if not world.are_linked(*pair)
    ]
    if strangers and story.pick("tickets", ["one", "pairwise"]) == "pairwise":
        for inviter, invited in strangers:
            _link_members(story, inviter, invited)
    else:
        story.enter(when(strangers, Case.UNLINKED_VALIDATORS))

    host = story.host(proposer)
    proposed = host.weft("committee", verb, name, "--yes", "--no-wait", "--json")
    if not story.knows_name(proposer, name, proposed):
        return
    proposal = host.keep(proposed.ok(), "proposal")
    approvers = [proposer]
    for voter in voters:
        if voter is not proposer and not world.is_quorum(approvers):
            settle(story)
            story.host(voter).weft("committee", "approve", proposal, "--yes", "--no-wait").ok()
            approvers.append(voter)
    world.ledger.validators = validators
    world.forget_copies()
    check_committee(story)
