"""Errors, with one class per exit code of the command line."""

from __future__ import annotations

from collections.abc import Sequence

from .results import Posted


class WeftError(Exception):
    """A call failed. The text states the cause and the next step."""

    code: str = "failed"
    """The code of the node's API or of the ledger's outcome; otherwise that of the class."""
    posted: Sequence[Posted] = ()
    """The readings of `post_many` that a node acknowledged before the error."""


class UsageError(WeftError):
    """An argument, a file or a setting is invalid."""

    code = "usage"


class UnreachableError(WeftError):
    """No node answered. A post or a payment may still take effect."""

    code = "unreachable"


class RefusedError(WeftError):
    """The node or the ledger refused. With the code `late`, a payment may still take effect."""

    code = "refused"


class NotFoundError(RefusedError):
    """The stream, the transaction or the offer does not exist, or is pruned."""

    code = "not_found"


class ProofError(WeftError):
    """A proof is invalid, or proves no statement of the issuer."""

    code = "invalid_proof"
