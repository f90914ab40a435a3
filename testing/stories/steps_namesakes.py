"""Namesakes: companies have devices of one name, and each way of reading means the same one."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from check_access import values_in
from check_network import settle
from check_readings import EVER, json_rows, output, prove
from clock import HOUR
from model import VISITOR
from rules import Rule, Violation
from steps_access import confirmed
from steps_devices import DEGREES, DEVICES, active_devices, new_reading, send_now
from steps_reading import REFUSALS, collect_rows
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company, Reading


def _owners(story: Story, name: str) -> list[Company]:
    return [it for it in story.world.live() if any(d.name == name for d in active_devices(it))]


@step("shares", 3)
def prove_namesake(story: Story) -> None:
    """Devices of one name send. A member reads, follows and proves the short name."""
    name = story.pick("device", [it for it in DEVICES if len(_owners(story, it)) > 1])
    reader = story.pick("by", story.world.live())
    owners = _owners(story, name)
    stream = f"{name}/air"
    sent = {}
    for owner in owners:
        sent[owner.name] = new_reading(story, owner.folder.devices[name], "air", DEGREES[0])
        send_now(story, owner, sent[owner.name], "http")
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
    if reader in owners and reader in confirmed(story):
        _check_automation(story, reader, sent[reader.name])
    for share in story.world.ledger.shares:
        owner = story.world.companies[share.owner]
        if share.reader == reader.name and share.right.device == name and owner in owners:
            stored = owner.folder.of_stream(stream)
            is_due = share.right.select(stored) == stored and not owner.folder.is_suspended
            full_name = f"{story.accounts[owner.name]}/{stream}"
            story.check(partial(_compare_proof, story, reader, owner, full_name, is_due=is_due))


def _check_automation(story: Story, reader: Company, own: Reading) -> None:
    """The pipe and the feed of a site's own stream have no reading of another company."""
    host = story.host(reader)
    others = [it for it in story.world.companies.values() if it is not reader]
    foreign = {reading.value for it in others for reading in it.folder.of_stream(own.stream)}
    pipe = host.spawn("weft", "tail", own.stream, "--from", "0", "--json")
    story.lab.transcript.lines[-1] += " &"
    piped = {row.value for row in collect_rows(story, pipe, [own])}
    if own.is_certain and own.value not in piped:
        story.report(Violation(Rule.COMPLETE, f"weft tail at {reader.name} lacks {own.value}"))

    def probe() -> Iterator[Violation]:
        feed = output(host.ask_own_site("GET", f"/v1/readings?stream={own.stream}&after=0"))
        for way, values in (("pipe", piped), ("feed", set(values_in(feed.encode())))):
            if wrong := values & foreign:
                text = f"the {way} of {own.stream} at {reader.name} has the foreign {wrong}"
                yield Violation(Rule.NAMESAKE, text)

    story.check(probe)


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
