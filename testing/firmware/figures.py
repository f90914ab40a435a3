"""Flash, stack and instructions on each board, their limits, and their table in the guide."""

from __future__ import annotations

import hashlib
import math
import re
from dataclasses import astuple, dataclass
from pathlib import Path

from boards import Board, require
from probe import COUNT_INSTRUCTIONS, Call, Probe, Result, connect

SEED = bytes(range(32))
SEALS = 100
BATCH_READINGS = 96
READING_BYTES = 4
# SHA-256 of the registration and the seals, as the library made them with libcrux.
DIGEST = "4b90bf09d939813182335b0cf64204a05fd870da4a63459cb7e869b4b1d917b4"
WEFT_AGAIN = 1
WEFT_JOURNAL_EMPTY = 60
# Calibration: the instructions of the loop in probe.c, and those of call and timer around it.
LOOP_INSTRUCTIONS = range(2_000_000 - 200, 2_000_000 + 300)
# The header promises both stacks for all processors.
STACK_BYTES_MAX = 10_000
SEED_STACK_BYTES_MAX = 15_000
OVERHEAD_BYTES_MAX = 45
# client/c/README.md promises this stack.
PORTABLE_STACK_BYTES_MAX = 12_000
# Limits for the Cortex-M4.
FLASH_BYTES_MAX = 24_000
SEAL_INSTRUCTIONS_MAX = 12_000_000
# Other versions of the compilers move the figures by this share at most.
GUIDE_TOLERANCE = 0.1


@dataclass(frozen=True)
class Figures:
    """A column of the table."""

    flash_bytes: int
    stack_bytes: int
    start_instructions: int
    seal_instructions: int
    slowest_seal_instructions: int
    seed_stack_bytes: int
    seed_seal_instructions: int
    try_instructions: int
    sensor_flash_bytes: int
    sensor_static_bytes: int
    journal_stack_bytes: int
    record_instructions: int
    overhead_bytes: int


# The label and the unit of each field.
ROWS = (
    ("Flash of a firmware that starts, registers and seals, in bytes", 1),
    ("Stack to start, register and seal, in bytes", 1),
    ("Million instructions to derive the key and start", 1_000_000),
    (f"Million instructions per seal, mean of {SEALS}", 1_000_000),
    ("Million instructions of the slowest of these seals", 1_000_000),
    ("Stack with `weft_seed_sign`, in bytes", 1),
    ("Million instructions per seal with `weft_seed_sign`", 1_000_000),
    ("Instructions per try of the proof of work", 1),
    ("Flash of the example sensor, with journal and HTTP, in bytes", 1),
    ("Static RAM of that sensor, with 4,608 bytes in place of flash, in bytes", 1),
    ("Stack of the journal, in bytes", 1),
    (f"Instructions to record a reading, mean of {BATCH_READINGS}", 1),
    (f"Bytes sent per reading beyond its content, in a batch of {BATCH_READINGS}", 1),
)


def measure(board: Board, firmware: Path, sensor: Path) -> Figures:
    """Seals the same readings with a derived key and with a seed, and sends a batch."""
    with connect(board, firmware, *COUNT_INSTRUCTIONS) as probe:
        counted = probe.call(Call.CALIBRATE).instructions
        require(counted in LOOP_INSTRUCTIONS, f"{board.name}: the timer counts {counted}")
        start = [probe.call(Call.DERIVE, SEED), probe.call(Call.START)]
        registration, *seals = _register_and_seal(board, probe)
        by_seed = [probe.call(Call.START_BY_SEED), *_register_and_seal(board, probe)]
        work = probe.call(Call.WORK, expected=WEFT_AGAIN)
        first = (Call.START_JOURNAL, Call.NEXT_MESSAGE, Call.HANDLE_ANSWER)
        registered = [probe.call(call) for call in first]
        records = [probe.call(Call.RECORD) for _ in range(BATCH_READINGS)]
        batch = probe.call(Call.NEXT_MESSAGE)
        journal = [*registered, *records, batch, probe.call(Call.HANDLE_ANSWER)]
        probe.call(Call.NEXT_MESSAGE, expected=WEFT_JOURNAL_EMPTY)
    sensor_flash_bytes, sensor_static_bytes = board.sizes(sensor)
    return Figures(
        flash_bytes=board.sizes(firmware.with_name("seal.elf"))[0],
        stack_bytes=max(result.stack_bytes for result in [*start, registration, *seals]),
        start_instructions=sum(result.instructions for result in start),
        seal_instructions=sum(seal.instructions for seal in seals) // SEALS,
        slowest_seal_instructions=max(seal.instructions for seal in seals),
        seed_stack_bytes=max(result.stack_bytes for result in by_seed),
        seed_seal_instructions=sum(seal.instructions for seal in by_seed[-SEALS:]) // SEALS,
        try_instructions=work.instructions // 1_000,
        sensor_flash_bytes=sensor_flash_bytes,
        sensor_static_bytes=sensor_static_bytes,
        journal_stack_bytes=max(result.stack_bytes for result in journal),
        record_instructions=sum(record.instructions for record in records) // BATCH_READINGS,
        overhead_bytes=math.ceil(len(batch.output) / BATCH_READINGS) - READING_BYTES,
    )


