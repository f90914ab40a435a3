"""NKeys and JWTs of NATS, signed by OpenSSL."""

from __future__ import annotations

import base64
import binascii
import json
import os
import subprocess
from pathlib import Path
from typing import Any

# PKCS #8 of an Ed25519 key, up to its seed (RFC 8410).
KEY_HEADER = bytes.fromhex("302e020100300506032b657004220420")
SEED = ord("S") - ord("A")


def _base32(data: bytes) -> str:
    checksum = binascii.crc_hqx(data, 0).to_bytes(2, "little")
    return base64.b32encode(data + checksum).decode().rstrip("=")


def _base64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class NKey:
    """Key of an operator, an account or a user."""

    def __init__(self, folder: Path, kind: str) -> None:
        """Create a random key, with a file in `folder`."""
        secret, letter = os.urandom(32), ord(kind[0]) - ord("a")
        self.kind, self.file = kind, folder / secret.hex()
        self.file.write_bytes(KEY_HEADER + secret)
        public = self._openssl("pkey -inform DER -pubout -outform DER -in")[-32:]
        self.public = _base32(bytes([letter << 3]) + public)
        self.seed = _base32((SEED << 11 | letter << 6).to_bytes(2, "big") + secret)

    def issue(self, subject: NKey, **claims: Any) -> str:
        """Return a JWT for `subject`."""
        header = {"typ": "JWT", "alg": "ed25519-nkey"}
        claims |= {"type": subject.kind, "version": 2}
        body = {"iss": self.public, "sub": subject.public, "iat": 1, "nats": claims}
        signed = ".".join(_base64(json.dumps(part).encode()) for part in [header, body])
        self.file.with_name("signed").write_text(signed)
        signature = self._openssl("pkeyutl -sign -rawin -in signed -keyform DER -inkey")
        return f"{signed}.{_base64(signature)}"

    def credentials(self, jwt: str) -> str:
        """Return the text of a credentials file."""
        parts = {"NATS USER JWT": jwt, "USER NKEY SEED": self.seed}.items()
        return "\n\n".join(f"-----BEGIN {n}-----\n{text}\n------END {n}------" for n, text in parts)

    def _openssl(self, words: str) -> bytes:
        command = ["openssl", *words.split(), self.file.name]
        return subprocess.check_output(command, cwd=self.file.parent)
