"""Checks of the network: its members, one history, progress with a quorum, and the doctor."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

from model import VISITOR
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company
    from story import Story

# A restored validator waits for 65 rounds of the others, which take that long on the fast clock.
RESUME_S = 150


def settle(story: Story) -> None:
    """Waits until each live member has a commit that none of them had before."""
    world = story.world
    for company in world.companies.values():
        if company.is_running:
            story.host(company).site.require_running()
    recovering = [company for company in world.running() if company.is_recovering]
    world.end_recoveries()
    with story.lab.transcript.aside():
        newest = max((latest(story, company) for company in world.live()), default=0)

    def probe() -> Iterator[Violation]:
        indexes = {}
        for company in world.live():
            indexes[company] = latest(story, company)
            if indexes[company] <= newest:
                yield Violation(Rule.PROGRESS, f"{company.name} stays at commit {indexes[company]}")
        yield from compare_histories(story, indexes)

    story.check(probe)
    for company in recovering:
        if company in world.live():
            _await_vote(story, company)


def await_commit(story: Story, company: Company) -> None:
    """Waits for a new commit at a site that may be starting again by itself."""
    seen = []

    def probe() -> Iterator[Violation]:
        seen.append(latest(story, company))
        if seen[-1] <= seen[0]:
            yield Violation(Rule.RECOVERS, f"{company.name} stays at commit {seen[-1]}")

    story.check(probe)


def _await_vote(story: Story, company: Company) -> None:
    """A restored validator counts as faulty until it signs again, which the model leaves out."""

    def probe() -> Iterator[Violation]:
        if b"signing paused" in story.host(company).weft("doctor").out:
            yield Violation(Rule.PROGRESS, f"the restored validator {company.name} signs nothing")

    others = [it for it in story.world.live() if it is not company]
    if company.name in story.world.ledger.validators and story.world.is_quorum(others):
        story.lab.idle(RESUME_S)
        story.check(probe)


def latest(story: Story, company: Company) -> int:
    """Returns the index of the newest commit of a site."""
    return int(story.get(company, "/v1/status")["finality"]["committed"] or 0)


def compare_histories(story: Story, indexes: dict[Company, int]) -> Iterator[Violation]:
    """The id of a commit covers all earlier ones, so one common index is enough."""
    common = min(indexes.values(), default=0)
    if len(indexes) < 2 or common == 0:
        return
    ids = {it.name: story.get(it, f"/v1/commits/{common}")["id"][:8] for it in indexes}
    if len(set(ids.values())) > 1:
        yield Violation(Rule.ONE_HISTORY, f"commit {common} differs: {ids}")
    for company in [] if story.world.has_forked else indexes:
        if story.get(company, "/v1/evidence"):
            yield Violation(Rule.ONE_HISTORY, f"{company.name} has evidence of a double signature")


def check_members(story: Story) -> None:
    """Each live site lists all other members, each under its name there."""

    def probe() -> Iterator[Violation]:
        for viewer in story.world.live():
            for text in _compare_members(story, viewer):
                yield Violation(Rule.MEMBERS, f"{viewer.name} {text}")

    story.check(probe)


def _compare_members(story: Story, viewer: Company) -> Iterator[str]:
    world = story.world
    owners = {address: name for name, address in story.accounts.items()}
    listed = {owners[it["card"]["owner"]]: it for it in story.get(viewer, "/site/v1/members")}
    others = world.admitted() - {viewer.name}
    if listed.keys() != others:
        yield f"lists {sorted(listed)}, not {sorted(others)}"
        return
    for member, entry in listed.items():
        name = world.name_at(viewer, member)
        claim = world.companies[member].claim
        suffix = r"-\w+" if world.is_ambiguous(viewer, member) else r"(-\w+)?"
        if not re.fullmatch(name or claim + suffix, entry["name"]):
            yield f"calls {member} {entry['name']}, not {name or claim + suffix}"
        is_blocked = member in viewer.folder.blocked
        expected = {"linked": (viewer.name, member) in world.links, "blocked": is_blocked}
        if is_blocked:
            expected["connected"] = False
        for key, value in expected.items():
            if entry[key] != value:
                yield f"lists {member} with {key}: {entry[key]}"


def check_witness(story: Story, company: Company) -> None:
    """A site that reaches the validators of another history says so, and changes nothing."""
    host = story.host(company)

    def probe() -> Iterator[Violation]:
        doctor = host.weft("doctor")
        if doctor.code != 1 or b"second history" not in doctor.out:
            yield Violation(Rule.WITNESS, f"the doctor of {company.name} names no second history")
        if host.ask_own_site("GET", "/readyz").status != 503:
            yield Violation(Rule.WITNESS, f"{company.name} is ready")

    story.check(probe)
    paid = host.weft("send", story.accounts[VISITOR], "10000", "--timeout", "1", "--json")
    if paid.code != 4 or json.loads(paid.err.splitlines()[-1])["error"]["code"] != "second_history":
        text = f"a payment at {company.name} ends with {paid.code}: {paid.err}"
        story.report(Violation(Rule.WITNESS, text))


def check_committee(story: Story) -> None:
    """Each live member states the model's validators, and their tolerance."""
    validators = story.world.ledger.validators
    names = {node: name for name, node in story.nodes.items()}

    def probe() -> Iterator[Violation]:
        for company in story.world.live():
            config = story.get(company, "/v1/network")["config"]
            stated = {names[it["node"]] for it in config["committee"]}
            if stated != validators or config["faulty"] != (len(validators) - 1) // 3:
                text = f"{company.name} has the validators {sorted(stated)}"
                yield Violation(Rule.COMMITTEE, f"{text}, and tolerates {config['faulty']}")

    story.check(probe)


def check_doctor(story: Story, company: Company) -> None:
    """The doctor passes at a live site, and objects at one that the ledger cannot reach."""
    world = story.world
    has_quorum = world.is_quorum(world.reachable(company))

    def require_failure() -> Iterator[Violation]:
        ended = story.host(company).weft("doctor")
        if ended.code == 0 and b"the ledger stands still" not in ended.out:
            yield Violation(Rule.DOCTOR, f"the doctor of {company.name} finds no problem")

    def require_success() -> Iterator[Violation]:
        ended = story.host(company).weft("doctor")
        if ended.code != 0:
            failed = [line for line in ended.out.decode().splitlines() if line.startswith("FAIL")]
            yield Violation(Rule.WORKS, f"the doctor of {company.name} says {failed}")

    if company in world.witnesses():
        check_witness(story, company)
    elif company not in world.members() or not has_quorum:
        story.check(require_failure)
    elif world.is_whole():
        story.check(require_success)
