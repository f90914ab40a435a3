"""Steady sensors: threads that keep sending through a fault, and note what is acknowledged."""

from __future__ import annotations

import http.client
import json
import socket
import struct
import time
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from threading import Event, Thread
from typing import TYPE_CHECKING

from check_readings import FIELD
from lab import HTTP_PORT, LOOPBACK, MQTT_PORT
from steps_devices import new_reading

if TYPE_CHECKING:
    from lab import Machine
    from model import Device, Reading
    from story import Story

TOPIC = "steady"
COLD_DEGREES = -18
WARM_DEGREES = -4
INTERVAL_S = 0.2
# A sensor gives up a reading after that long, and goes on with the next one.
ANSWER_S = 5

CONNECT = 0x10
PUBLISH_QOS_1 = 0x32
# Protocol level 4 is MQTT 3.1.1. The session is clean, has a login, and needs no pings.
CONNECT_HEADER = b"\x00\x04MQTT\x04\xc2\x00\x00"
CONNECTION_ACCEPTED = b"\x20\x02\x00\x00"
PUBACK = b"\x40\x02"


class HttpLink:
    """A connection that posts readings."""

    def __init__(self, device: Device) -> None:
        self._headers = {
            "Authorization": f"Bearer {device.token}",
            "Content-Type": "application/json",
        }
        self._connection = http.client.HTTPConnection(LOOPBACK, HTTP_PORT, ANSWER_S)
        self._connection.connect()

    def send(self, stream: str, payload: bytes) -> bool:
        """Returns whether the site has acknowledged the message."""
        self._connection.request("POST", f"/up/{stream}", payload, self._headers)
        answer = self._connection.getresponse()
        answer.read()
        return 200 <= answer.status < 300

    def close(self) -> None:
        """Ends the connection."""
        self._connection.close()


class MqttLink:
    """A session of MQTT 3.1.1, in which a site can refuse a message only by its silence."""

    def __init__(self, device: Device) -> None:
        self._socket = socket.create_connection((LOOPBACK, MQTT_PORT), ANSWER_S)
        self._answers = self._socket.makefile("rb")
        self._count = 0
        login = _text(TOPIC) + _text(device.name) + _text(device.token)
        if self._exchange(CONNECT, CONNECT_HEADER + login) != CONNECTION_ACCEPTED:
            self.close()
            raise ConnectionRefusedError

    def send(self, stream: str, payload: bytes) -> bool:
        """Returns whether the site has acknowledged the message."""
        self._count += 1
        number = struct.pack(">H", self._count)
        answer = self._exchange(PUBLISH_QOS_1, _text(f"up/{stream}") + number + payload)
        return answer == PUBACK + number

    def close(self) -> None:
        """Ends the connection."""
        self._answers.close()
        self._socket.close()

    def _exchange(self, kind: int, body: bytes) -> bytes:
        assert len(body) < 128, "a longer packet needs a second byte for its length"
        self._socket.sendall(bytes([kind, len(body)]) + body)
        return self._answers.read(4)


def _text(value: str) -> bytes:
    return struct.pack(">H", len(value)) + value.encode()


LINKS: dict[str, type[HttpLink | MqttLink]] = {"http": HttpLink, "mqtt": MqttLink}


@dataclass
class Thaw:
    """Warm readings in a row. The sensor is cold again once the site has acknowledged one."""

    values: list[float] = field(default_factory=list)
    # By the monotonic clock of this process.
    acknowledged_at: float | None = None


class Sensor(Thread):
    """Sends each reading once. One without an acknowledgement may be stored or not."""

    def __init__(self, story: Story, host: Machine, device: Device, form: str) -> None:
        super().__init__(daemon=True)
        self.stream = f"{device.name}/{TOPIC}/{form}"
        self.readings: list[Reading] = []
        self.acknowledged = 0
        self.thaw: Thaw | None = None
        self._story = story
        self._host = host
        self._device = device
        self._form = form
        self._is_over = Event()

    def run(self) -> None:
        """Connects again after each failure."""
        self._host.move_thread()
        while not self._is_over.is_set():
            with (
                suppress(OSError, http.client.HTTPException),
                closing(LINKS[self._form](self._device)) as link,
            ):
                while self._send(link) and not self._is_over.wait(INTERVAL_S):
                    pass
            self._is_over.wait(INTERVAL_S)

    def stop(self) -> None:
        """Waits for the answer to the last reading."""
        self._is_over.set()
        self.join()

    def _send(self, link: HttpLink | MqttLink) -> bool:
        thaw = self.thaw if self.thaw and not self.thaw.acknowledged_at else None
        degrees = WARM_DEGREES if thaw else COLD_DEGREES
        reading = new_reading(self._story, self._device, f"{TOPIC}/{self._form}", degrees)
        if thaw:
            thaw.values.append(reading.value)
        is_taken = False
        try:
            is_taken = link.send(self.stream, json.dumps({FIELD: reading.value}).encode())
        finally:
            now = self._story.lab.now_ms()
            self.readings.append(replace(reading, latest=now, is_certain=is_taken))
        if is_taken and thaw:
            thaw.acknowledged_at = time.monotonic()
        self.acknowledged += is_taken
        return is_taken
