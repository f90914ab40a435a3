"""Checks of reports: verdict and figures are those of a reader who knows all readings."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

from model import NEVER, Reading
from rules import Case, Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

LIMIT = -15


def time_outside(readings: list[Reading], since: int, until: int) -> int:
    """Returns the ms above the limit. A value holds until the next one, also into the period."""
    ordered = sorted(readings, key=lambda reading: reading.earliest)
    ends = [reading.earliest for reading in ordered[1:]] + [NEVER]
    return sum(
        max(0, min(end, until) - max(reading.earliest, since))
        for reading, end in zip(ordered, ends)
        if reading.value > LIMIT
    )


def compare_report(report: Any, readings: list[Reading]) -> Iterator[Violation]:
    """Compares a report that calls its evidence complete."""
    figures = report["figures"]
    since = figures["period"]["from"]
    until = figures["period"]["to"]
    cases = frozenset[Case]()

    def differs(name: str, shown: object, expected: object) -> Violation:
        text = f"the report says {report['verdict']!r}, with {name} {shown}, not {expected}"
        return Violation(Rule.FIGURES, text, cases)

    possible = [it for it in readings if it.touches(since, until)]
    values = [it.value for it in possible if it.is_certain and it.is_within(since, until)]
    if not len(values) <= figures["readings"] <= len(possible):
        yield differs("the count", figures["readings"], len(values))
        return
    if not possible and report["verdict"].startswith("Readings within"):
        yield Violation(Rule.FIGURES, "a period without readings is called within the limits")
    if not values or len(values) < len(possible):
        return
    [series] = figures["series"]
    for name, shown, expected in (
        ("the minimum", series["minimum"]["value"], min(values)),
        ("the maximum", series["maximum"]["value"], max(values)),
        ("the mean", series["mean"], sum(values) / len(values)),
    ):
        if not math.isclose(shown, expected):
            yield differs(name, shown, expected)

    outside = time_outside(readings, since, until)
    without_start = time_outside(possible, since, until)
    tolerance = sum(it.latest - it.earliest for it in possible)
    omits_start = abs(series["outside_ms"] - without_start) <= tolerance
    if omits_start and outside != without_start:
        cases = frozenset([Case.BEGINS_OUTSIDE])
    if abs(series["outside_ms"] - outside) > tolerance:
        yield differs("the ms outside the limits", series["outside_ms"], outside)
    elif report["verdict"].startswith("Limits exceeded") != (outside > 0):
        text = f"the report says {report['verdict']!r} of {outside} ms outside the limits"
        yield Violation(Rule.FIGURES, text, cases)
