"""Tests of the comparison: each kind of break is found, and what may change is none."""

from __future__ import annotations

import unittest
from typing import Any

from expect import breaks, shape, stable
from site_promises import before, promised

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

    def test_equal_names(self) -> None:
        """Each item counts, although another one has its name."""
        series = [{"name": "air", "n": 1}, {"name": "air", "n": 2}]
        self.assertEqual(list(breaks(series, series)), [])
        self.assertEqual(len(list(breaks(series, series[1:]))), 2)


class SiteAnswers(unittest.TestCase):
    """Compares the answers of a site, whose recording has ended at commit 10."""

    def differ(self, recorded: Any, present: Any) -> bool:
        """Tells whether the check would fail."""
        return any(breaks(promised(recorded, 10), promised(present, 10)))

    def test_what_counts(self) -> None:
        """An absence, a word, the text of a reading and a stored position are promised."""
        for recorded, present in [
            ({"until": None}, {"until": 5}),
            ({"erased": []}, {"erased": [1]}),
            ({"cause": "above"}, {"cause": "below"}),
            ({"content_type": 0, "text": "air t=1"}, {"content_type": 0, "text": "air t=2"}),
            ({"commit": 10, "cursor": 1}, {"commit": 10, "cursor": 2}),
        ]:
            self.assertTrue(self.differ(recorded, present), recorded)

    def test_what_may_change(self) -> None:
        """Sentences, advice and new positions are not."""
        for recorded, present in [
            ({"cause": "too warm"}, {"cause": "too hot"}),
            ({"warnings": []}, {"warnings": ["add a backup"]}),
            ({"commit": 12, "cursor": 1}, {"commit": 11, "cursor": 2}),
        ]:
            self.assertFalse(self.differ(recorded, present), recorded)

    def test_later_items(self) -> None:
        """Only what was added after the recording is removed."""
        items = [{"time": 4}, {"time": 5}, {"time": 4, "incident": 6}, "row"]
        self.assertEqual(before({"output": items}, 5), {"output": [{"time": 4}, "row"]})


if __name__ == "__main__":
    unittest.main()
