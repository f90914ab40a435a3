"""The moved clock that all programs of a test share (`clock.c`)."""

from __future__ import annotations

import mmap
import subprocess
import time
from pathlib import Path

MINUTE = 60
HOUR = 3600
DAY = 86400

STEPPED, PASSED, UNSYNCHRONISED = 0, 1, 2
OFFSETS_BYTES = 24


class Clock:
    """Times and spans are in seconds."""

    def __init__(self, folder: Path) -> None:
        library = folder / "clock.so"
        source = Path(__file__).with_name("clock.c")
        flags = ("-O1", "-Wall", "-Werror", "-shared", "-fPIC")
        subprocess.run(["cc", *flags, "-o", str(library), str(source), "-ldl"], check=True)
        path = folder / "clock"
        with path.open("w+b") as file:
            file.truncate(OFFSETS_BYTES)
            self._offsets = memoryview(mmap.mmap(file.fileno(), OFFSETS_BYTES)).cast("q")
        self.environment = {"LD_PRELOAD": str(library), "TEST_CLOCK": str(path)}

    def now(self) -> float:
        """Returns the system time that the programs see."""
        return time.time() + (self._offsets[STEPPED] + self._offsets[PASSED]) / 1e9

    def advance(self, span: float) -> None:
        """Lets time pass at once, on all clocks."""
        self._offsets[PASSED] += int(span * 1e9)

    def step(self, span: float) -> None:
        """Moves the system clock alone, as NTP or an operator does."""
        self._offsets[STEPPED] += int(span * 1e9)

    def report(self, *, is_synchronised: bool) -> None:
        """Sets what the system says about its clock. At first, the clock is synchronised."""
        self._offsets[UNSYNCHRONISED] = int(not is_synchronised)
