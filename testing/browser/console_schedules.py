"""Scheduled reports in the console."""

from __future__ import annotations

from typing import TYPE_CHECKING

from program import poll

if TYPE_CHECKING:
    from console_site import Site, Tab


def schedule_reports(tab: Tab, site: Site) -> None:
    """A chosen value with its limit gets a schedule, which writes last week's folder and ends."""
    folder = site.weft.folder / "weekly"
    tab.open("site")
    tab.click("Schedule reports")
    tab.page.get_by_label("Period").select_option("week")
    tab.page.get_by_label("Begin with").select_option("last")
    tab.page.get_by_role("group", name="Values").get_by_role("checkbox").first.check()
    tab.page.get_by_label("Highest allowed").fill("8")
    # The temporary folder of a machine can be longer than the field.
    tab.fill("Write into a folder", "/mnt/reports")
    tab.look("schedule-form")
    tab.fill("Write into a folder", str(folder))
    tab.page.get_by_role("button", name="Save", exact=True).click()
    [schedule] = poll("the schedule", lambda: site.call("GET", "report-schedules"))
    assert [(value["max"], schedule["every"]) for value in schedule["values"]] == [(8, "week")]
    # In the first hours of a week, the last one is not due yet.
    if schedule["deliveries"][0]["due"] or schedule["deliveries"][0]["last"]:
        poll("the summary", lambda: list(folder.glob("[!.]*/summary.txt")))
    tab.page.reload()
    tab.sees(f"Into {folder}")
    section = tab.page.get_by_role("region", name="Scheduled reports")
    section.get_by_role("button", name="End").click()
    tab.page.get_by_role("dialog").get_by_role("button", name="End").click()
    tab.sees("No reports are sent by themselves")
