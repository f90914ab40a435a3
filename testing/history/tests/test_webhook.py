"""`weft forward` to a webhook. Needs no other program."""

from __future__ import annotations

import base64
import hmac
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from forwarding import ForwardTest

SECRET = b"0123456789abcdef01234567"
SIGNED: dict[str, Any] = {"WEFT_WEBHOOK_SECRET": "whsec_" + base64.b64encode(SECRET).decode()}


class Webhook(ForwardTest):
    """A receiver that verifies signatures."""

    def setUp(self) -> None:
        """Start the receiver. It answers with the statuses of `failures` first."""
        received: list[dict[str, Any]] = []
        failures: list[int] = []

        class Receiver(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                body, headers = self.rfile.read(int(self.headers["content-length"])), self.headers
                signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
                tag = "v1," + base64.b64encode(hmac.digest(SECRET, signed, "sha256")).decode()
                status = failures.pop(0) if failures else 204
                if headers["webhook-signature"] != tag:
                    status = 401
                elif status == 204:
                    received.append(json.loads(body)["data"])
                self.send_response(status)
                self.send_header("content-length", "0")
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                pass

        server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
        # A killed connector resets its connections.
        server.handle_error = lambda *_: None  # type: ignore[assignment]
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.received, self.failures = received, failures
        self.url = f"http://127.0.0.1:{server.server_port}/secret-path"

    def test_all_messages_arrive(self) -> None:
        """Also after kills and temporary errors."""

        def outage() -> None:
            self.failures.extend([503, 429, 408])

        self.forward_with_kills(self.url, lambda: len(self.received), outage, **SIGNED)
        self.check_messages(self.received)

    def test_a_refusal_names_the_message_that_can_be_skipped(self) -> None:
        """A redirect is a refusal too. The cursor belongs to one target."""
        command = f"forward {self.url} --once --streams odd*"
        self.failures.append(307)
        errors = self.weft(command, code=4, **SIGNED)
        self.assertNotIn("secret-path", errors)
        self.weft(f"{command} --skip {errors.split('--skip')[1]}", **SIGNED)
        self.assertEqual([message["value"] for message in self.received], [-3, None])
        self.assertIn("--cursor", self.weft("forward http://127.0.0.1:1/ --once", code=2))
        self.weft(f"forward {self.url} --once --from-now --cursor new", **SIGNED)
        self.assertEqual(len(self.received), 2)
