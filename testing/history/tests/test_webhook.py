"""`weft forward` to a webhook. Needs no other program."""

from __future__ import annotations

import base64
import hmac
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from forwarding import CLIENT_CERTIFICATE, ForwardTest

SECRET = b"0123456789abcdef01234567"
SIGNED: dict[str, Any] = {"WEFT_WEBHOOK_SECRET": "whsec_" + base64.b64encode(SECRET).decode()}


class WebhookTest(ForwardTest):
    """A receiver that verifies signatures."""

    def listen(self, *, is_tls: bool = False) -> None:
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
                if headers["webhook-signature"] != tag or "weft/" not in headers["user-agent"]:
                    status = 400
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
        if is_tls:
            server.socket = self.certificates().wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.received, self.failures = received, failures
        scheme = "https" if is_tls else "http"
        self.url = f"{scheme}://127.0.0.1:{server.server_port}/secret-path"


class Webhook(WebhookTest):
    """Delivery of the samples."""

    def test_all_messages_arrive(self) -> None:
        """Also after kills and the errors of a deployment."""
        self.listen()

        def outage() -> None:
            self.failures.extend([503, 404, 307])

        self.forward_with_kills(self.url, lambda: len(self.received), outage, **SIGNED)
        self.check_messages(self.received)

    def test_a_refusal_names_the_message_that_can_be_skipped(self) -> None:
        """HTTP 410 concerns no single message. The cursor belongs to one target."""
        self.listen()
        command = f"forward {self.url} --once --streams odd*"
        self.failures.extend([410, 422])
        self.assertNotIn("--skip", self.weft(command, code=4, **SIGNED))
        errors = self.weft(command, code=4, **SIGNED)
        self.assertNotIn("secret-path", errors)
        self.weft(f"{command} --skip {errors.split('--skip')[1]}", **SIGNED)
        self.assertEqual([message["value"] for message in self.received], [-3, None])
        self.assertIn("--cursor", self.weft("forward http://127.0.0.1:1/ --once", code=2))
        self.weft(f"forward {self.url} --once --from-now --cursor new", **SIGNED)
        self.assertEqual(len(self.received), 2)

    def test_a_cursor_belongs_to_one_path_and_one_selection(self) -> None:
        """The file of an earlier program takes the job of its first use."""
        self.listen()
        file, job = self.folder / "job", "--streams odd* --streams none"

        def forward(url: str, flags: str, code: int = 0) -> str:
            return self.weft(f"forward {url} --once --cursor job {flags}", code=code, **SIGNED)

        forward(self.url, job)
        forward(f"{self.url}/", "--streams none --streams odd*")
        stored = json.loads(file.read_text())
        self.assertNotIn("secret-path", file.read_text())
        others = [(f"{self.url}-2", job), (f"{self.url}?a", job), (self.url, f"{job} --tag a=b")]
        for url, flags in [*others, (self.url, ""), (self.url, f"{job} --field t")]:
            self.assertIn("--adopt-cursor", forward(url, flags, code=2))
        forward(self.url, "--adopt-cursor")
        forward(self.url, job, code=2)
        del stored["receiver"], stored["selection"], stored["commit"]
        file.write_text(json.dumps(stored))
        forward(*others[0])
        forward(self.url, job, code=2)
        self.assertEqual(len(self.received), 3)

    def test_a_client_certificate(self) -> None:
        """The key is in a file of its own, or in that of the certificate."""
        self.listen(is_tls=True)
        command = f"forward {self.url} --once --streams odd* --ca tls.pem --cursor"
        parts = [(self.folder / name).read_text() for name in ["client.key", "client.pem"]]
        (self.folder / "both.pem").write_text("".join(parts), newline="\r\n")
        self.weft(f"{command} two", **SIGNED, **CLIENT_CERTIFICATE)
        self.weft(f"{command} one", **SIGNED, WEFT_TARGET_CERT="both.pem")
        self.assertEqual(len(self.received), 6)
        for key in ["", "tls.key", "missing"]:
            env = CLIENT_CERTIFICATE | {"WEFT_TARGET_KEY": key}
            self.assertIn("WEFT_TARGET_KEY", self.weft(f"{command} none", code=2, **env))

    def test_a_cursor_keeps_its_decoding_rules(self) -> None:
        """A cursor file without rules has version 1, where an array is one text."""
        self.listen()
        command = f"forward {self.url} --once --from-now --cursor"
        self.weft(f"{command} current", **SIGNED)
        cursor = json.loads((self.folder / "current").read_text())
        del cursor["rules"], cursor["partitioner"]
        (self.folder / "released").write_text(json.dumps(cursor))
        self.post("hall/room", ['{"power": [1, 2]}'])
        for file, names in [("released", ["power"]), ("current", ["power", "power.0", "power.1"])]:
            self.received.clear()
            self.weft(f"{command} {file}", **SIGNED)
            self.assertEqual([message["name"] for message in self.received], names)


