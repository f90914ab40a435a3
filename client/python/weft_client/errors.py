"""Errors, with one class per exit code of the command line."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from .results import Posted


class WeftError(Exception):
    """A call failed. The text states the cause and the next step."""

    code: str = "failed"
    """The code of the node's API or of the ledger's outcome; otherwise that of the class."""
    result: Literal["applied", "refused", "open"] | None = None
    """The state of the call's signed body; None if the call failed before a node got a body.

    An open body may have taken effect, or still can: an equal call that moves money continues it.
    A refused body never takes effect. An applied body did, and a later step failed.
    """
    body: str | None = None
    """The id of that body."""
    posted: Sequence[Posted] = ()
    """The readings of `post_many` that a node acknowledged before the error."""


class UsageError(WeftError):
    """An argument, a file or a setting is invalid."""

    code = "usage"


class UnreachableError(WeftError):
    """No node answered. A post or a payment may still take effect."""

    code = "unreachable"


class RefusedError(WeftError):
    """The node or the ledger refused. If `result` is `open`, the body can still take effect.

    With the code `repeated`, nothing was sent: the call equals an old one whose result never
    arrived. The text names that one, and `again=True` makes a new one.
    """

    code = "refused"


class NotFoundError(RefusedError):
    """The stream, the transaction or the offer does not exist, or is pruned."""

    code = "not_found"


class ProofError(WeftError):
    """A proof is invalid, or proves no statement of the issuer."""

    code = "invalid_proof"
