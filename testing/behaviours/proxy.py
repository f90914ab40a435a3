"""Failing proxy: relays HTTP requests to a node, and disturbs one of them."""

from __future__ import annotations

import http.client
import re
import threading
import time
from collections import Counter
from contextlib import closing, suppress
from dataclasses import dataclass
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit

from program import PATIENCE

if TYPE_CHECKING:
    from collections.abc import Callable

# The time limit of a disturbed call, and a delay that exceeds it, in seconds.
TIMEOUT = 2
DELAY = TIMEOUT + 0.5

KINDS = ("cut", "delay", "404", "503", "garbage")


class Step(NamedTuple):
    """A request of a call: its method and path without ids, and its number among such requests."""

    route: str
    number: int


@dataclass(frozen=True)
class Fault:
    """A disturbance of one request, before or after the node has got the request."""

    step: Step
    kind: str
    is_after: bool

    def __str__(self) -> str:
        moment = "after" if self.is_after else "before"
        return f"{self.kind} {moment} {self.step.route} #{self.step.number}"


def faults_of(step: Step) -> list[Fault]:
    """All faults of a request. A GET changes nothing, so its two moments are the same case."""
    moments = (False,) if step.route.startswith("GET") else (False, True)
    return [Fault(step, kind, is_after) for kind in KINDS for is_after in moments]


class Proxy(ThreadingHTTPServer):
    """A proxy on a free port. It runs during a `with` block."""

    def __init__(self, node: str) -> None:
        super().__init__(("127.0.0.1", 0), Relay)
        self.node = urlsplit(node).netloc
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.before_post: Callable[[], object] | None = None
        # Time by which the clock of the node seems to be ahead, in seconds.
        self.clock_lead = 0
        self.arm(None)
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def arm(self, fault: Fault | None) -> None:
        """Forgets the earlier requests, and sets the fault of the next call."""
        with self.lock:
            self.fault = fault
            self.steps: list[Step] = []
            self.counts: Counter[str] = Counter()
            # Set when the node has got all that it will get of the disturbed request.
            self.delivered = threading.Event()

    def note(self, method: str, path: str) -> Fault | None:
        """Records a request, and returns its fault."""
        route = method + " " + re.sub(r"/(\w{32,}|\d+)(?=/|$)", "/*", urlsplit(path).path)
        with self.lock:
            self.counts[route] += 1
            step = Step(route, self.counts[route])
            self.steps.append(step)
            return self.fault if self.fault and self.fault.step == step else None

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Relay(BaseHTTPRequestHandler):
    """One request, on a connection of its own."""

    server: Proxy

    def relay(self) -> None:
        """Answers the request."""
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        delivered = self.server.delivered
        fault = self.server.note(self.command, self.path)
        if self.command == "POST" and (action := self.server.before_post):
            self.server.before_post = None
            action()
        node = http.client.HTTPConnection(self.server.node, timeout=PATIENCE)
        # A client may have left, and the node ends before the last requests.
        with closing(node), suppress(OSError, http.client.HTTPException):
            try:
                if fault and not fault.is_after and not self.disturb(fault):
                    return
                node.request(self.command, self.path, body or None, dict(self.headers))
                answer = node.getresponse()
            finally:
                if fault:
                    delivered.set()
            if not (fault and fault.is_after) or self.disturb(fault):
                self.copy(answer)

    do_GET = do_POST = relay  # noqa: N815

    def disturb(self, fault: Fault) -> bool:
        """Applies a fault, and returns whether the exchange continues."""
        if fault.kind == "delay":
            time.sleep(DELAY)
            return True
        if fault.kind != "cut":
            self.send_response(200 if fault.kind == "garbage" else int(fault.kind))
            self.end_headers()
            self.wfile.write(b"<html>a page of the proxy</html>")
        return False

    def copy(self, answer: http.client.HTTPResponse) -> None:
        """Passes an answer on as it arrives, because an event stream has no end."""
        self.send_response_only(answer.status)
        for name, value in answer.getheaders():
            if name.lower() not in ("connection", "date", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("date", formatdate(time.time() + self.server.clock_lead, usegmt=True))
        self.send_header("connection", "close")
        self.end_headers()
        while part := answer.read1():
            self.wfile.write(part)

    def log_message(self, *_: Any) -> None:
        """Prints nothing."""
