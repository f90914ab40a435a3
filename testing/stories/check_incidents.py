"""Checks of incidents: each excursion is exactly one, with its peak, its end and its notes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company
    from model_incidents import Watch
    from story import Story


def is_exact(company: Company, watch: Watch) -> bool:
    """Whether the model knows the incidents. An erasure can end one, and let another begin."""
    # After a restore, the rule can meet a disclosed reading that the site has lost.
    if any(it.is_disclosed and not it.is_certain for it in company.folder.of_stream(watch.stream)):
        return False
    return all(stream != watch.stream for stream, _, _ in company.folder.erasures)


def incidents_of(story: Story, company: Company, rule: str) -> list[Any]:
    """Returns the incidents of a rule. The oldest is first."""
    page = story.get(company, f"/site/v1/incidents?rule={rule}&limit=500")
    return list(reversed(page["incidents"]))


def check_incidents(story: Story, company: Company) -> None:
    """Compares the incidents of each rule with the excursions of the model."""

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
            if is_exact(company, watch) and listed != expected:
                yield Violation(Rule.INCIDENTS, f"{watch.name} has {listed}, not {expected}")

    story.check(probe)
