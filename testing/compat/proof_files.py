"""Proof files of protocol 8, which are verified without a node: a range, and a bundle's member."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from program import Weft

FILES = Path(__file__).resolve().parent / "files"

# The fields of `weft verify --json` that each file must keep.
VERDICTS: dict[str, dict[str, Any]] = {
    "counted.range": {"stream": "cold", "count": 5, "later": 0, "unopened": 0},
    "member.proof": {"applied": True, "member": 1, "said": 'a reading of stream "plain": 6.6'},
}


def broken(program: Path, folder: Path) -> list[str]:
    """Returns one line for each field that the program states differently."""
    lines = []
    for name, promised in VERDICTS.items():
        committee = ("--committee", str(FILES / "protocol-8.toml"))
        verdict = Weft(program, folder).value("verify", str(FILES / name), *committee)
        changed = [field for field, value in promised.items() if verdict.get(field) != value]
        lines += [f"weft verify {name}: {field} is {verdict.get(field)!r}" for field in changed]
    return lines
