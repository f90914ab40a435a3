"""The daily backups of the farm: made up after each jump of the clock, and kept to a number."""

from __future__ import annotations

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any

from plant import PATIENCE
from program import StepError, poll

if TYPE_CHECKING:
    from collections.abc import Callable

    from program import Weft

KEEP = 2
# A pause of so many days is an alarm.
MISSED_DAYS = 1.25
# Looks like a file of the schedule, and is older than all of them.
FOREIGN = "farm-2000-01-01-020000.backup"


def receive(kind: str, handle: Callable[[Any], None]) -> str:
    """Starts a webhook for the reports of one kind. Returns the option that sends to it."""

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            data = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
            if data["kind"] == kind:
                handle(data)
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"--post=http://127.0.0.1:{server.server_port}/"


class DailyBackups:
    """The folder of the schedule, and a receiver of its alarms."""

    def __init__(self, owner: Weft, stream: str) -> None:
        self.owner = owner
        self.folder = owner.folder / "backups"
        self.events: list[str] = []
        hook = receive("backup", lambda data: self.events.append(data["event"]))
        owner.run("alarm", "add", "watched", stream, "--is=never", hook).ok()
        self.folder.mkdir()
        (self.folder / FOREIGN).write_text("not of the schedule")
        owner.run("backup", "key", "backup.key").ok()
        owner.run("backup", "schedule", "backups", f"--keep={KEEP}").ok()
        self.seen = set(self.files())

    def files(self) -> list[str]:
        """Returns the names of the schedule's files. The oldest is first."""
        return sorted(it.name for it in self.folder.glob("farm-*") if it.name != FOREIGN)

    def check(self, days: float) -> None:
        """After so many days without a backup, the newest ones are there, and no older one."""
        if days >= 1:
            poll("a new backup", lambda: set(self.files()) - self.seen, PATIENCE)

        def is_rotated() -> bool:
            self.seen |= set(self.files())
            return self.files() == sorted(self.seen)[-KEEP:]

        poll("the deletion of the oldest backup", is_rotated, PATIENCE)
        if days >= MISSED_DAYS:
            self.require_events("alarm", "recovery")
        if not (self.folder / FOREIGN).exists():
            raise StepError("the schedule has deleted a file that it has not written")

    def require_events(self, *events: str) -> None:
        """Waits for these reports about backups, and forgets them."""
        poll(f"the reports {events}", lambda: self.events == list(events), PATIENCE)
        self.events.clear()

    def remove_disk(self) -> None:
        """The folder of the schedule disappears."""
        self.folder.rename(self.folder.with_name("unplugged"))

    def check_failure(self) -> None:
        """The receiver and the doctor tell of the missing folder, until it has a new backup."""
        self.require_events("alarm")
        poll("the warning", lambda: b"backup has failed" in self.owner.run("doctor").out, PATIENCE)
        self.folder.with_name("unplugged").rename(self.folder)
        self.owner.run("backup", "schedule", "backups").ok()
        self.require_events("recovery")
        self.check(1)
        newest = f"backups/{self.files()[-1]}"
        self.owner.run("restore", newest, "--backup-key=backup.key", "--to=restored").ok()
