"""Calls of the library on an emulated board, through the firmware of probe.c."""

from __future__ import annotations

import os
import select
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import IO

from boards import Board, require
from program import PATIENCE

# With this option, an instruction takes one nanosecond of the board's timer.
COUNT_INSTRUCTIONS = ("-icount", "shift=0")


class Call(Enum):
    """Commands of probe.c."""

    CALIBRATE = b"c"
    DERIVE = b"k"
    NEW_SEED = b"n"
    WIPE = b"x"
    SIGN = b"g"
    SIGN_BY_SEED = b"G"
    START = b"i"
    START_BY_SEED = b"I"
    REGISTER = b"r"
    SEAL = b"s"
    WORK = b"w"
    START_JOURNAL = b"j"
    RECORD = b"a"
    NEXT_MESSAGE = b"b"
    HANDLE_ANSWER = b"h"
    READ_KEY = b"m"
    READ_STACK = b"d"


@dataclass(frozen=True)
class Result:
    """Cost and output of a call."""

    instructions: int
    stack_bytes: int
    output: bytes


class Probe:
    """The UART of a running firmware."""

    def __init__(self, requests: IO[bytes], responses: IO[bytes]) -> None:
        self._requests = requests
        self._responses = responses
        self._ticks_per_ms = int.from_bytes(self._read(4), "little")

    def call(self, call: Call, argument: bytes = bytes(32), expected: int = 0) -> Result:
        """Runs a call, which must return the expected status."""
        self._requests.write(call.value + argument)
        self._requests.flush()
        status, ticks, stack_bytes, length = struct.unpack("<i3I", self._read(16))
        require(status == expected, f"{call.name} returned {status}, expected {expected}")
        return Result(ticks * 1_000_000 // self._ticks_per_ms, stack_bytes, self._read(length))

    def _read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            is_ready = select.select([self._responses], [], [], PATIENCE)[0]
            require(is_ready, f"the firmware gave no response within {PATIENCE} s")
            part = os.read(self._responses.fileno(), count - len(data))
            require(part, "QEMU has ended; see its output above")
            data += part
        return data


@contextmanager
def connect(board: Board, firmware: Path, *options: str) -> Iterator[Probe]:
    """Runs the firmware until the block ends."""
    with board.start(firmware, *board.console, *options) as qemu:
        assert qemu.stdin is not None and qemu.stdout is not None
        yield Probe(qemu.stdin, qemu.stdout)
