"""The receivers of a sample's sites, on their fixed loopback ports."""

from __future__ import annotations

import json
import select
import socket
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import TYPE_CHECKING, Any

from site_users import MAIL_PORT, PHONE_PORT, require

if TYPE_CHECKING:
    from collections.abc import Iterator


@contextmanager
def webhooks() -> Iterator[list[Any]]:
    """Accepts reports, and lists each one once, with the `path` of its receiver."""
    reports: list[Any] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            report = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
            report["path"] = self.path
            # A site repeats a report whose answer was late.
            if not any((it["id"], it["path"]) == (report["id"], self.path) for it in reports):
                reports.append(report)
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", PHONE_PORT), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield reports
        finally:
            server.shutdown()


@contextmanager
def undisturbed_auditor() -> Iterator[None]:
    """Fails if a site has called the mail server of `auditor`, whom only a schedule uses."""
    with socket.create_server(("127.0.0.1", MAIL_PORT)) as server:
        yield
        calls, _, _ = select.select([server], [], [], 0)
        require("calls to the auditor", len(calls), 0)


def without_disk(reports: list[Any]) -> list[Any]:
    """Leaves out the reports about the disk, which depend on the machine of the check."""
    return [it for it in reports if it.get("subject") != "disk"]
