"""Namesakes: companies have devices of one name, and a proof means the one that is read."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from check_network import settle
from check_readings import EVER, json_rows, prove
from clock import HOUR
from model import VISITOR
from rules import Rule, Violation
from steps_devices import DEGREES, DEVICES, active_devices, new_reading, send_now
from steps_reading import REFUSALS
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company


def _owners(story: Story, name: str) -> list[Company]:
    return [it for it in story.world.live() if any(d.name == name for d in active_devices(it))]


@step("shares", 3)
def prove_namesake(story: Story) -> None:
    """Devices of one name send. A member reads and proves the stream, by its short name."""
    name = story.pick("device", [it for it in DEVICES if len(_owners(story, it)) > 1])
    reader = story.pick("by", story.world.live())
    owners = _owners(story, name)
    stream = f"{name}/air"
    for owner in owners:
        reading = new_reading(story, owner.folder.devices[name], "air", DEGREES[0])
        send_now(story, owner, reading, "http")
        prove(story, owner)
    settle(story)
    host = story.host(reader)

    def probe_short_name() -> Iterator[Violation]:
        rows = json_rows(host.weft("read", stream, "--since", EVER, "--json").lines())
        values = {row.value for row in rows}
        shown = [it for it in owners if values & {r.value for r in it.folder.of_stream(stream)}]
        if reader in owners and shown != [reader]:
            yield Violation(Rule.COMPLETE, f"{stream} at {reader.name} is not its own: {values}")
        for owner in shown:
            yield from _compare_proof(story, reader, owner, stream, is_due=owner is reader)

    story.check(probe_short_name)
    for share in story.world.ledger.shares:
        owner = story.world.companies[share.owner]
        if share.reader == reader.name and share.right.device == name and owner in owners:
            stored = owner.folder.of_stream(stream)
            is_due = share.right.select(stored) == stored and not owner.folder.is_suspended
            full_name = f"{story.accounts[owner.name]}/{stream}"
            story.check(partial(_compare_proof, story, reader, owner, full_name, is_due=is_due))


def _compare_proof(
    story: Story, reader: Company, owner: Company, name: str, *, is_due: bool
) -> Iterator[Violation]:
    """A report proves `owner`. The command may refuse one that is not due, or is damaged."""
    may_refuse = not is_due or any(name.endswith(it) for it in owner.folder.damaged)
    file = f"../report{story.number()}"
    host = story.host(reader)
    period = ("--since", str(story.lab.start_s - HOUR), "--until", "now")
    ended = host.weft("proof", name, *period, "--out", f"{file}.html")
    if may_refuse and ended.code in REFUSALS:
        return
    ended.ok()
    host.weft("committee", "save", f"{file}.toml").ok()
    verify = ("verify", f"{file}.html", "--committee", f"{file}.toml", "--json")
    verified = story.lab.machines[VISITOR].weft(*verify)
    if may_refuse and verified.code in REFUSALS:
        return
    [report] = verified.ok().lines()
    proved = report["owner"] and report["owner"]["address"]
    if (proved or report["complete"]) and proved != story.accounts[owner.name]:
        text = f"{name} at {reader.name} is the stream of {owner.name}, but its report has {proved}"
        yield Violation(Rule.NAMESAKE, text)
