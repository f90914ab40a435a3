"""A link with faults between the UART of a sensor and a gateway."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import Enum, auto
from http.server import BaseHTTPRequestHandler, HTTPServer

from program import Answer, ask

# Requests for the time that fail, so that the sensor records readings without a clock.
OFFLINE_REQUESTS = 3
BAD_GATEWAY = Answer(502, {}, b"")


def now_ms() -> int:
    """Returns the ms since 1970."""
    return int(time.time() * 1000)


class Fault(Enum):
    """Fate of a message."""

    NONE = auto()
    LOST_ANSWER = auto()
    DAMAGED_SIGNATURE = auto()


class Relay:
    """Passes requests on. The first messages, from the registration on, get one fault each."""

    def __init__(self, gateway: str) -> None:
        self.faults = [
            *(Fault.DAMAGED_SIGNATURE, Fault.NONE),
            *(Fault.LOST_ANSWER, Fault.DAMAGED_SIGNATURE, Fault.NONE),
            *(Fault.DAMAGED_SIGNATURE, Fault.NONE),
        ]
        self.first_request_ms = 0
        self._gateway = gateway
        self._requests = 0

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> Answer:
        """Returns the response that the sensor gets."""
        self.first_request_ms = self.first_request_ms or now_ms()
        self._requests += 1
        if self._requests <= OFFLINE_REQUESTS:
            return BAD_GATEWAY
        fault = self.faults.pop(0) if body and self.faults else Fault.NONE
        if fault is Fault.DAMAGED_SIGNATURE:
            body = body[:-500] + bytes([body[-500] ^ 1]) + body[-499:]
        answer = ask(self._gateway, method, path, headers, body)
        return BAD_GATEWAY if fault is Fault.LOST_ANSWER else answer

    @contextmanager
    def listen(self, port: int) -> Iterator[None]:
        """Serves the sensor until the block ends, and then closes its connection."""
        relay, has_ended = self, threading.Event()

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle(self) -> None:
                # The end of an emulator resets its connection.
                with suppress(ConnectionError):
                    super().handle()

            def do_GET(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                answer = relay.forward(self.command, self.path, dict(self.headers), body)
                self.send_response_only(answer.status)
                for name in answer.headers.keys() & {"date", "content-range", "weft-cursor"}:
                    self.send_header(name, answer.headers[name])
                self.send_header("Content-Length", str(len(answer.body)))
                self.end_headers()
                self.wfile.write(answer.body)
                self.close_connection = has_ended.is_set()

            def do_POST(self) -> None:
                self.do_GET()

            def do_DELETE(self) -> None:
                self.do_GET()

        with HTTPServer(("127.0.0.1", port), Handler) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield
            finally:
                has_ended.set()
                server.shutdown()
