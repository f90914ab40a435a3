"""Secrets in the shipped libraries: none stays in memory, and none decides a branch.

QEMU logs each block of instructions that runs. The path of a call is the list of its own blocks.
A function without a branch on data takes the same path in each call.
"""

from __future__ import annotations

import hashlib
import re
from collections import defaultdict
from pathlib import Path

from boards import Board, require, run
from probe import Call, connect

KEYS = 3
WEFT_KEY = -5
# Functions that branch on public data or on a rejection. client/signer states the reason for each.
PUBLIC = {
    "weft_signer::challenge::Challenge::sample",
    "weft_signer::matrix::sample_uniform",
    "weft_signer::secret::sample_nibbles",
    "weft_signer::sign::pack_hints",
    "weft_signer::sign::sign",
}
# Functions with one path per length or alignment. These paths must be the same for all keys.
BY_LENGTH = re.compile(r"weft_signer::(shake|packing)::|.*Hasher::update|.*mem(cpy|set|clr|move)")
# Functions of the firmware, which wait for the UART.
FIRMWARE = re.compile(r"main$|board_|probe_")

Paths = dict[str, set[int]]


def check_erasure(board: Board, firmware: Path) -> None:
    """A call leaves the same stack for each key, and a wiped key is all zeros."""
    stacks = defaultdict(set)
    calls = (Call.NEW_SEED, Call.DERIVE, Call.SIGN, Call.SIGN_BY_SEED, Call.START, Call.SEAL)
    with connect(board, firmware) as probe:
        for index in range(KEYS):
            for call in calls:
                probe.call(call, _argument(call, index))
                stacks[call].add(probe.call(Call.READ_STACK).output)
        require(any(probe.call(Call.READ_KEY).output), "a derived key reads as zeros")
        probe.call(Call.WIPE)
        require(not any(probe.call(Call.READ_KEY).output), f"{board.name}: a wiped key has content")
        probe.call(Call.SIGN, expected=WEFT_KEY)
    # These two leave a public key and a signature, which shows that the comparison sees data.
    differing = {call for call, seen in stacks.items() if len(seen) > 1}
    expected = {Call.START, Call.SEAL}
    require(differing == expected, f"{board.name}: the stack depends on the key after {differing}")


def check_branches(board: Board, firmware: Path) -> int:
    """Only the functions in PUBLIC branch on data. Returns the number of the other functions."""
    functions = _functions(board, firmware)
    runs = [_trace(board, firmware, functions, index) for index in range(KEYS)]
    names = {name for paths in runs for name in paths if not FIRMWARE.match(name)}
    branching = {
        name
        for name in names
        if any(paths[name] != runs[0][name] for paths in runs)
        or (len(runs[0][name]) > 1 and not BY_LENGTH.match(name))
    }
    require(branching <= PUBLIC, f"{board.name}: branches on data in {sorted(branching - PUBLIC)}")
    require(branching == PUBLIC, f"{board.name}: the log misses {sorted(PUBLIC - branching)}")
    return len(names - PUBLIC)


def _argument(call: Call, index: int) -> bytes:
    return hashlib.sha256(f"{call.name} {index}".encode()).digest()


def _functions(board: Board, firmware: Path) -> dict[int, tuple[int, str]]:
    """Returns start and name of the function for each address of code."""
    functions = {}
    symbols = run(f"{board.tools}-nm", "--demangle", "--print-size", str(firmware))
    # The symbol of a method reads `<path::Type>::name`.
    symbols = re.sub(r" <([\w:]+)>::", r" \1::", symbols)
    for address, size, name in re.findall(r"^(\w{8}) (\w{8}) [tTwW] (.*)$", symbols, re.MULTILINE):
        start = int(address, 16) & ~1
        functions.update(dict.fromkeys(range(start, start + int(size, 16)), (start, name)))
    return functions


def _trace(
    board: Board, firmware: Path, functions: dict[int, tuple[int, str]], index: int
) -> Paths:
    """Derives a key and signs. Returns the hashes of the paths through each function."""
    log = firmware.with_suffix(".log")
    with connect(board, firmware, "-d", "exec,nochain", "-D", str(log)) as probe:
        probe.call(Call.DERIVE, _argument(Call.DERIVE, index))
        probe.call(Call.SIGN, _argument(Call.SIGN, index))
    paths: Paths = defaultdict(set)
    calls: dict[tuple[int, str], list[int]] = {}
    previous = None
    for address in _blocks(log):
        function = functions.get(address)
        if function is not None:
            start, name = function
            if address == start and function != previous:
                if function in calls:
                    paths[name].add(hash(tuple(calls[function])))
                calls[function] = []
            calls.setdefault(function, []).append(address)
        previous = function
    for (_, name), blocks in calls.items():
        paths[name].add(hash(tuple(blocks)))
    log.unlink()
    return paths


def _blocks(log: Path) -> list[int]:
    """Returns the address of each block that ran."""
    blocks = []
    with log.open() as lines:
        for line in lines:
            if line.startswith("Trace") and line.endswith("\n"):
                blocks.append(int(line.split("/", 2)[1], 16))
            elif line.startswith("Stopped execution"):
                # QEMU has interrupted the block before its first instruction, and logs it again.
                blocks.pop()
    return blocks
