"""Long tests: the journal and `Device` lose no reading on their way through a real gateway."""

from __future__ import annotations

import json
import logging
import random
import struct
import time
import unittest
from collections import defaultdict
from datetime import datetime
from itertools import zip_longest
from pathlib import Path
from typing import Any

from journal_sensor import EMPTY, FLASH, OK, PENDING, REJECTED, UNLIMITED, Sensor
from network import Network
from program import ask, free_port, poll
from weft_client import Device, RefusedError, UnreachableError

NODE = "node --config net/node0.toml"


class DeliveryTest(unittest.TestCase):
    """Each test has its own node and gateway."""

    def setUp(self) -> None:
        """Starts node and gateway, with one device."""
        logging.getLogger("weft_client").addHandler(logging.NullHandler())
        self.interrupted: set[int] = set()
        self.net = Network()
        self.addCleanup(self.net.close)
        self.net.init("--nodes 1 --work-bits 4")
        self.node = self.net.serve("ready", NODE)
        self.network = ask(self.net.url, "GET", "/v1/tips").value()["body"]["network"]
        self.token = self.net.weft.value("device", "new", "s", "--devices", "devices.toml")["token"]
        listeners = [
            f"--set {it}.listen=127.0.0.1:{free_port()}" for it in ("mqtt", "http", "coap")
        ]
        self.gateway = self.net.serve("ready", f"gateway {' '.join(listeners)}").ready["http"]

    def request(self, path: str, body: bytes | None = None) -> bytes:
        """Returns the body of the gateway's response."""
        headers = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/vnd.weft.body",
        }
        return ask(self.gateway, "GET" if body is None else "POST", path, headers, body).body

    def post(self, sensor: Sensor, message: bytes) -> int:
        """Posts a message, and returns the result of its final receipt."""
        code, number = sensor.handle_answer(self.request("/up/s/sealed", message))
        if code != PENDING:
            return code
        path = f"/receipts/s/{number:016x}"
        poll("the outcome", lambda: json.loads(self.request(path))["state"] in ("final", "refused"))
        return sensor.handle_answer(self.request(path))[0]

    def drain(self, sensor: Sensor) -> list[int]:
        """Delivers all readings, and returns the results."""
        results: list[int] = []
        while (message := sensor.next_message())[0] != EMPTY and len(results) < 200:
            results.append(self.post(sensor, message[1]))
        return results

    def assert_rows(self, stream: str, expected: list[tuple[int, str]]) -> None:
        """Asserts time and text of all readings of a stream."""

        def rows() -> list[tuple[int, str]]:
            lines = self.net.weft.run("export", stream, "--jsonl").lines()
            found = [(_milliseconds(line["time"]), str(line["content"])) for line in lines]
            self.assertEqual(len(set(found)), len(found), "a reading is repeated")
            found = [row for row in found if row[0] not in self.interrupted]
            return found if len(found) >= len(expected) else []

        # The difference of two long lists would take minutes.
        for pair in zip_longest(poll("the readings", rows), expected):
            self.assertEqual(*pair)

    def device(self) -> Any:
        """Starts the Python device."""
        device: Any = Device("s.seed", self.gateway, "s", self.token, self.network)
        self.addCleanup(device._lock.close)
        return device

    def texts(self, stream: str, count: int) -> list[str]:
        """The texts of a stream in the order of their times, once it has `count` of them."""

        def found() -> list[str]:
            lines = self.net.weft.run("export", stream, "--jsonl").lines()
            return [str(line["content"]) for line in lines] if len(lines) >= count else []

        return list(poll("the readings", found))

    def test_journal_campaign(self) -> None:
        """10,000 readings, one in two minutes, with power cuts, lost answers and a week offline."""
        chance, sensor = random.Random(68), Sensor(self.network)
        expected: dict[str, list[tuple[int, str]]] = defaultdict(list)
        start_ms, index = int(time.time() * 1000) - 10_000 * 120_000, 0
        while index < 10_000:
            sensor.power = chance.randrange(40) if chance.random() < 0.1 else UNLIMITED
            if chance.random() < 0.1:
                sensor.flip(chance.randrange(8 * len(sensor.flash)))
            stream, time_ms = chance.choice(["s/temp", "s/humidity"]), start_ms + index * 120_000
            code = sensor.record(stream, str(index), time_ms)
            if code == FLASH:
                # The reading may be complete. The next try has another time.
                self.interrupted.add(time_ms)
                start_ms += 1
                continue
            self.assertEqual(code, OK)
            expected[stream].append((time_ms, str(index)))
            index += 1
            if not 2_000 <= index < 2_000 + 5_040 and chance.random() < 0.02:
                self.contact(sensor, chance)
        sensor.power = UNLIMITED
        self.assertLessEqual(set(self.drain(sensor)), {OK})
        for stream, rows in expected.items():
            self.assert_rows(stream, rows)
        self.assertLessEqual(sensor.erasures, 120)
        print(f"{len(self.interrupted)} interrupted readings, {sensor.erasures} erasures")

    def contact(self, sensor: Sensor, chance: random.Random) -> None:
        """Sends messages until the power fails or an answer is lost."""
        while True:
            sensor.power = chance.randrange(40) if chance.random() < 0.2 else UNLIMITED
            code, message = sensor.next_message()
            if code != OK:
                return self.assertIn(code, (EMPTY, FLASH))
            if chance.random() < 0.2:
                self.request("/up/s/sealed", message)
                return None
            if (code := self.post(sensor, message)) != OK:
                return self.assertEqual(code, FLASH)

    def test_journal_repairs(self) -> None:
        """A damaged message, an erased flash and a missing clock lose no reading."""
        sensor, now_ms = Sensor(self.network), int(time.time() * 1000)
        self.assertEqual(self.drain(sensor), [OK])
        sensor.record("s/t", "damaged", now_ms - 9_000)
        message = bytearray(sensor.next_message()[1])
        message[-500] ^= 1
        self.assertEqual(self.post(sensor, bytes(message)), REJECTED)
        self.assertEqual(set(self.drain(sensor)), {OK})

        # The time of this reading is the sequence of the previous message. The acceptance of the
        # registration names the next free sequence, so the two do not collide.
        sensor.flash[:] = b"\xff" * len(sensor.flash)
        sensor.record("s/t", "erased", now_ms - 9_000)
        self.assertEqual(self.drain(sensor), [OK, OK])

        sensor.flash[:] = b"\xff" * len(sensor.flash)
        sensor.record("s/t", "counter", 1_000)
        self.assertEqual(sensor.set_time(6_000, now_ms), OK)
        self.assertEqual(self.drain(sensor), [OK, OK])
        rows = [(9_000, "damaged"), (9_000, "erased"), (5_000, "counter")]
        self.assert_rows("s/t", [(now_ms - age_ms, text) for age_ms, text in rows])

    def test_device_repairs(self) -> None:
        """A missing registration, a lost sequence file and a flipped bit lose no reading."""
        for first in (0, 10, 20):
            device = self.device()
            posted = [device.post("s/t", value) for value in range(first, first + 10)]
            device.flush()
            self.net.weft.run("proof", posted[0], "--out", f"{first}.proof").ok()
            device._lock.close()
            sequences = bytearray(Path("s.sequence").read_bytes())
            first_limit, second_limit = struct.unpack("<Q8xQ8x", sequences)
            sequences[0 if first_limit > second_limit else 16] ^= 2
            Path("s.sequence").write_bytes(sequences if first else b"")
        self.assertCountEqual(self.texts("s/t", 30), map(str, range(30)))

    def test_device_reports(self) -> None:
        """A refused body is reported, and `flush` waits over an outage of the node."""
        device = self.device()
        device.register()
        device.post("s/t", 1)
        body, identifier = device.seal("s/t", "damaged")
        with self.assertRaises(RefusedError) as refused:
            device.send(body[:-1] + bytes([body[-1] ^ 1]), identifier)
            device.flush()
        self.assertEqual(
            (refused.exception.result, refused.exception.body), ("refused", identifier.hex())
        )
        self.node.stop()
        device.post("s/t", 2)
        with self.assertRaises(UnreachableError) as unreachable:
            device.flush(0.2)
        self.assertEqual(unreachable.exception.result, "open")
        self.net.serve("ready", NODE)
        device.flush(120)
        self.assertEqual(self.texts("s/t", 2), ["1", "2"])


def _milliseconds(text: str) -> int:
    return round(datetime.strptime(text, "%Y-%m-%dT%H:%M:%S.%f%z").timestamp() * 1000)
