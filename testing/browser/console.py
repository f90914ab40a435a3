"""Drives the console of a real site in Chromium, from the link that `weft up` prints."""

from __future__ import annotations

import argparse
import re
import shutil
import sys
import tempfile
import time
from pathlib import Path

import console_guards as guards
import console_incidents as incidents
import console_jobs as jobs
import console_journal as journal
import console_money as money
import console_receivers as receivers
import console_roles as roles
import console_stamps as stamps
import console_values as values
import layout
from console_schedules import schedule_reports
from console_site import PATIENCE_MS, Run, Site, Tab
from playwright.sync_api import expect, sync_playwright

# Each page, with a text that it has once it is complete.
PAGES = {
    "": "Heater",
    "money": "Closing balance",
    "site": "This browser",
    "device/heater": "readings from",
}


def check_site(run: Run, program: Path, folder: Path) -> None:
    """Does the jobs of an owner, tries the guards, and stops the site under an open page."""
    site = Site(program, folder / "acme")
    with site.start("--name", "acme", "--set=access.local=none"):
        tab = Tab(run, site.ready["console"])
        tab.sees("Your site is running")
        for route, text in (("", "first sensor"), ("add", "Add a device"), ("site", "No partners")):
            tab.open(route)
            tab.sees(text)
            tab.look(f"{route or 'home'}-empty")
        thermometer = jobs.add_thermometer(tab)
        jobs.set_alarm(tab, site, thermometer)
        receivers.check_receivers(tab, site)
        relay = jobs.switch_relay(tab, site)
        jobs.host_guest(tab, site, relay)
        guards.check_lost_answer(tab, site, relay)
        jobs.zoom_and_export(tab, site, thermometer)
        jobs.sell_stream(tab, site)
        shop = money.pay_address(tab, site)
        money.check_lost_payments(tab, site, shop)
        money.check_refused_payments(tab, site, shop)
        jobs.invite_partner(
            tab, site, Site(program, folder / "carrier"), Site(program, folder / "depot")
        )
        jobs.include_device(tab, site)
        jobs.save_report(tab, site)
        schedule_reports(tab, site)
        jobs.import_file(tab, site)
        jobs.approve_proposal(tab, site)
        if run.is_full:
            jobs.manage_device(tab, site, relay)
            jobs.save_backup(tab, site)
            stamps.check_stamps(tab, site)
            check_pages_offline(tab)
        check_explorer(tab)
        guards.check_logins(tab, site, site.ready["console"])
        roles.check_staff(tab, site)
        roles.check_shop(tab, site)
        if run.is_full:
            roles.check_end_of_login(tab, site)
            roles.check_links(tab, site)
        guards.check_other_origin(tab, site)
        guards.check_guests(site)
        guards.check_markup(tab, site)
        guards.check_rooms(tab, site)
        jobs.find_gap(tab, site)
        values.check_values(tab, site)
        incidents.check_incidents(tab, site)
        journal.check_journal(tab, site)
        guards.check_fleet(tab, site, 1000 if run.is_full else 30)
    tab.sees("The site does not answer")
    tab.look("stopped")
    with site.start():
        expect(tab.page.locator("#trouble")).to_be_empty()
        tab.sees("Cold room")
        tab.page.close()


def check_pages_offline(tab: Tab) -> None:
    """Each page says that it is cut off, and recovers."""
    for route, text in PAGES.items():
        name = route.split("/")[0] or "home"
        tab.open(route)
        tab.sees(text)
        tab.look(f"{name}-full")
        tab.page.context.set_offline(True)
        tab.sees("Not up to date")
        tab.look(f"{name}-cut-off")
        tab.page.context.set_offline(False)
        expect(tab.page.locator("#trouble")).to_be_empty()


def check_explorer(tab: Tab) -> None:
    """The login opens the explorer too, which hides internal streams, and leads back."""
    tab.open("site")
    tab.click("Open explorer")
    tab.sees(re.compile("per second|Newest transaction:"))
    expect(tab.page.get_by_text("No transactions yet")).to_be_hidden()
    tab.click("Streams")
    streams = tab.region("Streams")
    expect(streams).to_contain_text("cold-room/temp")
    expect(streams).not_to_contain_text("weft-gateway")
    tab.page.get_by_role("link", name="Show internal streams").click()
    expect(streams).to_contain_text("weft-gateway")
    assert not any("login_" in url for url in tab.requests)
    tab.click("Console")
    tab.sees("Cold room")


def check_demo(run: Run, program: Path, folder: Path) -> None:
    """The link of `weft dev` logs in. Its open node gets no private reading."""
    site = Site(program, folder / "demo")
    flags = ("--nodes", "1", "--quiet", "--api-port", str(site.port))
    with site.weft.serve("ready", "dev", *flags) as dev:
        node = site.url
        site.url = dev.ready["gateway"]["http"]
        tab = Tab(run, dev.ready["console"])
        token = jobs.add_device(tab, "Add device", "Cold room")
        tab.try_command()
        jobs.set_alarm(tab, site, token)
        tab.click("Cold room")
        tab.sees("Lowest 21.4, highest 26.5")
        assert tab.page.request.get(f"{node}/v1/series?stream=cold-room/*").json()["series"] == []
        tab.click("Share")
        tab.choose("Readings", "All readings")
        tab.click("Share")
        Tab(run, tab.copy("Link")).sees("Lowest 21.4, highest 26.5")

        for value in (3, 5, 4):
            site.send(dev.ready["gateway"]["token"], "thermo-1/temp", value)
        tab.open("device/thermo-1")
        tab.sees("3 readings")
        tab.look("demo")
        with tab.page.expect_download() as download:
            tab.click("Download CSV")
        assert len(Path(download.value.path()).read_text().splitlines()) == 4
        tab.open("site")
        tab.sees("Device token thermo-1")
        tab.click("Open explorer")
        tab.click("Market")
        tab.sees("Your bill and key")
        tab.click("Streams")
        expect(tab.page).to_have_url(f"{node}/#/streams")
        tab.page.goto(f"{node}/#/stream/thermo-1%2Ftemp")
        layout.drag_across(tab.page.get_by_role("slider"))
        expect(tab.region("Chart")).not_to_contain_text("3 readings")
        tab.click("Reset zoom")
        tab.sees("3 readings")


def main() -> int:
    """Returns 1 if a page has a fault."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--weft", type=Path, required=True)
    parser.add_argument("--full", action="store_true", help="all screens, a fleet and a demo")
    parser.add_argument("--pictures", type=Path)
    parser.add_argument("--files", type=Path, help="take scripts and styles from this checkout")
    options = parser.parse_args()
    began = time.monotonic()
    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright, tempfile.TemporaryDirectory() as folder:
        flags = ["--no-proxy-server", f"--host-resolver-rules=MAP {guards.OTHER_NAME} 127.0.0.1"]
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
        run = Run(browser, options.full, options.pictures, options.files, faults=[])
        try:
            check_site(run, options.weft, Path(folder))
            if run.is_full:
                check_demo(run, options.weft, Path(folder))
        finally:
            for fault in run.faults:
                print(f"WRONG  {fault}")
    print(f"console: {len(run.faults)} faults in {time.monotonic() - began:.0f} s")
    return min(len(run.faults), 1)


if __name__ == "__main__":
    sys.exit(main())
