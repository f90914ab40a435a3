"""Follows the delivery receipts of a device, and posts refused readings again.

Invariant: a reading is signed again only after a receipt has shown that its body cannot take
effect. A gateway that has refused only one try gets the same bytes again.
"""

from __future__ import annotations

import http.client
import logging
import time
from dataclasses import dataclass, field
from typing import Any, Callable

from .errors import RefusedError, UnreachableError, WeftError

_LOG = logging.getLogger("weft_client")

OPEN_MAX = 1024
"""Bodies whose receipts are followed. Beyond, the oldest is left to the gateway."""
_TRIES_MAX = 3
_POLL_SECONDS = 0.05
_IDLE_SECONDS = 1.0
_USED = ("seq_used", "pruned")
# A registration opens a missing account, and gives a node the key again.
_UNREGISTERED = ("refused", "no_account", "unknown_key", "bad_anchor", "expired")

Receipt = dict[str, Any]
"""The JSON of a delivery receipt, with the `number` of a message that the gateway has stored."""


@dataclass(frozen=True)
class Link:
    """The functions of a device that a delivery needs."""

    upload: Callable[[bytes], Receipt]
    """Posts a body. The result is a refusal, a number, or empty."""
    fetch: Callable[[str], Receipt | None]
    """Returns the receipt of a message; None if the gateway does not know the number."""
    register: Callable[[], None]
    """Posts the registration, if the key has one."""
    skip_to: Callable[[int | None], None]
    """Continues at this sequence, or without one above all that are probably used."""


@dataclass
class Delivery:
    """A sealed body without a final receipt."""

    body: bytes
    identifier: bytes
    reseal: Callable[[], tuple[bytes, bytes]] | None = None
    """Signs the reading again. A body of the caller has no such function."""
    answer: Receipt = field(default_factory=dict)
    """The answer to the last upload; empty while the body must be uploaded."""
    is_registration: bool = False
    """A registration is not followed: the next receipt shows whether the account exists."""
    is_confirmed: bool = False
    """Whether the device had shown that its sequences are its own when it sealed the body."""
    is_forgotten: bool = False
    """Whether a gateway has accepted the body, and lost its receipt."""
    tries: int = 1
    error: WeftError | None = None


