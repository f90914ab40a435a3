"""Checks of the network: one history, progress with a quorum, and a doctor that knows of both."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company
    from story import Story

# A partner dials again within 15 s, and then needs a moment to compare the histories.
REDIAL_S = 20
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
    for company in indexes:
        if story.get(company, "/v1/evidence"):
            yield Violation(Rule.ONE_HISTORY, f"{company.name} has evidence of a double signature")


def check_committee(story: Story) -> None:
    """Each live member states the model's number of validators, and their tolerance."""
    count = len(story.world.ledger.validators)

    def probe() -> Iterator[Violation]:
        for company in story.world.live():
            config = story.get(company, "/v1/network")["config"]
            stated = len(config["committee"])
            if stated != count or config["faulty"] != (count - 1) // 3:
                text = f"{company.name} has {stated} of {count} validators"
                yield Violation(Rule.COMMITTEE, f"{text}, and tolerates {config['faulty']}")

    story.check(probe)


def check_doctor(story: Story, company: Company) -> None:
    """The doctor passes at a live site, and objects at one that the ledger cannot reach."""
    world = story.world
    has_quorum = world.is_quorum(world.reachable(company))

    def require_failure(rule: Rule) -> Iterator[Violation]:
        ended = story.host(company).weft("doctor")
        warns = rule == Rule.DOCTOR and b"the ledger stands still" in ended.out
        if ended.code == 0 and not warns:
            yield Violation(rule, f"the doctor of {company.name} finds no problem")

    def require_success() -> Iterator[Violation]:
        ended = story.host(company).weft("doctor")
        if ended.code != 0:
            failed = [line for line in ended.out.decode().splitlines() if line.startswith("FAIL")]
            yield Violation(Rule.WORKS, f"the doctor of {company.name} says {failed}")

    if company.has_other_history and has_quorum:
        for _ in range(2):
            story.lab.idle(REDIAL_S)
            story.check(partial(require_failure, Rule.WITNESS))
    elif company not in world.members() or not has_quorum:
        story.check(partial(require_failure, Rule.DOCTOR))
    elif world.is_whole():
        story.check(require_success)
