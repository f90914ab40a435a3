"""Follows the delivery receipts of a device, and posts refused readings again.

Invariant: a reading is signed again only after a receipt has shown that its body took no effect.
"""

from __future__ import annotations

import http.client
import json
import logging
import time
import urllib.error
from dataclasses import dataclass
from typing import Callable

from .errors import RefusedError, UnreachableError, WeftError

_LOG = logging.getLogger("weft_client")

OPEN_MAX = 1024
"""Bodies whose receipts are followed. Beyond, the oldest is left to the gateway."""
_TRIES_MAX = 3
_POLL_SECONDS = 0.05
_IDLE_SECONDS = 1.0
_USED = ("seq_used", "pruned")
_REPAIRABLE = (*_USED, "refused", "no_account", "bad_anchor", "expired")


@dataclass
class Delivery:
    """A sealed body without a final receipt."""

    body: bytes
    identifier: bytes
    number: str | None
    """The number of the message at the gateway; None while the body must be uploaded."""
    reseal: Callable[[bool], tuple[bytes, bytes]] | None = None
    """Removes the cause of a refusal, and signs again. The argument tells of a used sequence."""
    tries: int = 1
    error: WeftError | None = None


class Receipts:
    """The open deliveries of a device, the oldest first."""

    def __init__(
        self, upload: Callable[[bytes], str | None], fetch: Callable[[str], bytes]
    ) -> None:
        self._upload = upload
        self._fetch = fetch
        self.open: dict[bytes, Delivery] = {}
        """The deliveries by the id of their first body."""
        self._error: WeftError | None = None
        self._is_confirmed = False
        self._next_check = 0.0

    def send(self, body: bytes, identifier: bytes) -> None:
        """Uploads a body, and follows it if the answer names a receipt."""
        number = self._upload(body)
        if number is not None:
            self.open.setdefault(identifier, Delivery(body, identifier, number))
        if len(self.open) > OPEN_MAX:
            self.follow(0)
        if len(self.open) > OPEN_MAX:
            oldest = self.open.pop(next(iter(self.open)))
            text = f"more than {OPEN_MAX} readings have no outcome; check the gateway's node"
            self._report(oldest, UnreachableError(text), is_open=True)

    def check(self) -> None:
        """Handles the receipts that are final, at most once per second."""
        if time.monotonic() >= self._next_check:
            self.follow(0)

    def follow(self, seconds: float) -> None:
        """Handles receipts until all are final, or until one is open after the time."""
        deadline = time.monotonic() + seconds
        while self.open:
            key, oldest = next(iter(self.open.items()))
            if self._advance(oldest):
                self.open.pop(key, None)
            elif time.monotonic() < deadline:
                time.sleep(_POLL_SECONDS)
            else:
                break
        self._next_check = time.monotonic() + _IDLE_SECONDS

    def flush(self, seconds: float) -> None:
        """Waits for all outcomes, and raises the first error since the last call."""
        self.follow(seconds)
        error, self._error = self._error, None
        if error is None and self.open:
            count = len(self.open)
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
            outcome = "refused" if receipt.get("state") == "refused" else receipt.get("outcome")
            if outcome is None:
                return False
            if delivery.reseal is not None and receipt.get("body") != delivery.identifier.hex():
                # A gateway with a new queue has given the number to another message.
                delivery.number = None
                return False
            return self._finish(delivery, outcome, receipt.get("reason"))
        except (OSError, ValueError, http.client.HTTPException) as error:
            _LOG.debug("no receipt of %s: %s", delivery.identifier.hex(), error)
            return False

    def _receipt(self, delivery: Delivery) -> dict[str, str]:
        if delivery.number is None:
            delivery.number = self._upload(delivery.body)
        try:
            receipt = json.loads(self._fetch(delivery.number)) if delivery.number else {}
        except urllib.error.HTTPError as error:
            # The gateway has forgotten the message. The ledger applies a body at most once.
            if error.code == 404:
                delivery.number = None
            raise
        return receipt if isinstance(receipt, dict) else {}

    def _finish(self, delivery: Delivery, outcome: str, reason: str | None) -> bool:
        # A pruned body is this one if the device has shown that its sequences are its own.
        is_own = self._is_confirmed or delivery.reseal is None
        if outcome == "applied" or (outcome == "pruned" and is_own):
            self._is_confirmed |= outcome == "applied" and delivery.reseal is not None
            return True
        if outcome in _USED:
            self._is_confirmed = False
        if delivery.reseal is not None and outcome in _REPAIRABLE and delivery.tries < _TRIES_MAX:
            _LOG.warning("reading %s: %s; posting it again", delivery.identifier.hex(), outcome)
            delivery.body, delivery.identifier = delivery.reseal(outcome in _USED)
            delivery.number = None
            delivery.tries += 1
            delivery.number = self._upload(delivery.body)
            return False
        error = RefusedError(f"the reading took no effect: {reason or outcome}; check the device")
        error.code = outcome
        self._report(delivery, error, is_open=False)
        return True

    def _report(self, delivery: Delivery, error: WeftError, is_open: bool) -> None:
        error.result = "open" if is_open else "refused"
        error.body = delivery.identifier.hex()
        if self._error is None or not is_open:
            _LOG.warning("reading %s: %s", error.body, error)
        delivery.error = error
        self._error = self._error or error
