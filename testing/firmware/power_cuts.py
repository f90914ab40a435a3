"""The portable client on an emulated Xtensa delivers to a real site, while its power fails.

This module is flash, radio and thermometer of xtensa/thermometer.c. A power cut tears the running
operation and kills the emulator, so that only the flash remains.
"""

from __future__ import annotations

import json
import random
import struct
import threading
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

from boards import require
from figures import PORTABLE_STACK_BYTES_MAX
from local_site import LocalSite
from portable import XTENSA
from program import PATIENCE, StepError, Weft, ask

READINGS = 1_000
READINGS_PER_SYNC = 40
PAGES = 6
PAGE_BYTES = 4096
# The journal estimates times across a restart, from a time that may have whole seconds.
TIME_ERROR_MS = 1_000
SECOND_COPY = 64
RAM_BYTES_MAX = 32_000
# Chances of a power cut. Each kind also has one at its second occasion, so that none is missing.
CHANCES = {"write": 0.03, "erasure": 0.3, "request": 0.05, "response": 0.15}
SEED_PAGE = Path(__file__).parents[1] / "compat/files/sensor-seed.txt"


class PowerCutError(Exception):
    """The power has failed."""


class Hardware:
    """All that surrounds the processor."""

    def __init__(self, site: str, token: str, network: bytes) -> None:
        self.random = random.Random(0)
        # The flash has data of an earlier firmware.
        self.flash = bytearray(self.random.randbytes(PAGES * PAGE_BYTES))
        self.cuts: Counter[str] = Counter()
        self.measured = 0
        self.recorded: list[int] = []
        self.stack_bytes = 0
        self.addresses: set[str] = set()
        self.unreadable = range(0)
        self._site = site
        self._login = {"Authorization": f"Bearer {token}"}
        self._network = network
        self._occasions: Counter[str] = Counter()
        self._delivered = 0
        self._wanted = 0
        self._started = 0.0
        self._path = ""
        self._date = ""

    def deliver(self, firmware: Path, readings: int) -> None:
        """Restarts the firmware until it has delivered so many further readings."""
        self._wanted += readings
        while self._delivered < self._wanted:
            with suppress(PowerCutError):
                self._run(firmware)

    def _run(self, firmware: Path) -> None:
        self._started = time.monotonic()
        with XTENSA.start(firmware) as qemu:
            assert qemu.stdin is not None and qemu.stdout is not None
            watchdog = threading.Timer(5 * PATIENCE, qemu.kill)
            watchdog.daemon = True
            watchdog.start()
            while self._delivered < self._wanted:
                head = qemu.stdout.read(12)
                require(len(head) == 12, "the firmware has ended or hung")
                command, argument, length = struct.unpack("<3I", head)
                result, answer = self._handle(chr(command), argument, qemu.stdout.read(length))
                qemu.stdin.write(struct.pack("<2i", result, len(answer)) + answer)
                qemu.stdin.flush()

    def _handle(self, command: str, argument: int, data: bytes) -> tuple[int, bytes]:
        if command == "r":
            return -(argument in self.unreadable), bytes(self.flash[argument : argument + 16])
        if command == "x":
            return 0, self.random.randbytes(argument)
        if command == "c":
            return int(1000 * (time.monotonic() - self._started)), b""
        if command == "n":
            return 0, self._network
        if command == "d":
            return 0, self._date.encode()
        if command == "q":
            return self._request(data, argument)
        if command == "m":
            return self._measure()
        self._act(command, argument, data)
        return 0, b""

    def _act(self, command: str, argument: int, data: bytes) -> None:
        if command == "w":
            is_erased = self.flash[argument : argument + len(data)] == b"\xff" * len(data)
            require(is_erased, f"the flash at {argument} is written twice")
            self._change_flash("write", argument, data)
        elif command == "e":
            self._change_flash("erasure", argument, b"\xff" * PAGE_BYTES)
        elif command == "p":
            self._path = data.decode()
        elif command == "a":
            self.addresses.add(data.decode())
        elif command == "z":
            time.sleep(argument / 1000)
        elif data:
            raise StepError(f"the call {command} of the firmware has failed: {data.decode()}")
        else:
            self.stack_bytes = max(self.stack_bytes, argument)
            if command == "R":
                self.recorded.append(self.measured)
            elif command == "S":
                self._delivered = len(self.recorded)

    def _measure(self) -> tuple[int, bytes]:
        if len(self.recorded) >= min(self._wanted, self._delivered + READINGS_PER_SYNC):
            return 0, b""
        self.measured += 1
        return 1, f"{self.measured}\0".encode()

    def _request(self, body: bytes, room: int) -> tuple[int, bytes]:
        self._risk_cut("request")
        answer = ask(self._site, "POST" if body else "GET", self._path, self._login, body or None)
        self._risk_cut("response")
        self._date = answer.headers["date"]
        return answer.status, answer.body[:room]

    def _change_flash(self, kind: str, offset: int, data: bytes) -> None:
        part = self.random.randrange(len(data) + 1)
        self.flash[offset : offset + part] = data[:part]
        self._risk_cut(kind)
        self.flash[offset : offset + len(data)] = data

    def _risk_cut(self, kind: str) -> None:
        self._occasions[kind] += 1
        if self._occasions[kind] == 2 or self.random.random() < CHANCES[kind]:
            self.cuts[kind] += 1
            raise PowerCutError


