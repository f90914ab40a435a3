"""Steps and checks of the journal: each change is in it once, also across a kill."""

from __future__ import annotations

import json
import time
from collections import Counter
from typing import TYPE_CHECKING, Any

from lab import HTTP_PORT, LOOPBACK, SITE, finish
from model import ROLES, Company, Kind
from rules import Rule, Violation
from steps_devices import active_devices
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

# The actions for which the model has all entries, by their kind.
ENDS = {
    "device": "removed",
    "login": "ended",
    "token": "removed",
    "receiver": "removed",
    "note": "",
}
OPEN_KINDS = {"incident", "note", "rule", "receiver", "value", "device", "erasure", "import"}
# More renamings than a site makes before the kill.
RENAMINGS = 500
KILL_DELAYS_MS = (60, 90, 130, 170, 230, 290)


def _objects(company: Company) -> set[tuple[str, str]]:
    """Returns the kind and the name of all that the model has, and that the journal follows."""
    folder = company.folder
    held = [company.credentials[name] for name in folder.valid]
    return (
        {("device", device.name) for device in active_devices(company)}
        | {("login", it.name) for it in held if it.kind in ROLES.values()}
        | {("token", it.name) for it in held if it.kind == Kind.READER}
        | {("receiver", name) for name in folder.receivers}
        | ({("token", "payment hook")} if folder.hook else set())
    )


def _entries(story: Story, company: Company) -> list[Any]:
    entries: list[Any] = []
    cursor = ""
    while True:
        page = story.get(company, f"/site/v1/journal?limit=1000{cursor}")
        entries += page["entries"]
        if page["next"] is None:
            return entries
        cursor = f"&before={page['next']}"


def _actor(company: Company, user: str) -> str:
    return "this machine" if user == company.name else user


def check_journal(story: Story, company: Company) -> None:
    """Books the changes of the model since the last check, and compares the whole journal."""
    folder = company.folder
    present = _objects(company)
    folder.journal.update((kind, "added", name) for kind, name in present - folder.journaled)
    folder.journal.update((kind, ENDS[kind], name) for kind, name in folder.journaled - present)
    folder.journaled = present

    def probe() -> Iterator[Violation]:
        entries = _entries(story, company)
        found = Counter(
            (it["kind"], it["action"], it.get("note", it["subject"]))
            for it in entries
            if it["kind"] in ENDS and it["action"] in ("added", ENDS[it["kind"]])
        )
        for key in sorted(found.keys() | folder.journal.keys()):
            if found[key] != folder.journal[key]:
                text = f"{company.name} has {found[key]} entries {key}, not {folder.journal[key]}"
                yield Violation(Rule.JOURNAL, text)
        yield from _check_details(company, entries)
        if company in story.world.live() and not story.world.open_payments:
            yield from _check_ledger(story, company, entries)

    story.check(probe)


def _check_details(company: Company, entries: list[Any]) -> Iterator[Violation]:
    text = json.dumps(entries)
    for credential in company.credentials.values():
        if credential.secret and credential.secret in text:
            yield Violation(Rule.SECRECY, f"the journal has the secret of {credential.name}")
    for entry in entries:
        token = company.credentials.get(entry["subject"])
        is_creation = (entry["kind"], entry["action"]) == ("token", "added")
        if token and is_creation and entry.get("by") != _actor(company, token.creator):
            yield Violation(Rule.JOURNAL, f"{token.creator} has made {entry}")
    erased = Counter(it["subject"] for it in entries if it["action"] == "erased")
    # An erasure within an earlier one changes nothing.
    for stream, count in Counter(stream for stream, _, _ in company.folder.erasures).items():
        if not 1 <= erased[stream] <= count:
            yield Violation(Rule.JOURNAL, f"{erased[stream]} entries for {count} of {stream}")


