"""The common check of all connectors: no message is missing after crashes."""

from __future__ import annotations

import json
import ssl
import subprocess
from collections.abc import Callable
from typing import Any

from support import NetworkTest, row_id, until_above

CLIENT_CERTIFICATE: dict[str, Any] = {
    "WEFT_TARGET_CERT": "client.pem",
    "WEFT_TARGET_KEY": "client.key",
}


class ForwardTest(NetworkTest):
    """A node with the samples."""

    @classmethod
    def setUpClass(cls) -> None:
        """Post the samples."""
        super().setUpClass()
        cls.post_samples()

    def certificates(self) -> ssl.SSLContext:
        """Write tls.pem and client.pem with keys. Return a server's context that needs both."""
        for name in ["tls", "client"]:
            command = (
                "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
                f"-subj /CN={name} -addext subjectAltName=DNS:localhost,IP:127.0.0.1 "
                f"-addext basicConstraints=CA:FALSE -keyout {name}.key -out {name}.pem"
            )
            subprocess.run(command.split(), cwd=self.folder, check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.folder / "tls.pem", self.folder / "tls.key")
        context.load_verify_locations(self.folder / "client.pem")
        context.verify_mode = ssl.CERT_REQUIRED
        return context

    def forward_with_kills(
        self, target: str, count: Callable[[], int], outage: Callable[[], None], **env: Any
    ) -> None:
        """Kill the connector whenever `count` grows, survive an `outage`, and send the rest."""
        command = ["forward", "--cursor", self.id(), *target.split()]
        for _ in range(3):
            before, connector = count(), self.spawn("weft", *command, **env)
            until_above("a message", count, before)
            self.kill(connector)
            self.post("hall/room", [json.dumps({"n": number}) for number in range(20)])
        self.weft("", *command, "--once", **env)
        before, connector = count(), self.spawn("weft", *command, **env)
        self.post("hall/room", ["1"])
        until_above("a message", count, before)
        outage()
        before = count()
        self.post("hall/room", ["2"])
        until_above("a message after the outage", count, before)
        self.kill(connector)
        self.weft("", *command, "--once", **env)

    def check_messages(self, received: list[dict[str, Any]]) -> None:
        """Each row has arrived, in ledger order per stream, and repeats are equal."""
        first: dict[str, dict[str, Any]] = {}
        for message in received:
            self.assertEqual(first.setdefault(message["id"], message), message)
        rows = {row_id(row): row for row in self.all_rows()}
        self.assertEqual(first.keys(), rows.keys())
        last: dict[str, list[int]] = {}
        for key, message in first.items():
            row, position = rows[key], [int(part) for part in key.split(".")]
            self.assertLess(last.get(row["stream"], []), position)
            last[row["stream"]] = position
            self.assertEqual(message["value"], float(row["value"]) if row["value"] else None)
            for column in ["time", "stream", "issuer", "name", "unit", "text", "data"]:
                self.assertEqual(message[column] or "", row[column], column)
        print(f"{len(rows)} messages, {len(received) - len(rows)} repeats", end=" ", flush=True)