def check_power_cuts(weft: Weft, firmware: Path) -> None:
    """Runs a site for the two checks below."""
    with LocalSite(weft, "--host=127.0.0.1").start() as running:
        token = weft.value("device", "new", "attic", "--public")["token"]
        network = bytes.fromhex(weft.value("status")["status"]["genesis"])[:4]
        site = running.url
        _check_delivery(weft, firmware, Hardware(site, token, network))
        _check_stored_seed(weft, firmware, Hardware(site, token, network))


def _check_delivery(weft: Weft, firmware: Path, hardware: Hardware) -> None:
    """One account has each recorded reading once, also after damage to a copy of its seed."""
    hardware.deliver(firmware, READINGS // 2)
    seed = bytes(hardware.flash[:32])
    hardware.flash[SECOND_COPY] ^= 1
    hardware.deliver(firmware, READINGS // 2)
    numbers = _read_numbers(weft, hardware, seed)
    # A reading may also arrive if the power failed between its write and the end of the call.
    require(len(numbers) == len(set(numbers)), f"readings are repeated: {numbers}")
    require(numbers == sorted(numbers), f"readings are out of order: {numbers}")
    require(numbers[-1] == hardware.measured, f"the last reading is {numbers[-1]}")
    lost = set(hardware.recorded) - set(numbers)
    require(not lost, f"readings are lost: {sorted(lost)}")
    flash_bytes, static_bytes = XTENSA.sizes(firmware)
    stack_bytes = hardware.stack_bytes
    print(
        f"Xtensa: {len(hardware.recorded):,} readings arrived once, over the power cuts "
        f"{json.dumps(hardware.cuts)}; {flash_bytes:,} bytes of flash, {static_bytes:,} of static "
        f"RAM and {stack_bytes:,} of stack"
    )
    require(stack_bytes <= PORTABLE_STACK_BYTES_MAX, "the stack exceeds its limit")
    require(static_bytes + stack_bytes < RAM_BYTES_MAX, f"the RAM exceeds {RAM_BYTES_MAX} bytes")


def _check_stored_seed(weft: Weft, firmware: Path, hardware: Hardware) -> None:
    """A sensor keeps the key of a stored page, even if the page is unreadable or damaged."""
    page = bytes.fromhex(SEED_PAGE.read_text())
    hardware.flash[: len(page)] = page
    hardware.deliver(firmware, 1)
    require(hardware.measured in _read_numbers(weft, hardware, page[:32]), "the reading is lost")
    hardware.unreadable = range(PAGE_BYTES)
    _check_refusal(firmware, hardware)
    hardware.unreadable = range(0)
    hardware.flash[0] ^= 1
    hardware.flash[SECOND_COPY] ^= 1
    _check_refusal(firmware, hardware)


def _check_refusal(firmware: Path, hardware: Hardware) -> None:
    before = bytes(hardware.flash)
    try:
        hardware.deliver(firmware, 1)
    except StepError as error:
        require("the call B" in str(error), f"expected a failed start: {error}")
    require(hardware.flash == before, "the sensor has replaced a seed that it could not read")


def _read_numbers(weft: Weft, hardware: Hardware, seed: bytes) -> list[int]:
    """Returns the readings in the order in which the sensor has signed them."""
    key = weft.folder / "attic.seed"
    key.touch(0o600)
    key.write_bytes(seed)
    issuer = weft.run("address", "--key", key.name).ok().out.decode().strip()
    require(hardware.addresses == {issuer}, f"the sensor is {hardware.addresses}, not {issuer}")
    read = weft.run("--json", "read", "attic/temp", "--issuer", issuer, "--since", "1h").ok()
    lines = sorted(read.lines(), key=lambda line: (line["sequence"], line.get("item") or 0))
    back_ms = max((old["time"] - new["time"] for old, new in zip(lines, lines[1:])), default=0)
    require(back_ms <= TIME_ERROR_MS, f"the times of the readings step back by {back_ms} ms")
    return [int(line["text"]) for line in lines]
