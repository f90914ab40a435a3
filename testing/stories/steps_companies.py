"""Steps that change who belongs to the network, under which name, and who validates."""

from __future__ import annotations

from check_lists import funds
from check_network import check_committee, check_doctor, settle
from model import VISITOR, Company
from rules import Rule, Violation
from story import NotApplicableError, Story, step

FOUNDER = "acme"
INVITED = ("bolt", "cargo", "dairy", "eshop")
BALANCE_MAX = 900_000_000
LOCAL_NAMES = ("north", "south")


def found(story: Story) -> None:
    """Begins a story, with the founder's site and a visitor who has a key."""
    founder = _start_site(story, Company(FOUNDER, FOUNDER), "--name", FOUNDER)
    ledger = story.world.ledger
    ledger.validators.add(FOUNDER)
    with story.lab.transcript.aside():
        ledger.balances[FOUNDER] = funds(story, founder, FOUNDER)
    visitor = story.lab.add_machine(VISITOR)
    visitor.weft("key", "new").ok()
    address = visitor.weft("address", "--public", "--json").ok()
    story.accounts[VISITOR] = visitor.keep(address, "address")


def _start_site(story: Story, company: Company, *flags: str) -> Company:
    host = story.lab.add_machine(company.name)
    host.up(*flags)
    story.accounts[company.name] = host.keep(host.weft("address", "--json").ok(), "address")
    with story.lab.transcript.aside():
        story.nodes[company.name] = story.get(company, "/v1/status")["node"]
    story.world.companies[company.name] = company
    return company


def _pick_invitation(story: Story) -> tuple[Company, str]:
    world = story.world
    inviter = story.pick_site(it for it in world.live() if not it.is_on_island)
    return inviter, story.pick("company", [it for it in INVITED if it not in world.companies])


