"""A time-stamp authority on loopback: `openssl ts` behind HTTP, with a root of its own.

As a program, it serves until it is ended: python3 authority.py FOLDER PORT
"""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

RSA = ("-newkey", "rsa:3072")
ECDSA = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384")

CONFIG = """
[req]
distinguished_name = name
[name]
[issuer]
basicConstraints = critical, CA:TRUE
keyUsage = critical, keyCertSign
[signer]
keyUsage = critical, digitalSignature
extendedKeyUsage = critical, timeStamping
[server]
extendedKeyUsage = serverAuth
[tsa]
default_tsa = service
[service]
serial = serial
signer_cert = signer.pem
signer_key = signer.key
certs = intermediate.pem
signer_digest = {digest}
ess_cert_id_alg = {certificate_digest}
default_policy = 1.2.3.4.1
digests = sha256
accuracy = secs:1
tsa_name = yes
"""


class Authority:
    """The files of an authority. `variables` can give its programs another clock."""

    def __init__(
        self, folder: Path, key: tuple[str, ...], days: int, variables: dict[str, str]
    ) -> None:
        self.folder = folder
        self.variables = variables
        self.root = folder / "root.pem"
        # Replaces each answer. `None` stands for a failure of the server.
        self.change: Callable[[bytes], bytes | None] = lambda answer: answer
        if self.root.exists():
            return
        folder.mkdir(exist_ok=True)
        digests = ("sha256", "sha1") if key == RSA else ("sha384", "sha256")
        config = CONFIG.format(digest=digests[0], certificate_digest=digests[1])
        (folder / "openssl.cnf").write_text(config)
        self.issue("root", "issuer", ECDSA, days)
        self.issue("intermediate", "issuer", ECDSA, days, issuer="root")
        self.issue("signer", "signer", key, days, issuer="intermediate")

    def issue(
        self, name: str, profile: str, key: tuple[str, ...], days: int, issuer: str = ""
    ) -> None:
        """Writes NAME.pem and NAME.key."""
        signing = ("-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key") if issuer else ()
        self.openssl(
            *("req", "-x509", "-config", "openssl.cnf", "-extensions", profile, "-noenc", *key),
            *("-subj", f"/O=Test/CN={self.folder.name} {name}", "-days", str(days), *signing),
            *("-keyout", f"{name}.key", "-out", f"{name}.pem"),
        )

    def openssl(self, *args: str) -> bytes:
        """Runs openssl in the folder, and returns its output."""
        environment = os.environ | self.variables
        return subprocess.run(
            ["openssl", *args], cwd=self.folder, env=environment, capture_output=True, check=True
        ).stdout

    def answer(self, request: bytes) -> bytes:
        """Returns the answer of `openssl ts`."""
        (self.folder / "request").write_bytes(request)
        return self.openssl("ts", "-reply", "-config", "openssl.cnf", "-queryfile", "request")

    def serve(self, port: int = 0) -> str:
        """Answers in the background, and returns the URL."""
        authority = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                request = self.rfile.read(int(self.headers["Content-Length"]))
                is_query = self.headers["Content-Type"] == "application/timestamp-query"
                answer = authority.change(authority.answer(request)) if is_query else None
                self.send_response(503 if answer is None else 200)
                self.send_header("Content-Type", "application/timestamp-reply")
                self.end_headers()
                self.wfile.write(answer or b"")

            def log_message(self, *_: object) -> None:
                pass

        server = HTTPServer(("127.0.0.1", port), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return f"http://127.0.0.1:{server.server_port}/tsr"


if __name__ == "__main__":
    print(Authority(Path(sys.argv[1]), ECDSA, 3650, {}).serve(int(sys.argv[2])), flush=True)
    threading.Event().wait()
