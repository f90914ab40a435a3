"""Checks of shared devices at the partner: its copy has the rows of the share, and only those."""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from check_access import principals, values_in
from check_readings import (
    ROWS_MAX,
    Expectation,
    csv_rows,
    output,
    prove,
    query_path,
    query_rows,
    series_intervals,
)
from model import ROLES, VISITOR, in_chunks, with_disclosed
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from model import Company, Reading
    from story import Story

ROUTES = ("/v1/series", "/v1/readings.csv", "/site/v1/readings.csv", "/site/v1/guest/series")


def copied(story: Story, owner: Company, reader: Company, stream: str) -> list[Reading]:
    """Returns the readings that the site of `reader` has of a stream of `owner`."""
    world = story.world
    stored = owner.folder.of_stream(stream)
    private = [it for it in in_chunks(stored) if not it.is_public]
    readings = []
    is_shared = False
    for share in world.ledger.shares:
        is_theirs = (share.owner, share.reader) == (owner.name, reader.name)
        if not is_theirs or share.device in reader.folder.declined:
            continue
        is_shared |= share.right.device == stream.partition("/")[0]
        if owner.folder.is_suspended:
            continue
        device = owner.folder.devices.get(share.right.device)
        is_due = (
            ((reader.name, owner.name) in world.links or share in reader.folder.accepted)
            and owner.name not in reader.folder.blocked
            and device is not None
            and device.generation == share.right.generation
            and not device.is_removed
        )
        readings += [it if is_due else it.optional() for it in share.right.select(private)]
    # The public readings of the same device come with those of the copy.
    copies = {it.generation for it in readings if it.is_certain}
    present = owner.folder.devices.get(stream.partition("/")[0])
    for it in stored:
        if it.is_public and is_shared:
            is_due = present is not None and {it.generation} == copies & {present.generation}
            readings.append(it if is_due else it.optional())
    return with_disclosed(readings, stored) if is_shared else readings


def check_copy(story: Story, owner: Company, reader: Company, stream: str) -> None:
    """A live site shows a partner's proved stream under its full name, as far as it is shared."""
    world = story.world
    partner = world.name_at(reader, owner.name)
    is_live = {owner, reader} <= set(world.live())
    # A copy keeps the readings and the erasures that its owner has lost.
    if not partner or not is_live or owner.has_lost_folder:
        return
    if len(owner.folder.of_stream(stream)) > ROWS_MAX:
        return
    name = f"{partner}/{stream}"
    readings = copied(story, owner, reader, stream)
    ask = partial(story.host(reader).ask_own_site, "GET")

    def probe(way: str) -> Iterator[Violation]:
        expected = Expectation(f"{way} of {name} at {reader.name}", readings)
        if way == "/query":
            found = expected.compare_rows(query_rows(output(ask(query_path(name)))))
        elif way == "/v1/series":
            page = output(ask(f"{way}?stream={name}"))
            found = expected.compare_statistics(series_intervals(page))
        else:
            found = expected.compare_rows(csv_rows(output(ask(f"{way}?stream={name}"))))
        yield from _allow_delay(found)

    for way in ("/query", "/site/v1/readings.csv", "/v1/series"):
        story.check(partial(probe, way))


@contextmanager
def exports_after_stop(story: Story, owner: Company) -> Iterator[None]:
    """Surrounds the stop of a site. Its partners still export all that an erasure has left."""
    world = story.world
    live = world.live()
    is_comparable = owner in live and not owner.has_lost_folder
    copies = [
        (reader, f"{partner}/{stream}", stream)
        for reader in live
        if is_comparable and reader.is_on_island == owner.is_on_island
        if (partner := world.name_at(reader, owner.name))
        for stream in sorted(owner.folder.damaged)
        if len(owner.folder.of_stream(stream)) <= ROWS_MAX
        if any(it.is_certain for it in copied(story, owner, reader, stream))
    ]
    for reader, _, stream in copies:
        prove(story, owner)
        check_copy(story, owner, reader, stream)
    yield

    def probe(reader: Company, name: str, stream: str) -> Iterator[Violation]:
        readings = copied(story, owner, reader, stream)
        expected = Expectation(f"weft export of {name} at {reader.name}", readings)
        return expected.compare_rows(csv_rows(output(story.host(reader).weft("export", name))))

    for copy in copies:
        story.check(partial(probe, *copy))


def _allow_delay(violations: Iterable[Violation]) -> Iterator[Violation]:
    """An erasure or the end of a share takes a moment to reach the copy."""
    for it in violations:
        yield Violation(Rule.COPY, it.text) if it.rule == Rule.SECRECY else it


def check_nobody_else(story: Story, reader: Company, name: str, secrets: list[str]) -> None:
    """Only logins get a shared stream, and only by the name of its partner.

    `secrets` are further tokens that do not name the partner.
    """
    everybody = principals(story, reader)
    others = {it.name: it.secret for it in everybody if it.kind not in ROLES.values()}
    others |= {f"token {number}": secret for number, secret in enumerate(secrets, 1)}
    visit = partial(story.lab.machines[VISITOR].ask, story.host(reader).address)
    own = {it.value for it in reader.folder.readings}
    hidden = {it.value for it in story.world.sent.values() if not it.is_on_ledger} - own

    def probe() -> Iterator[Violation]:
        answers = {
            f"{path} for {who}": visit(secret, "GET", path)
            for who, secret in others.items()
            for path in (query_path(name), *(f"{it}?stream={name}" for it in ROUTES))
        }
        for path in ("/v1/series?stream=*", "/v1/series?stream=%23", "/query?q=SELECT+*+FROM+/.*/"):
            answers[f"{path} for the owner"] = story.host(reader).ask_own_site("GET", path)
        for subject, answer in answers.items():
            if values := hidden.intersection(values_in(answer.body)):
                yield Violation(Rule.SECRECY, f"{subject} at {reader.name} has {min(values)}")

    story.check(probe)