def _join(story: Story, inviter: Company, company: Company) -> None:
    world = story.world
    host = story.host(inviter)
    # Each site must afford its counts, for which it keeps 1,000,000 in reserve.
    balance = min(world.ledger.balances[inviter.name] // 3, BALANCE_MAX)
    ticket = host.weft("invite", company.name, "--balance", str(balance), "--json").ok()
    flags = [] if company.claim == company.name else ["--name", company.claim]
    _start_site(story, company, "--join", host.keep(ticket, "code"), *flags)
    link_by_ticket(story, inviter, company, company.name)
    company.folder.reserve(inviter.name, inviter.claim)
    world.ledger.transfer(inviter.name, company.name, balance)
    company.starting_balance = balance


def link_by_ticket(story: Story, inviter: Company, company: Company, name: str) -> None:
    """Tells the model that a company has used the ticket for `name`."""
    story.world.links |= {(inviter.name, company.name), (company.name, inviter.name)}
    inviter.folder.tickets.add(company.name)
    company.folder.tickets.add(inviter.name)
    story.world.cut_off.discard(company.name)
    inviter.folder.reserve(company.name, name)
    story.world.layout += 1


def _others(story: Story, company: Company) -> list[str]:
    return [it.name for it in story.world.members() if it is not company]


def _require_refusal(story: Story, company: Company, *command: str) -> None:
    ended = story.host(company).weft(*command)
    if ended.code == 0:
        story.report(Violation(Rule.REFUSAL, f"{ended.command} works at {company.name}"))


@step("companies", 1.5)
def invite(story: Story) -> None:
    """A member invites a new company, which joins."""
    inviter, name = _pick_invitation(story)
    _join(story, inviter, Company(name, name))


@step("companies", 0.7)
def invite_namesake(story: Story) -> None:
    """A member invites a new company, whose site claims the name of a third member."""
    inviter, name = _pick_invitation(story)
    claims = {it.claim for it in story.world.members()} - {inviter.claim}
    _join(story, inviter, Company(name, story.pick("claims", sorted(claims))))


@step("companies", 2)
def pay_namesake(story: Story) -> None:
    """The owner tries to pay a name that two members claim, and that selects neither."""
    world = story.world
    payer = story.pick_site(world.live())
    unclear = [it for it in _others(story, payer) if world.is_ambiguous(payer, it)]
    claims = {world.companies[it].claim for it in unclear}
    plain = [
        it for it in _others(story, payer) if it not in unclear and it not in payer.folder.names
    ]
    claims -= {
        payer.claim,
        *payer.folder.names.values(),
        *(world.companies[it].claim for it in plain),
    }
    _require_refusal(story, payer, "send", story.pick("to", sorted(claims)), "10000")


@step("companies", 0.8)
def rename(story: Story) -> None:
    """The owner gives a member another name, or the one that the member claims."""
    world = story.world
    company = story.pick_site(world.live())
    member = story.pick("company", _others(story, company))
    taken = [it for other, it in company.folder.names.items() if other in world.admitted()]
    names = [*LOCAL_NAMES, world.companies[member].claim]
    name = story.pick("name", [it for it in names if it not in (*taken, company.claim)])
    user = story.pick("by", story.users(company))
    user.weft("invite", story.name_at(company, member), "--rename", name).ok()
    company.folder.reserve(member, name)


@step("companies", 1)
def link_member(story: Story) -> None:
    """The owner vouches for a member, which does nothing and gets no money."""
    world = story.world
    company = story.pick_site(world.live())
    unlinked = [it for it in _others(story, company) if (company.name, it) not in world.links]
    member = story.pick("company", unlinked)
    name = story.name_at(company, member)
    story.host(company).weft("invite", name).ok()
    world.links.add((company.name, member))
    company.folder.reserve(member, name)
    world.layout += 1


@step("companies", 1)
def unlink(story: Story) -> None:
    """Either side ends a link; that to a validator only by leaving. All sites keep running."""
    world = story.world
    company = story.pick_site(world.live() if not world.open_payments else [])
    linked = [it for it in _others(story, company) if world.are_linked(company.name, it)]
    member = story.pick("company", linked)
    flags = [*story.optional("yes", "--yes")]
    dependants = world.dependants(company.name, member)
    validators = world.ledger.validators
    if member in validators and (member in company.folder.tickets or dependants):
        _require_refusal(story, company, "invite", story.name_at(company, member), "--end", *flags)
        if company.name in validators or story.pick("leaves", ["no", "yes"]) == "no":
            return
        flags.append("--leave")
    end_link(story, company, member, *flags)
    for name in sorted(dependants):
        if world.companies[name].is_running:
            check_doctor(story, world.companies[name])


def end_link(story: Story, company: Company, member: str, *flags: str) -> None:
    """Ends a link. The command names the balance of each site that drops out, and may ask."""
    world = story.world
    dependants = world.dependants(company.name, member)
    leaves = "--leave" in flags or company.name in dependants
    others = dependants - {company.name}
    has_earned = any(
        world.ledger.balances[it] > world.companies[it].starting_balance for it in others
    )
    names = [story.name_at(company, it) for it in others] + (["this site"] if leaves else [])
    command = ("invite", story.name_at(company, member), "--end", *flags)
    ended = story.host(company).weft(*command)
    if "--yes" not in flags and ended.code == 0 and (leaves or has_earned):
        story.report(Violation(Rule.LEAVING, f"{ended.command} asks nothing at {company.name}"))
    if names and ended.code != 0 and "--yes" in ended.err:
        ended = story.host(company).weft(*command, "--yes")
    for name in names:
        if f"{name} has a balance" not in ended.ok().err:
            story.report(Violation(Rule.LEAVING, f"{company.name} drops {name} without a warning"))
    ended.ok()
    world.links -= {(company.name, member), (member, company.name)}
    company.folder.tickets.discard(member)
    world.companies[member].folder.tickets.discard(company.name)
    world.ledger.end_shares(company.name, {member, *dependants})
    world.cut_off |= dependants
    world.layout += 1


@step("companies", 0.6)
def block(story: Story) -> None:
    """The owner refuses the connections of a follower, which ends the shares with it."""
    world = story.world
    company = story.pick_site(world.live() if not world.open_payments else [])
    spared = world.ledger.validators | company.folder.blocked
    member = story.pick("company", [it for it in _others(story, company) if it not in spared])
    story.host(company).weft("invite", story.name_at(company, member), "--block").ok()
    company.folder.blocked.add(member)
    world.ledger.end_shares(company.name, [member])
    world.layout += 1


@step("companies", 2)
def unblock(story: Story) -> None:
    """The owner admits a blocked member again."""
    company = story.pick_site(story.world.live())
    blocked = company.folder.blocked & story.world.admitted()
    unblock_member(story, company, story.pick("company", sorted(blocked)))


def unblock_member(story: Story, company: Company, member: str) -> None:
    """Ends the block of one member at a live site."""
    story.host(company).weft("invite", story.name_at(company, member), "--unblock").ok()
    company.folder.blocked.remove(member)
    story.world.layout += 1


def _pick_proposer(story: Story) -> Company:
    world = story.world
    return story.pick_site(it for it in world.live() if it.name in world.ledger.validators)


def _pick_candidate(story: Story, label: str) -> str:
    world = story.world
    return story.pick(
        label, [it.name for it in world.live() if it.name not in world.ledger.validators]
    )


@step("companies", 2)
def add_validator(story: Story) -> None:
    """The validators give a vote to a member."""
    _change_committee(story, _pick_proposer(story), "add", _pick_candidate(story, "company"))


@step("companies", 0.7)
def remove_validator(story: Story) -> None:
    """The validators take the vote from one of them, which may be off."""
    proposer = _pick_proposer(story)
    member = story.pick("company", sorted(story.world.ledger.validators))
    _change_committee(story, proposer, "remove", member)


@step("companies", 0.7)
def replace_validator(story: Story) -> None:
    """The vote of a validator, which may be off, passes to another member."""
    proposer = _pick_proposer(story)
    member = story.pick("company", sorted(story.world.ledger.validators))
    _change_committee(story, proposer, "replace", member, _pick_candidate(story, "with"))


# Only stored stories take this step.
@step("companies", 0)
def crash_during_change(story: Story) -> None:
    """A validator is killed right after it has approved a new one, as the epoch ends."""
    proposer = _pick_proposer(story)
    _change_committee(story, proposer, "add", _pick_candidate(story, "company"), crashes=True)


def _change_committee(
    story: Story, proposer: Company, verb: str, *changed: str, crashes: bool = False
) -> None:
    world = story.world
    validators = world.ledger.validators ^ set(changed)
    live = world.live()
    has_block = any(it.folder.blocked for it in world.members())
    if not validators or has_block or not validators <= {it.name for it in live}:
        raise NotApplicableError

    host = story.host(proposer)
    names = [
        proposer.claim if it == proposer.name else story.name_at(proposer, it) for it in changed
    ]
    proposed = host.weft("committee", verb, *names, "--yes", "--no-wait", "--json")
    proposal = host.keep(proposed.ok(), "proposal")
    approvers = [proposer]
    for voter in live:
        may_vote = voter.name in world.ledger.validators and voter is not proposer
        if may_vote and not world.is_quorum(approvers):
            settle(story)
            story.host(voter).weft("committee", "approve", proposal, "--yes", "--no-wait").ok()
            approvers.append(voter)
    if crashes:
        last = story.host(approvers[-1])
        last.down("KILL")
        last.up()
    world.ledger.validators = validators
    world.layout += 1
    check_committee(story)