def _check_ledger(story: Story, company: Company, entries: list[Any]) -> Iterator[Violation]:
    """The entries of a lost history stay, so a fork ends these checks."""
    world = story.world
    if world.has_forked:
        return
    paid = Counter(it["new"]["amount"] for it in entries if it["action"] == "paid")
    for invoice in world.invoices:
        count = paid[str(invoice.amount)]
        if invoice.payer == company.name and count != (invoice in world.ledger.paid):
            yield Violation(Rule.JOURNAL, f"{company.name} has {count} entries of {invoice.name}")
    shares = Counter[str]()
    for entry in entries:
        # A setting, such as the time zone, is a bare text.
        terms = entry.get("new") or entry.get("old")
        is_link = isinstance(terms, dict) and terms.get("link")
        if entry["kind"] == "share" and not is_link:
            shares[entry.get("device", "")] += {"added": 1, "ended": -1}.get(entry["action"], 0)
    given = Counter(it.right.device for it in world.ledger.shares if it.owner == company.name)
    if shares != given:
        yield Violation(Rule.JOURNAL, f"the entries of {company.name} leave {shares}, not {given}")


@step("journal", 3)
def add_note(story: Story) -> None:
    """The owner or a login writes a note on a device, also while the ledger stands still."""
    company = story.pick_site(story.world.running())
    device = story.pick("device", active_devices(company))
    user = story.pick("by", story.users(company))
    text = f"calibration-{story.number()}"
    user.weft("note", device.name, text).ok()
    company.folder.journal["note", "added", text] += 1
    [entry] = user.weft("journal", device.name, "--kind=note", "--last=1", "--json").ok().lines()
    if (entry["note"], entry["by"]) != (text, _actor(company, user.name)):
        story.report(Violation(Rule.JOURNAL, f"the note {text} of {user.name} is {entry}"))


@step("journal", 2)
def read_journal(story: Story) -> None:
    """A viewer or an operator gets the entries of the open kinds, and no others."""
    company = story.pick_site(it for it in story.world.running() if not it.is_on_island)
    staff = story.pick("by", [it for it in company.staff if it in company.folder.valid])

    def probe() -> Iterator[Violation]:
        seen = story.lab.machines[staff].weft("journal", "--all", "--json").ok().lines()
        if closed := [it for it in seen if it["kind"] not in OPEN_KINDS]:
            yield Violation(Rule.SECRECY, f"{staff} reads {closed[0]}")
        expected = [it["id"] for it in _entries(story, company) if it["kind"] in OPEN_KINDS]
        if sorted(it["id"] for it in seen) != sorted(expected):
            yield Violation(Rule.JOURNAL, f"{staff} gets {len(seen)} of {len(expected)} entries")

    story.check(probe)


@step("journal", 3)
def kill_during_changes(story: Story) -> None:
    """A script renames a device again and again, and the site dies among these requests."""
    company = story.pick_site(story.world.running())
    device = story.pick("device", active_devices(company)).name
    delay_ms = story.pick("after_ms", KILL_DELAYS_MS)
    host = story.host(company)
    path = f"/site/v1/devices/{device}"
    stem = f"label-{story.number()}-"
    request = (
        f'curl -fsS -XPATCH --oauth2-bearer "$(cat {SITE}/local.token)"'
        f' --json "{{\\"shown_name\\": \\"{stem}$n\\"}}" http://{LOOPBACK}:{HTTP_PORT}{path}'
    )
    script = host.spawn("sh", "-c", f"for n in $(seq {RENAMINGS}); do {request} || exit; done")
    time.sleep(delay_ms / 1000)
    host.down("KILL")
    answered = finish(script).err.count("null")
    host.up()

    # The last request can have taken effect or not.
    shown = story.get(company, path)["shown_name"] or ""
    made = int(shown.removeprefix(stem)) if shown.startswith(stem) else 0
    # A setting, such as the time zone, is a bare text.
    entries = [it for it in _entries(story, company) if isinstance(it.get("new"), dict)]
    names = [(it["new"].get("shown_name") or "", it) for it in entries]
    found = Counter((name, it.get("by")) for name, it in names if name.startswith(stem))
    expected = Counter((f"{stem}{number + 1}", "this machine") for number in range(made))
    if made - answered not in (0, 1) or found != expected:
        text = f"{made} renamings with {answered} answers have the entries {sorted(found.items())}"
        story.report(Violation(Rule.JOURNAL, text))
    host.ask_own_site("PATCH", path, '{"shown_name": ""}')