class Series(WebhookTest):
    """A node of its own, because the tests of delivery expect no further stream."""

    def test_a_value_has_its_tags_and_series_can_be_selected(self) -> None:
        """Tags above their limit are null, and still select."""
        self.listen()
        lines = [
            "air,room=kitchen t=21,h=40",
            "air,room=freezer t=-18,h=70",
            f"air,room=freezer,note={'x' * 1024} t=-19",
            '{"device_id":"roof","l":[{"name":"rain","value":3}]}',
        ]
        self.post("shop/air", lines, "--content-type text")

        def forward(cursor: str, flags: str) -> list[tuple[Any, ...]]:
            self.received.clear()
            command = f"forward {self.url} --once --streams shop/air --cursor {cursor} {flags}"
            self.weft(command, **SIGNED)
            return [(it["name"], it["field"], it["value"], it["tags"]) for it in self.received]

        kitchen, freezer = {"room": "kitchen"}, {"room": "freezer"}
        others = [("air", None, None, kitchen), ("room", None, None, kitchen)]
        fields = [("t", "t", 21, kitchen), ("h", "h", 40, kitchen)]
        self.assertEqual(forward("tag", "--tag room=kitchen"), [*others, *fields])
        expected = [("t", "t", -18, freezer), ("t", "t", -19, None)]
        self.assertEqual(forward("both", "--tag room=freezer --field t"), expected)
        record = ("l.0.value", "l.rain.value", 3, {"device_id": "roof"})
        self.assertEqual(forward("record", "--field rain"), [record])
        self.assertIn("NAME=VALUE", self.weft(f"forward {self.url} --tag room", code=2))

    def test_a_name_selects_the_sensor_that_a_read_selects(self) -> None:
        """An ambiguous name stops the cursor before its readings, and a pattern omits it."""
        self.listen()
        self.weft("post freezer --data 55 --key net/demo1.key")
        self.weft("post freezer --data=-18")
        for number in (1, 2):
            self.weft(f"post open --data {number} --key net/demo{number}.key")
        ambiguous = f"forward {self.url} --once --streams open --cursor open"
        self.assertIn("--all-issuers", self.weft(ambiguous, code=2, **SIGNED))
        for stream, flags, values in [
            ("freezer", "--cursor own", [-18]),
            ("freezer", "--cursor all --all-issuers", [55, -18]),
            ("open", "--cursor open --all-issuers", [1, 2]),
            ("ope* --streams freezer", "--cursor pattern", [-18]),
        ]:
            self.received.clear()
            self.weft(f"forward {self.url} --once --streams {stream} {flags}", **SIGNED)
            self.assertCountEqual([message["value"] for message in self.received], values)

    def test_a_restart_keeps_the_sensor_of_a_stream(self) -> None:
        """A stranger's post under the same name does not end the stream of the first issuer."""
        self.listen()
        command = f"forward {self.url} --once --streams kept/* --cursor kept"
        self.weft("post kept/room --data 1 --key net/demo1.key")
        self.weft(command, **SIGNED)
        for value in (2, 3):
            self.weft("post kept/room --data 55 --key net/demo2.key")
            self.weft(f"post kept/room --data {value} --key net/demo1.key")
            self.assertIn("means another sensor", self.notes(command, **SIGNED))
        self.assertEqual([message["value"] for message in self.received], [1, 2, 3])

    def test_a_cursor_of_all_issuers_stops_until_the_user_decides(self) -> None:
        """A file of 0.4.0 has no `selects_sensors`. A run without omissions decides nothing."""
        self.listen()
        command = f"forward {self.url} --once --from-now --streams fleet/* --cursor"
        self.weft(f"{command} fleet", **SIGNED)
        cursor = json.loads((self.folder / "fleet").read_text())
        del cursor["selects_sensors"]
        for file in ("collector", "single"):
            (self.folder / file).write_text(json.dumps(cursor))
        self.weft(f"{command} collector", **SIGNED)
        for number in (1, 2):
            self.weft(f"post fleet/fuel --data {number} --key net/demo{number}.key")
        for _ in range(2):
            errors = self.weft(f"{command} collector", code=2, **SIGNED)
            self.assertIn("--all-issuers", errors)
            self.assertIn("fleet/fuel", errors)
        self.weft(f"{command} collector --all-issuers", **SIGNED)
        self.weft(f"{command} single --adopt-cursor", **SIGNED)
        self.weft("post fleet/fuel --data 3 --key net/demo1.key")
        self.weft(f"{command} single", **SIGNED)
        self.assertCountEqual([message["value"] for message in self.received], [1, 2])

    def test_each_omitted_stream_gets_a_note(self) -> None:
        """No limit on the number of notes hides an ambiguous stream."""
        self.listen()
        streams = [f"shared/{number}" for number in range(17)]
        for stream in streams:
            for number in (1, 2):
                self.weft(f"post {stream} --data {number} --key net/demo{number}.key")
        command = f"forward {self.url} --once --streams shared/* --cursor notes"
        notes = self.notes(command, **SIGNED)
        for stream in streams:
            self.assertEqual(notes.count(f'several accounts post to "{stream}"'), 1, notes)
