"""Checks of reports: verdict and figures are those of a reader who knows all readings."""

from __future__ import annotations

import math
from dataclasses import replace
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from model import HOUR_MS, NEVER, Reading
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

LIMIT = -15
# The exit code of a verification whose limits are not kept.
NOT_KEPT = 7
# A longer time without a reading is a gap, unless somebody permits it.
GAP_MS = 25 * HOUR_MS
# A gap up to this length fails no verification, whatever the rhythm of the sensor.
EXCUSED_GAP_MS = 3_600_000


def likely_time(reading: Reading) -> int:
    """The middle of the possible times. The earliest one can precede those of older readings."""
    return (reading.earliest + reading.latest) // 2


def time_outside(readings: list[Reading], since: int, until: int) -> int:
    """Returns the ms above the limit. A value holds until the next one, also into the period."""
    ordered = sorted(readings, key=likely_time)
    ends = [likely_time(reading) for reading in ordered[1:]] + [NEVER]
    return sum(
        max(0, min(end, until) - max(likely_time(reading), since))
        for reading, end in zip(ordered, ends)
        if reading.value > LIMIT
    )


def is_inserted(reading: Reading, earlier: list[Reading]) -> bool:
    """Whether the time of a reading can lie between those of the readings that came before."""
    has_older = any(it.earliest <= reading.latest for it in earlier)
    return has_older and any(it.latest >= reading.earliest for it in earlier)


def _has_gap(report: Any, readings: list[Reading]) -> bool:
    period = report["figures"]["period"]
    within = [it for it in readings if it.touches(period["from"], period["to"])]
    pairs = pairwise(sorted(within, key=likely_time))
    return any(later.earliest - earlier.latest > GAP_MS for earlier, later in pairs)


def compare_exit_code(report: Any, code: int, readings: list[Reading]) -> Iterator[Violation]:
    """Compares a verification with limits. `compare_report` checks the verdict itself."""
    figures = report["figures"]
    longest = figures["longest_gap"]
    permitted = min(max(figures["max_gap_ms"], EXCUSED_GAP_MS), GAP_MS)
    has_gap = longest["to"] - longest["from"] > permitted or _has_gap(report, readings)
    is_broken = "Limits exceeded" in report["verdict"] or report["tone"] == "bad"
    is_kept = bool(figures["series"]) and not is_broken and not has_gap
    if is_kept != (code == 0):
        yield Violation(Rule.GREEN, f"the verification of {report['verdict']!r} ends with {code}")


def compare_findings(report: Any, sent: list[Reading], owner: str) -> Iterator[Violation]:
    """Compares with all readings that the stream ever got, in their order."""
    topics = {finding["topic"] for finding in report["findings"]}
    has_insertion = any(is_inserted(it, sent[:index]) for index, it in enumerate(sent))
    proved = report["owner"] and report["owner"]["address"]
    for holds, text in (
        # Each period of a story begins before its sites do.
        ("Late count" in topics and report["tone"] != "good", "hides that the count began late"),
        ("Future" not in topics, "has readings from the future, which a site must correct"),
        ("Inserted" not in topics or has_insertion, "calls readings inserted that came in order"),
        (proved == owner, f"proves the owner {proved}, not {owner}"),
    ):
        if not holds:
            yield Violation(Rule.FINDINGS, f"the report {text}: {report['findings']}")


def compare_report(
    report: Any, readings: list[Reading], *, is_damaged: bool
) -> Iterator[Violation]:
    """Compares a report that calls its evidence complete."""
    figures = report["figures"]
    since = figures["period"]["from"]
    until = figures["period"]["to"]

    def differs(name: str, shown: object, expected: object) -> Violation:
        text = f"the report says {report['verdict']!r}, with {name} {shown}, not {expected}"
        return Violation(Rule.FIGURES, text)

    possible = [it for it in readings if it.touches(since, until)]
    values = [it.value for it in possible if it.is_certain and it.is_within(since, until)]
    if not len(values) <= figures["readings"] <= len(possible):
        yield differs("the count", figures["readings"], len(values))
        return
    if not possible and report["verdict"].startswith("Readings within"):
        yield Violation(Rule.FIGURES, "a period without readings is called within the limits")
    if "no gap" in report["verdict"] and _has_gap(report, readings):
        yield Violation(Rule.GREEN, f"over a day without a reading gets {report['verdict']!r}")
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

    earlier = [it for it in readings if it.latest < since]
    held = series["held"]
    if held is None and (is_damaged or not all(it.is_certain for it in earlier)):
        readings = possible
    elif held and all(it.latest < held["time"] for it in earlier):
        # The count also has the readings of an earlier device with this name.
        time = held["time"]
        first = replace(possible[0], value=held["value"], earliest=time, latest=time)
        readings = [*possible, first]
    outside = time_outside(readings, since, until)
    uncertainty = sum(it.latest - it.earliest for it in possible)
    tolerance = report["settings"]["choices"]["tolerance_ms"] or 0
    is_too_long = any(it["to"] - it["from"] > tolerance for it in series["excursions"])
    is_exceeded = "Limits exceeded" in report["verdict"]
    if abs(series["outside_ms"] - outside) > uncertainty:
        yield differs("the ms outside the limits", series["outside_ms"], outside)
    elif (is_too_long and not is_exceeded) or (is_exceeded and not outside):
        text = f"the report says {report['verdict']!r} of {outside} ms outside the limits"
        yield Violation(Rule.FIGURES, text)
