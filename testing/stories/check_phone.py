"""Checks of the phone, a receiver that works: what a site notices must arrive there."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from model_incidents import PHONE
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company
    from story import Story


def reports_with(story: Story, company: Company, **fields: object) -> list[Any]:
    """Returns the reports with these fields that the phone has got. The oldest is first."""
    reports = story.host(company).phone_reports()
    return [it for it in reports if all(it.get(name) == fields[name] for name in fields)]


def require_report(story: Story, company: Company, **fields: object) -> None:
    """If the site knows the phone, a report with these fields arrives."""

    def probe() -> Iterator[Violation]:
        if not reports_with(story, company, **fields):
            yield Violation(Rule.HEARD, f"the phone of {company.name} has no report with {fields}")

    if PHONE in company.folder.receivers:
        story.check(probe)


def require_problem(story: Story, company: Company, subject: str) -> None:
    """If the site knows the phone, an alarm about this problem is open there."""

    def probe() -> Iterator[Violation]:
        reports = reports_with(story, company, kind="site", subject=subject)
        events = [it["event"] for it in reports if it["event"] != "notice"]
        if events[-1:] != ["alarm"]:
            text = f"the phone of {company.name} has no open alarm about {subject}, but {events}"
            yield Violation(Rule.HEARD, text)

    if PHONE in company.folder.receivers:
        story.check(probe)
