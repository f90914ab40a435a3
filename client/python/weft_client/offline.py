"""Functions that need no node."""

from __future__ import annotations

from . import _items
from ._calls import request, run
from ._values import FilePath, When, expand_home, time_text
from .results import Proven, ProvenRange


def verify(proof: bytes | FilePath, trust: bytes | FilePath) -> Proven:
    """Verifies a proof or its file, and raises `ProofError` if it is invalid.

    `trust` is the path of a genesis or committee file, or the bytes of `Client.genesis`.
    """
    [statements] = run(request({}, "verify", proof=_input(proof), trust=_input(trust)))
    return _items.proven(statements)


def verify_range(
    proof: bytes | FilePath,
    trust: bytes | FilePath,
    *,
    issuer: str | None = None,
    stream: str | None = None,
    since: When | None = None,
    until: When | None = None,
    sensor_signature: str | None = None,
) -> ProvenRange:
    """Verifies a range proof or its file, and raises `ProofError` if it is invalid.

    `trust` is that of `verify`. A proof of a shorter span, or of the same stream name of another
    account, is valid too. So pass the `issuer`, the `stream` and the span that it must cover.
    `sensor_signature` requires that a sensor has signed each reading: `"any"`, or its address.
    """
    claim = {"proof": _input(proof), "trust": _input(trust)}
    span = {"since": time_text(since), "until": time_text(until)}
    check = {"issuer": issuer, "stream": stream, "sensor_signature": sensor_signature, **span}
    items = run(request({}, "verify_range", claim=claim, check=check))
    return _items.proven_range(next(items), items)


def create_key(path: FilePath) -> str:
    """Creates a key file as `weft key new` does, and returns the key's id. Replaces no file."""
    [key] = run(request({}, "create_key", path=expand_home(path)))
    return str(key)


def _input(given: bytes | FilePath) -> dict[str, object]:
    if isinstance(given, (bytes, bytearray, memoryview)):
        return {"bytes": given.hex()}
    return {"file": expand_home(given)}