class Receipts:
    """The open deliveries of a device, the oldest first."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._open: dict[bytes, Delivery] = {}
        """The deliveries by the id of their first body."""
        self._error: WeftError | None = None
        self._is_confirmed = False
        self._next_check = 0.0

    def send(self, delivery: Delivery) -> None:
        """Uploads a body and follows it. Raises a refusal of the gateway that has no repair."""
        key, delivery.is_confirmed = delivery.identifier, self._is_confirmed
        delivery.answer = self._link.upload(delivery.body)
        while _outcome(delivery.answer):
            if self._finish(delivery, delivery.answer):
                self.raise_error(delivery)
                return
        if delivery.answer and not delivery.is_registration:
            self._open.setdefault(key, delivery)
        if len(self._open) > OPEN_MAX:
            self.follow(0)
        if len(self._open) > OPEN_MAX:
            oldest = self._open.pop(next(iter(self._open)))
            text = f"more than {OPEN_MAX} readings have no outcome; check the gateway's node"
            self._report(oldest, UnreachableError(text), is_open=True)

    def check(self) -> None:
        """Handles the receipts that are final, at most once per second."""
        if time.monotonic() >= self._next_check:
            self.follow(0)

    def follow(self, seconds: float) -> None:
        """Handles receipts until all are final, or until one is open after the time."""
        deadline = time.monotonic() + seconds
        while self._open:
            key, oldest = next(iter(self._open.items()))
            if self._advance(oldest):
                self._open.pop(key, None)
            elif time.monotonic() < deadline:
                time.sleep(_POLL_SECONDS)
            else:
                break
        self._next_check = time.monotonic() + _IDLE_SECONDS

    def flush(self, seconds: float) -> None:
        """Waits for all outcomes, and raises the first error since the last call."""
        self.follow(seconds)
        error, self._error = self._error, None
        if error is None and self._open:
            count = len(self._open)
            error = UnreachableError(f"{count} readings have no outcome yet; call flush again")
            error.result = "open"
        if error is not None:
            raise error

    def raise_error(self, delivery: Delivery) -> None:
        """Raises the error of a delivery, which `flush` then omits."""
        if delivery.error is not None:
            if self._error is delivery.error:
                self._error = None
            raise delivery.error

    def _advance(self, delivery: Delivery) -> bool:
        """Takes one step, and returns whether the delivery has ended."""
        try:
            receipt = self._receipt(delivery)
            return _outcome(receipt) is not None and self._finish(delivery, receipt)
        except (OSError, ValueError, http.client.HTTPException) as error:
            _LOG.debug("no receipt of %s: %s", delivery.identifier.hex(), error)
            return False

    def _receipt(self, delivery: Delivery) -> Receipt:
        delivery.answer = delivery.answer or self._link.upload(delivery.body)
        if "number" not in delivery.answer:
            return delivery.answer
        receipt, own = self._link.fetch(delivery.answer["number"]), delivery.identifier.hex()
        # A gateway with a new queue may have given the number to another message.
        if receipt is None or (delivery.reseal is not None and receipt.get("body", own) != own):
            # The ledger applies a body at most once, so the same bytes are uploaded again.
            delivery.answer, delivery.is_forgotten = {}, True
            return {}
        return receipt

    def _finish(self, delivery: Delivery, receipt: Receipt) -> bool:
        """Ends the delivery, or repairs the cause of its refusal and returns false."""
        outcome, is_reading = str(_outcome(receipt)), delivery.reseal is not None
        own = delivery.identifier.hex()
        # The gateway has refused another body, so this one was damaged on its way.
        if is_reading and receipt.get("body", own) != own:
            outcome = "bad_signature"
        # Another body may have opened the account, and its key may be disabled at the moment.
        if delivery.is_registration and outcome != "bad_signature":
            return True
        # The node no longer knows which body has used the sequence. A doubt repeats the reading.
        is_own = delivery.is_forgotten and (delivery.is_confirmed or not is_reading)
        if outcome == "applied" or (outcome == "pruned" and is_own):
            self._is_confirmed |= outcome == "applied" and is_reading
            return True
        self._is_confirmed &= outcome not in _USED
        if delivery.tries < _TRIES_MAX and self._repair(delivery, outcome, receipt):
            _LOG.warning("reading %s: %s; posting it again", own, outcome)
            # An upload that fails is repeated later.
            delivery.answer, delivery.tries = {}, delivery.tries + 1
            delivery.answer = self._link.upload(delivery.body)
            return False
        cause = receipt.get("detail") or receipt.get("reason") or outcome
        error = RefusedError(
            "the node has pruned the outcome of the reading; ask an archive node"
            if outcome == "pruned"
            else f"the reading took no effect: {cause}; check the device"
        )
        error.code = outcome
        self._report(delivery, error, is_open=outcome == "pruned")
        return True

    def _repair(self, delivery: Delivery, outcome: str, receipt: Receipt) -> bool:
        """Prepares another try, and returns whether that can succeed."""
        if outcome in _USED:
            # Also for a body of the caller, whose next one then has a free sequence.
            sequence = receipt.get("next_sequence")
            self._link.skip_to(sequence if isinstance(sequence, int) else None)
        elif outcome in _UNREGISTERED:
            self._link.register()
        elif outcome != "bad_signature":
            return False
        # A gateway that names the outcome of a refusal checks each repeat anew.
        is_checked_anew = receipt.get("state") == "refused" and "outcome" in receipt
        if outcome == "bad_signature" or (is_checked_anew and outcome not in _USED):
            return True
        if delivery.reseal is None:
            return False
        delivery.body, delivery.identifier = delivery.reseal()
        delivery.is_confirmed, delivery.is_forgotten = self._is_confirmed, False
        return True

    def _report(self, delivery: Delivery, error: WeftError, is_open: bool) -> None:
        error.result = "open" if is_open else "refused"
        error.body = delivery.identifier.hex()
        if self._error is None or not is_open:
            _LOG.warning("reading %s: %s", error.body, error)
        delivery.error = error
        self._error = self._error or error


def _outcome(receipt: Receipt) -> str | None:
    """Returns the outcome of a final receipt."""
    return receipt.get("outcome") or ("refused" if receipt.get("state") == "refused" else None)
