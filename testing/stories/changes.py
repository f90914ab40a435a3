"""Changes that a fault interrupts. The owner then repeats each one, and takes it back."""

from __future__ import annotations

import os
import select
import struct
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from check_readings import FIELD, check_stream
from clock import HOUR
from lab import LIBC, SITE
from model import HOUR_MS, VISITOR
from rules import Rule, Violation
from steps_devices import new_reading
from steps_receivers import URL

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from subprocess import Popen

    from lab import Machine
    from model import Company, Device
    from program import Ended
    from story import Story

# No invoice has an amount near it.
AMOUNT = 11_000
IN_MOVED_TO = 0x80
EVENT = struct.Struct("iIII")


@dataclass
class Change:
    """A command, and the rest of its job."""

    command: tuple[str, ...]
    # Gets the result of the interrupted command, once the site works again.
    complete: Callable[[Ended], None]


def _repeat(story: Story, company: Company, command: tuple[str, ...]) -> None:
    def probe() -> Iterator[Violation]:
        ended = story.host(company).weft(*command)
        if ended.code != 0:
            yield Violation(Rule.RECOVERS, f"{ended.command} ends with {ended.code}: {ended.err}")

    story.check(probe)


def _addition(
    story: Story, company: Company, command: tuple[str, ...], removal: tuple[str, ...]
) -> Change:
    """The name is the third word of `removal`, and the first one is the kind in the journal."""

    def complete(first: Ended) -> None:
        host = story.host(company)
        # A repeat fails if the first attempt has taken effect. The removal then shows that.
        last = first if first.code == 0 else host.weft(*command)
        removed = host.weft(*removal)
        if removed.code != 0:
            text = f"{last.command} ends with {last.code}: {last.err}Its removal: {removed.err}"
            story.report(Violation(Rule.RECOVERS, text))
        if removal[0] in ("device", "token", "receiver"):
            company.folder.note_temporary(removal[0], removal[2])

    return Change(command, complete)


def _payment(story: Story, company: Company, name: str) -> Change:
    command = ("send", story.accounts[VISITOR], str(AMOUNT), "--once", name)

    def complete(_first: Ended) -> None:
        _repeat(story, company, command)
        story.world.ledger.transfer(company.name, VISITOR, AMOUNT)

    return Change(command, complete)


def _backup(story: Story, company: Company, name: str) -> Change:
    file = f"../{name}.backup"
    command = ("backup", "site", file, "--unencrypted")

    def complete(first: Ended) -> None:
        host = story.host(company)
        if first.code != 0:
            _repeat(story, company, command)
        key = company.folder.backup_key
        host.weft("restore", file, "--to", name, *([f"--backup-key={key}"] if key else [])).ok()
        host.run("rm", "-r", file, name).ok()

    return Change(command, complete)


def _import(story: Story, company: Company, device: Device, name: str) -> Change:
    reading = new_reading(story, device, "old", -18)
    time_s = story.lab.start_s - 5 * HOUR + story.number()
    lines = (f"time,{FIELD}", f"{time_s},{reading.value}")
    story.host(company).run("sh", "-c", f'printf "%s\\n" "$@" > {name}.csv', "sh", *lines).ok()
    command = ("import", f"{name}.csv", "--to", reading.stream)

    def complete(_first: Ended) -> None:
        _repeat(story, company, command)
        dated = replace(reading, earliest=time_s * 1000, latest=time_s * 1000)
        company.folder.add([dated])
        story.world.sent[dated.value] = dated
        check_stream(story, company, dated.stream, is_proved=False)

    return Change(command, complete)


def _erasure(story: Story, company: Company, device: Device) -> Change:
    """Erases the oldest imported reading, for which the site rewrites its stores."""
    stream = f"{device.name}/old"
    until = company.folder.of_stream(stream)[0].latest + 1000
    since = until - HOUR_MS
    span = ("--since", str(since // 1000), "--until", str(until // 1000))
    command = ("device", "erase", stream, *span, "--yes")

    def complete(_first: Ended) -> None:
        _repeat(story, company, command)
        company.folder.erase(stream, since, until)
        check_stream(story, company, stream, is_proved=False)

    return Change(command, complete)


def pick_change(story: Story, company: Company, device: Device) -> Callable[[], Change]:
    """Chooses a change, and returns the function that prepares it."""
    name = f"spare{story.number()}"
    streams = f"{device.name}/*"
    guest = ("--guest", name)
    additions = {
        "device": (("device", "new", name), ("device", "remove", name)),
        "token": (("token", "new", name, "--read", streams), ("token", "remove", name)),
        "receiver": (("receiver", "add", name, "--post", URL), ("receiver", "remove", name)),
        "rule": (
            ("alarm", "add", name, f"{device.name}/#", "--above=99"),
            ("alarm", "remove", name),
        ),
        # With commands, a link has two Grants, and so a file to replace after the first one.
        "link": (
            ("share", device.name, "--link", "--commands=*", *guest),
            ("share", device.name, *guest, "--end"),
        ),
    }
    others = {
        "payment": lambda: _payment(story, company, name),
        "backup": lambda: _backup(story, company, name),
        "import": lambda: _import(story, company, device, name),
    }
    if company.folder.of_stream(f"{device.name}/old"):
        others["erasure"] = lambda: _erasure(story, company, device)
    kind = story.pick("change", [*additions, *others])
    return others.get(kind, lambda: _addition(story, company, *additions[kind]))


@contextmanager
def replacements(host: Machine) -> Iterator[Callable[[Popen[str], int], None]]:
    """Gives a function that returns once the site has replaced some files, or a command has ended.

    A change is most fragile between two of its files, and a delay would rarely hit that moment.
    """
    events = LIBC.inotify_init1(os.O_CLOEXEC)
    if events < 0:
        message = "cannot watch the files of a site; raise fs.inotify.max_user_instances"
        raise OSError(message)
    for folder, _, _ in os.walk(host.folder / SITE):
        LIBC.inotify_add_watch(events, folder.encode(), IN_MOVED_TO)

    def wait(command: Popen[str], count: int) -> None:
        while count > 0 and command.poll() is None:
            if not select.select([events], [], [], 0.01)[0]:
                continue
            found = os.read(events, 4096)
            while found:
                found = found[EVENT.size + EVENT.unpack_from(found)[3] :]
                count -= 1

    try:
        yield wait
    finally:
        os.close(events)
