"""Functions that need no node."""

from __future__ import annotations

from . import _items
from ._calls import request, run
from ._values import FilePath, expand_home
from .results import Proven


def verify(proof: bytes | FilePath, trust: bytes | FilePath) -> Proven:
    """Verifies a proof or its file, and raises `ProofError` if it is invalid.

    `trust` is the path of a genesis or committee file, or the bytes of `Client.genesis`.
    """
    [statements] = run(request({}, "verify", proof=_input(proof), trust=_input(trust)))
    return _items.proven(statements)


def create_key(path: FilePath) -> str:
    """Creates a key file as `weft key new` does, and returns the key's id. Replaces no file."""
    [key] = run(request({}, "create_key", path=expand_home(path)))
    return str(key)


def _input(given: bytes | FilePath) -> dict[str, object]:
    if isinstance(given, (bytes, bytearray, memoryview)):
        return {"bytes": given.hex()}
    return {"file": expand_home(given)}
