"""Tests of the comparison: each kind of break is found, and what may change is none."""

from __future__ import annotations

import unittest
from typing import Any

from expect import breaks, shape, stable

FIRST = {"id": "a1", "time": 1, "ready": True, "next": None, "items": [{"name": "x", "n": 5}]}
SECOND = {**FIRST, "id": "b2", "time": 2}


def found(present: dict[str, Any]) -> list[str]:
    """Compares with the recording of two runs."""
    return [line.split(":")[0] for line in breaks(stable(FIRST, SECOND), present)]


class Comparison(unittest.TestCase):
    """Compares one answer with its recording."""

    def test_what_may_change(self) -> None:
        """Fields are added, values that differed before differ again, lists with names grow."""
        more = [{"name": "y"}, {"name": "x", "n": 5, "unit": "ms"}]
        self.assertEqual(found({**FIRST, "id": "c3", "next": "do it", "items": more, "new": 1}), [])

    def test_each_break(self) -> None:
        """A field vanishes, changes its type or its stable value; an item vanishes."""
        without = {name: value for name, value in FIRST.items() if name != "id"}
        for present, place in [
            (without, ".id"),
            ({**FIRST, "time": "1"}, ".time"),
            ({**FIRST, "ready": False}, ".ready"),
            ({**FIRST, "ready": 1}, ".ready"),
            ({**FIRST, "items": {}}, ".items"),
            ({**FIRST, "items": [{"name": "y", "n": 5}]}, ".items.x"),
            ({**FIRST, "items": [{"name": "x", "n": 6}]}, ".items.x.n"),
        ]:
            self.assertEqual(found(present), [place])

    def test_lists_of_any_length(self) -> None:
        """Every item has the type of the recorded one, and there is one."""
        recorded = shape([{"n": 1}])
        self.assertEqual(list(breaks(recorded, [{"n": 2}, {"n": 3, "m": 4}])), [])
        self.assertEqual(len(list(breaks(recorded, [{"n": 2}, {"m": 4}]))), 1)
        self.assertEqual(len(list(breaks(recorded, []))), 1)


if __name__ == "__main__":
    unittest.main()
