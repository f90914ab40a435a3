"""Known faults: the only violations that do not fail a story.

An entry exempts its rules in one case. Its story must still show the fault, so the repair of a
fault deletes its entry, and its case in `rules.py`.
"""

from __future__ import annotations

from dataclasses import dataclass

from rules import Case, Rule


@dataclass(frozen=True)
class Fault:
    """A promise that the program does not keep yet."""

    case: Case
    rules: tuple[Rule, ...]
    # Steps that show the fault, one per line.
    story: str
    # A story cannot continue past this fault, so it takes no step that leads into the case.
    is_avoided: bool = False

    @property
    def name(self) -> str:
        """The word for this fault in options and results."""
        return self.case.name.lower().replace("_", "-")


KNOWN: tuple[Fault, ...] = ()
