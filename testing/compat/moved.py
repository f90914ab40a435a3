"""The moved clock of a sample: its programs continue where the recording stopped."""

from __future__ import annotations

import runpy
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from program import Weft

CLOCK = Path(__file__).resolve().parent.parent / "year/clock.py"
# Time between the stop of the released programs and their start, in seconds.
PAUSE = 60


def seconds(time: str) -> float:
    """Converts a time such as `2027-01-02T10:00Z` to seconds since the Unix epoch."""
    return datetime.strptime(time, "%Y-%m-%dT%H:%M%z").timestamp()


def start(weft: Weft, time: float) -> Any:
    """Gives all later programs of `weft` a clock that runs from `time` on, and returns it."""
    clock = runpy.run_path(str(CLOCK))["Clock"](weft.folder)
    clock.step(time - clock.now())
    weft.environment |= clock.environment
    return clock
