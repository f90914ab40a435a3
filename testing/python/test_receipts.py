"""Quick tests: `Device` with a gateway whose answers are given in advance."""

from __future__ import annotations

import io
import json
import logging
import struct
import tempfile
import time
import unittest
from email.message import Message
from pathlib import Path
from typing import Any
from unittest.mock import patch
from urllib.error import HTTPError, URLError
from urllib.request import Request
from urllib.response import addinfourl

from weft_client import Device, RefusedError

ACCEPTED = 201, {"state": "accepted"}
FORGOTTEN = 404, {"code": "not_found"}
# A gateway that does not check a body reports the refusal of a node later, without an outcome.
REFUSED_BY_NODE = 200, {"state": "refused", "reason": "unknown key"}
NO_RESPONSE = 0, dict[str, str]()


def final(outcome: str) -> tuple[int, Any]:
    """The receipt of an ordered body."""
    return 200, {"state": "final", "outcome": outcome}


def conflict(outcome: str, next_sequence: int = 7_000) -> tuple[int, Any]:
    """The response to a body that the gateway has checked and refused."""
    return 409, {"state": "refused", "outcome": outcome, "next_sequence": next_sequence}


APPLIED = final("applied")


class ReceiptsTest(unittest.TestCase):
    """Each request takes the next answer, and no answer may remain."""

    def setUp(self) -> None:
        """Starts a device whose first sequence is 1."""
        logging.getLogger("weft_client").addHandler(logging.NullHandler())
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.answers: list[tuple[int, Any]] = []
        self.bodies: list[bytes] = []
        self.device = Device(Path(folder.name, "s"), "http://127.0.0.1", "s", "", "01020304")
        vars(self.device)["_opener"] = self
        self.addCleanup(vars(self.device)["_lock"].close)
        pause = patch("weft_client._receipts._POLL_SECONDS", 0)
        pause.start()
        self.addCleanup(pause.stop)

    def tearDown(self) -> None:
        """Requires that the device has made all expected requests."""
        self.assertEqual(self.answers, [])

    def open(self, request: Request, **_options: float) -> addinfourl:
        """Answers in place of the opener of `urllib`."""
        status, answer = self.answers.pop(0)
        if isinstance(request.data, bytes):
            self.bodies.append(request.data)
        if status == NO_RESPONSE[0]:
            raise URLError("no response")
        content, headers = io.BytesIO(json.dumps(answer).encode()), Message()
        if status >= 400:
            raise HTTPError(request.full_url, status, "", headers, content)
        headers["Location"] = f"/receipts/s/{len(self.bodies):016x}"
        return addinfourl(content, headers, request.full_url, status)

    def post(self, *answers: tuple[int, Any]) -> list[int]:
        """Delivers a reading, and returns the sequences of the uploaded bodies."""
        self.answers, self.bodies = list(answers), []
        self.device.post("t", 1)
        self.device.flush(5)
        self.assertEqual(self.answers, [])
        return self.sequences()

    def sequences(self) -> list[int]:
        """The sequences of the uploaded bodies."""
        return [struct.unpack_from("<Q", body, 38)[0] for body in self.bodies]

    def test_used_sequence(self) -> None:
        """The reading keeps its time, and gets the gateway's next sequence or else the time."""
        self.assertEqual(self.post(conflict("seq_used"), ACCEPTED, APPLIED), [1, 7_000])
        self.assertEqual(self.bodies[0][46:54], self.bodies[1][46:54])
        for refusal in ([ACCEPTED, final("seq_used")], [conflict("seq_used", 2**63)]):
            sequence = self.post(*refusal, ACCEPTED, APPLIED)[1]
            self.assertAlmostEqual(sequence / 1000, time.time(), delta=600)

    def test_refused_try(self) -> None:
        """A gateway that checks each try gets the same bytes again."""
        self.assertEqual(self.post(conflict("bad_signature"), ACCEPTED, APPLIED), [1, 1])
        self.assertEqual(self.bodies[0], self.bodies[1])
        self.assertEqual(self.post(conflict("no_account"), ACCEPTED, ACCEPTED, APPLIED), [2, 0, 2])
        self.assertEqual(self.bodies[0], self.bodies[2])
        damaged = 409, {**conflict("seq_used")[1], "body": "00" * 32}
        self.assertEqual(self.post(damaged, ACCEPTED, APPLIED), [3, 3])

    def test_refused_body(self) -> None:
        """A gateway that repeats a refusal gets a new body, also if the first upload fails."""
        answers = ACCEPTED, REFUSED_BY_NODE, ACCEPTED, NO_RESPONSE, ACCEPTED, APPLIED
        self.assertEqual(self.post(*answers), [1, 0, 2, 2])

    def test_lasting_refusal(self) -> None:
        """Each call raises at once, and `flush` does not raise again."""
        self.post(ACCEPTED, APPLIED)
        for outcome, tries in [("bad_key", 1), ("bad_signature", 3), ("seq_used", 3)]:
            with self.assertRaises(RefusedError) as refused:
                self.post(*[conflict(outcome)] * tries)
            self.assertEqual((refused.exception.code, self.answers), (outcome, []))
            self.device.flush(0)
        self.assertRaises(HTTPError, self.post, (409, {"code": "conflict"}))

    def test_body_of_the_caller(self) -> None:
        """`send` cannot sign again. The next body of the caller has a free sequence."""
        self.answers = [conflict("seq_used"), ACCEPTED, final("pruned")]
        self.assertRaises(RefusedError, self.device.send, *self.device.seal("t", 1))
        self.device.send(*self.device.seal("t", 1))
        with self.assertRaises(RefusedError) as pruned:
            self.device.flush()
        self.assertEqual((pruned.exception.result, self.sequences()), ("open", [1, 7_000]))

    def test_registration(self) -> None:
        """A registration succeeds for an account that exists, and is repeated after damage."""
        self.answers = [conflict("seq_used"), conflict("bad_signature"), ACCEPTED]
        self.assertEqual(self.device.register(), self.device.register())
        self.device.flush(0)
        self.assertEqual(self.sequences(), [0, 0, 0])

    def test_pruned_outcome(self) -> None:
        """A pruned body is the device's own only if it was repeated, after an applied one."""
        repeated = ACCEPTED, FORGOTTEN, ACCEPTED, final("pruned")
        self.assertEqual(self.post(*repeated, ACCEPTED, APPLIED)[:2], [1, 1])
        self.assertEqual(len(set(self.post(*repeated))), 1)
        self.assertEqual(len(set(self.post(ACCEPTED, final("pruned"), ACCEPTED, APPLIED))), 2)

    def test_lost_sequence_file(self) -> None:
        """The repair of one reading does not confirm the old sequence of the next."""
        self.answers = [ACCEPTED, NO_RESPONSE, ACCEPTED]
        with patch("weft_client.device._FIRST_OUTCOME_SECONDS", 0):
            self.device.post("t", 1)
        self.answers += [final("pruned"), ACCEPTED, APPLIED]
        self.answers += [FORGOTTEN, ACCEPTED, final("pruned"), ACCEPTED, APPLIED]
        self.device.post("t", 2)
        self.device.flush(5)
        self.assertEqual([sequence > 2 for sequence in self.sequences()], [0, 0, 1, 0, 1])