def describe_seals(board: Board, firmware: Path) -> str:
    """Seals the readings of `measure` with a derived key, and returns their cost."""
    with connect(board, firmware, *COUNT_INSTRUCTIONS) as probe:
        counted = probe.call(Call.CALIBRATE).instructions
        require(counted in LOOP_INSTRUCTIONS, f"{board.name}: the timer counts {counted}")
        probe.call(Call.DERIVE, SEED)
        probe.call(Call.START)
        _, *seals = _register_and_seal(board, probe)
    millions = sum(seal.instructions for seal in seals) / SEALS / 1_000_000
    stack_bytes = max(seal.stack_bytes for seal in seals)
    require(stack_bytes <= PORTABLE_STACK_BYTES_MAX, f"{board.name}: {stack_bytes} bytes of stack")
    return f"a seal takes {millions:.1f} million instructions and {stack_bytes:,} bytes of stack"


def check_limits(board: Board, figures: Figures) -> None:
    """Each figure with a limit is within it."""
    limits = {"stack_bytes": STACK_BYTES_MAX, "seed_stack_bytes": SEED_STACK_BYTES_MAX}
    limits.update(journal_stack_bytes=STACK_BYTES_MAX, overhead_bytes=OVERHEAD_BYTES_MAX)
    if board.target.startswith("thumbv7em"):
        limits.update(flash_bytes=FLASH_BYTES_MAX, seal_instructions=SEAL_INSTRUCTIONS_MAX)
    for name, limit in limits.items():
        actual = getattr(figures, name)
        require(actual <= limit, f"{board.name}: {name} is {actual}, allowed are {limit}")


def table(columns: dict[Board, Figures]) -> str:
    """Returns the table of the guide."""
    lines = [["", *(board.processor for board in columns)], ["---"] * (len(columns) + 1)]
    for (label, unit), values in zip(ROWS, zip(*map(astuple, columns.values()))):
        cells = [f"{value:,}" if unit == 1 else f"{value / unit:.1f}" for value in values]
        lines.append([label, *cells])
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def check_guide(guide: Path, columns: dict[Board, Figures]) -> None:
    """The guide has each row, with the measured values."""
    for (label, unit), values in zip(ROWS, zip(*map(astuple, columns.values()))):
        row = re.search(rf"^\| {re.escape(label)} \|(.*)\|$", guide.read_text(), re.MULTILINE)
        cells = row[1].replace(",", "").split("|") if row else []
        errors = [abs(float(cell) * unit / value - 1) for cell, value in zip(cells, values)]
        is_current = len(cells) == len(values) and max(errors) <= GUIDE_TOLERANCE
        require(is_current, f"{guide.name}: the row `{label}` differs; copy the table above")


def _register_and_seal(board: Board, probe: Probe) -> list[Result]:
    results = [probe.call(Call.REGISTER), *(probe.call(Call.SEAL) for _ in range(SEALS))]
    digest = hashlib.sha256(b"".join(result.output for result in results)).hexdigest()
    require(digest == DIGEST, f"{board.name}: the sealed bytes have changed, to {digest}")
    return results
