"""Writes the answers of two implementations to one request, under certificates that have expired.

Needs openssl, faketime, and certomancer from PyPI:

    PYTHONPATH=testing/year faketime 2020-06-01 python3 data/stamp/samples/make.py
"""

from __future__ import annotations

import hashlib
import tempfile
from datetime import UTC, datetime, timedelta
from importlib import import_module
from pathlib import Path

from authority import ECDSA, RSA, Authority

# The bytes of `Request::new(b"sample", [1; 8])`.
REQUEST = (
    bytes.fromhex("3043020101 3031300d0609 608648016503040201 0500 0420")
    + hashlib.sha256(b"sample").digest()
    + bytes.fromhex("0208 0101010101010101 0101ff")
)
HERE = Path(__file__).parent


def certomancer(authority: Authority, signer: str, days_later: int = 0) -> bytes:
    """Returns the answer of certomancer, which signs with any certificate and at any time."""
    files = import_module("certomancer.crypto_utils")
    folder = authority.folder
    stamper = import_module("certomancer.services").TimeStamper(
        tsa_cert=files.load_cert_from_pemder(folder / f"{signer}.pem"),
        tsa_key=files.load_private_key((folder / f"{signer}.key").read_bytes(), None)[0],
        certs_to_embed=[files.load_cert_from_pemder(folder / "intermediate.pem")],
        fixed_dt=datetime.now(UTC) + timedelta(days=days_later),
    )
    request = import_module("asn1crypto.tsp").TimeStampReq.load(REQUEST)
    return bytes(stamper.request_tsa_response(request).dump())


def main() -> None:
    """Replaces the samples."""
    with tempfile.TemporaryDirectory() as folder:
        for name, key in (("rsa", RSA), ("ecdsa", ECDSA)):
            authority = Authority(Path(folder) / name, key, 30, {})
            (HERE / f"root-{name}.pem").write_bytes(authority.root.read_bytes())
            (HERE / f"openssl-{name}.tsr").write_bytes(authority.answer(REQUEST))
            (HERE / f"certomancer-{name}.tsr").write_bytes(certomancer(authority, "signer"))
        (HERE / "after-expiry.tsr").write_bytes(certomancer(authority, "signer", days_later=31))
        authority.issue("server", "server", ECDSA, 30, issuer="intermediate")
        (HERE / "of-a-server.tsr").write_bytes(certomancer(authority, "server"))
        authority.issue("lone", "signer", ECDSA, 30)
        (HERE / "lone.pem").write_bytes((authority.folder / "lone.pem").read_bytes())
        (HERE / "lone.tsr").write_bytes(certomancer(authority, "lone"))


main()
