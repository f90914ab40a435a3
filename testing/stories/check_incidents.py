"""Checks of incidents: each excursion is exactly one, with its peak, end, notes and alarm."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from check_phone import reports_with
from model_incidents import PHONE
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company
    from model_incidents import Watch
    from story import Story

# The default delay of a recovery, and the time that a rule counts in one tick.
DELAY_S = 300
TICK_S = 2


def is_exact(company: Company, watch: Watch) -> bool:
    """Whether the model knows the incidents. An erasure can end one, and let another begin."""
    # After a restore, the rule can meet a disclosed reading that the site has lost.
    if any(it.is_disclosed and not it.is_certain for it in company.folder.of_stream(watch.stream)):
        return False
    return all(stream != watch.stream for stream, _, _ in company.folder.erasures)


def incidents_of(story: Story, company: Company, rule: str) -> list[Any]:
    """Returns the incidents of a rule, without those of an overdue sensor. The oldest is first."""
    page = story.get(company, f"/site/v1/incidents?rule={rule}&limit=500")
    return [it for it in reversed(page["incidents"]) if it["cause"] != "silence"]


def check_incidents(story: Story, company: Company) -> None:
    """Compares the incidents of each rule with the excursions of the model."""
    for watch in company.folder.watches.values():
        _pass_delay(story, company, watch)
        for excursion in watch.excursions:
            if excursion.is_due is None:
                is_heard = PHONE in company.folder.receivers and watch.calls_phone()
                excursion.is_due = is_heard and not watch.may_be_paused

    def probe() -> Iterator[Violation]:
        for watch in company.folder.watches.values():
            incidents = incidents_of(story, company, watch.name)
            peaks = [it["peak"] and it["peak"]["value"] for it in incidents]
            kept = {reading.value for reading in company.folder.of_stream(watch.stream)}
            for peak in set(filter(None, peaks)) - kept:
                yield Violation(Rule.INCIDENTS, f"an incident of {watch.name} still has {peak}")
            listed = [
                (peak, it["open"], it["ending"], [said["note"] for said in it["acknowledgements"]])
                for peak, it in zip(peaks, incidents, strict=True)
            ]
            expected = [
                (max(it.values, default=None), it.ending is None, it.ending, it.notes)
                for it in watch.excursions
            ]
            if not is_exact(company, watch):
                continue
            if listed != expected:
                yield Violation(Rule.INCIDENTS, f"{watch.name} has {listed}, not {expected}")
            else:
                yield from _compare_alarms(story, company, watch, incidents)

    story.check(probe)


def _pass_delay(story: Story, company: Company, watch: Watch) -> None:
    """Lets the delay of a recovery pass. A rule counts no skipped time, so it takes many ticks."""
    if not watch.is_recovering:
        return
    watch.is_recovering = False
    end = time.monotonic() + story.patience
    with story.lab.transcript.aside():
        # Each request also wakes the timers of the site.
        while any(it["open"] for it in incidents_of(story, company, watch.name)):
            if time.monotonic() > end:
                break
            story.lab.advance(TICK_S)
    story.lab.transcript.add("sleep", str(DELAY_S))


def _compare_alarms(
    story: Story, company: Company, watch: Watch, incidents: list[Any]
) -> Iterator[Violation]:
    reports = reports_with(story, company, rule=watch.name)
    if reports and not watch.calls_phone():
        yield Violation(Rule.QUIET, f"{watch.name} names {watch.receiver}, but sends {reports[0]}")
    heard = {it.get("incident") for it in reports if it["event"] == "alarm"}
    for excursion, incident in zip(watch.excursions, incidents, strict=True):
        if excursion.is_due and str(incident["id"]) not in heard:
            yield Violation(Rule.HEARD, f"the phone lacks the alarm {incident} of {watch.name}")
