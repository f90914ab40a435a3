"""Checks of effects: lists, offers and balances show each successful request, and no other."""

from __future__ import annotations

from typing import TYPE_CHECKING

from model import ROLES, Company, Kind
from model_incidents import DOOR
from program import StepError
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from story import Story


def check_lists(story: Story, company: Company) -> None:
    """Compares devices, credentials, partners and shares."""
    world = story.world

    def compare(path: str, listed: set[str], expected: set[str]) -> Iterator[Violation]:
        for name in sorted(listed ^ expected):
            text = f"the {path} of {company.name} {'have' if name in listed else 'lack'} {name}"
            yield Violation(Rule.LISTS, text)

    def probe() -> Iterator[Violation]:
        # After a restore, the ledger can have further devices, which have no quota at the site.
        devices = [it for it in story.get(company, "/site/v1/devices") if it["quota"]]
        listed = {f"{it['name']}, private: {it['private']}" for it in devices if it["enabled"]}
        active = [it for it in company.folder.devices.values() if not it.is_removed]
        yield from compare(
            "devices", listed, {f"{it.name}, private: {not it.is_public}" for it in active}
        )
        held = [company.credentials[name] for name in company.folder.valid]
        listed = {f"{it['name']}: {it['role']}" for it in story.get(company, "/site/v1/logins")}
        valid = {f"{it.name}: {role}" for it in held for role in ROLES if it.kind == ROLES[role]}
        yield from compare("logins", listed, valid)
        listed = {it["name"] for it in story.get(company, "/site/v1/tokens")}
        yield from compare("tokens", listed, {it.name for it in held if it.kind == Kind.READER})
        if company in world.live():
            entries = story.get(company, "/site/v1/credentials")
            named = [it for it in entries if it["kind"] in ("login", "reader")]
            listed = {f"{it['name']} of {it['creator'] or company.name}" for it in named}
            kinds = (Kind.READER, *ROLES.values())
            valid = {f"{it.name} of {it.creator}" for it in held if it.kind in kinds}
            yield from compare("credentials", listed, valid)
            listed = {it["name"] for it in story.get(company, "/site/v1/partners")}
            partners = company.folder.tickets & {it.name for it in world.partners(company)}
            yield from compare("partners", listed, {story.name_at(company, it) for it in partners})
            shares = story.get(company, "/site/v1/shares")
            given = [it for it in shares if not it["received"] and not it["link"]]
            listed = {f"{it['device']}:{it['partner']}" for it in given}
            own = [it for it in world.ledger.shares if it.owner == company.name]
            shared = {f"{it.right.device}:{story.name_at(company, it.reader)}" for it in own}
            yield from compare("shares", listed, shared)
            links = [it for it in shares if it["link"] and not it["suspended"]]
            if company.was_rolled_back:
                # The site lists the Grants of later links, whose names and secrets it has lost.
                links = [it for it in links if it["guest"]]
            guests = [it for it in company.credentials.values() if it.kind == Kind.LINK]
            valid = {it.name for it in guests if company.is_valid(it, story.lab.now_ms())}
            yield from compare("links", {it["guest"] or it["partner"] for it in links}, valid)

    story.check(probe)


def check_departed(story: Story) -> None:
    """Each live site ends its shares with the companies that an ended link has cut off."""
    world = story.world
    for company in world.live():
        own = [it for it in world.ledger.shares if it.owner == company.name]
        if departed := {it.reader for it in own} & (world.cut_off - world.admitted()):
            world.ledger.end_shares(company.name, departed)
            check_lists(story, company)


def check_offers(story: Story, company: Company) -> None:
    """A live site with proved readings offers the streams of its sales."""
    folder = company.folder
    if folder.is_suspended:
        return
    permitted = {reading.stream for reading in folder.sold()}
    permitted |= {it for it in folder.damaged if it.partition("/")[0] in folder.sales}
    # The model has no readings of states.
    permitted |= {f"{device}/{DOOR}" for device in folder.sales}

    def probe() -> Iterator[Violation]:
        page = story.get(company, f"/v1/market/offers?seller={story.accounts[company.name]}")
        offered = {offer["stream"] for offer in page["offers"]}
        for stream in [] if folder.has_lost_sales else sorted(offered - permitted):
            yield Violation(Rule.OFFERS, f"{company.name} offers {stream}")
        for stream in sorted({it.stream for it in folder.sold() if it.is_certain} - offered):
            yield Violation(Rule.LISTS, f"{company.name} does not offer {stream}")

    story.check(probe)


def check_balances(story: Story, company: Company) -> None:
    """Compares all accounts at a live site, unless a payment is open."""
    if story.world.open_payments:
        return

    def probe() -> Iterator[Violation]:
        for name, expected in story.world.ledger.balances.items():
            found = funds(story, company, name)
            if found != expected:
                text = f"{name} has {found}, not {expected}, with its locked money"
                yield Violation(Rule.BALANCE, text)

    story.check(probe)


def funds(story: Story, company: Company, name: str) -> int:
    """Returns the free and the locked money of an account, as a site has them."""
    path = f"/v1/accounts/{story.accounts[name]}"
    locks = story.get(company, f"{path}/locks")
    if not locks["complete"]:
        raise StepError(f"{company.name} knows only some locks of {name}")
    return int(story.get(company, path)["balance"]) + int(locks["total"])
