"""The jobs of an owner in the console. Each one is checked by its effect outside of the browser."""

from __future__ import annotations

import math
import re
import time
from pathlib import Path

import layout
from console_money import pay_member
from console_receivers import add_in_form
from console_site import MARKUP, Site, Tab, other_server
from playwright.sync_api import expect
from program import poll

HISTORY_READINGS = 120


def add_device(tab: Tab, button: str, name: str) -> str:
    """Returns the token of the new device."""
    tab.click(button)
    tab.fill("Name", name)
    tab.click("Add device")
    return tab.copy("Password")


def add_thermometer(tab: Tab) -> str:
    """Sends the first reading with the command of the page, and returns the token."""
    with tab.job("add a thermometer"):
        token = add_device(tab, "Add your first sensor", "Cold room")
        tab.sees("Waiting")
        tab.try_command()
        expect(tab.region("First reading")).to_contain_text("21.4")
    tab.look("connect")
    for protocol in ("HTTP", "InfluxDB"):
        tab.click(protocol)
        tab.try_command()
    expect(tab.region("First reading")).to_contain_text("air: temp")
    return token


def set_alarm(tab: Tab, site: Site, token: str) -> None:
    """The alarm reaches a phone and Home."""
    with other_server() as (url, messages), tab.job("set an alarm"):
        tab.click("Cold room")
        tab.click("Set an alarm")
        expect(tab.front().get_by_label("Value").locator(":checked")).to_have_text("temp")
        tab.fill("Above", "25")
        add_in_form(tab, "Phone", url)
        tab.look("alarm")
        tab.click("Set alarm")
        expect(tab.region("Alarms")).to_contain_text("temp is above 25")
        site.send(token, "cold-room/temp", 26.5)
        poll("the alarm", lambda: "26.5" in str(messages))
        tab.click("Home")
        # A disk that is nearly full has an alarm too.
        alarms = tab.page.get_by_role("region", name="open alarm").get_by_role("listitem")
        expect(alarms.filter(has_not_text="disk")).to_have_text(
            [re.compile("^Cold room: temp has been above 25 since")]
        )


def switch_relay(tab: Tab, site: Site) -> str:
    """Uses only the keyboard. Returns the token."""
    tab.uses_keyboard = True
    with tab.job("switch a relay"):
        token = add_device(tab, "Add device", "Heater")
        tab.click("Open device")
        tab.sees("Nobody yet")
        tab.look("device-empty")
        tab.click("Add a switch")
        tab.click("Add switch")
        tab.click("On")
        assert site.take_command("heater", token) == "on"
        tab.sees("on: sent at")
        tab.sees("You sent power on")
    tab.uses_keyboard = False
    return token


def host_guest(tab: Tab, site: Site, token: str) -> None:
    """The guest reads and switches, until the owner ends the link."""
    with tab.job("give a guest a weekend"):
        tab.click("Heater")
        tab.click("Share")
        tab.fill("Name of the guest", "Weekend guest")
        tab.click("Allow switching")
        tab.click("Share")
        link = tab.copy("Link")
        expect(tab.page.get_by_role("img", name="QR code")).to_be_visible()
        tab.look("link")
        tab.click("Copy and close")
        tab.sees("The link is copied")
        for watts in (1180, 1240, 1210):
            site.send(token, "heater/watts", watts)
        site.call("POST", "flush")
        guest = Tab(tab.run, link)
        guest.sees("3 readings")
        guest.click("Off")
        assert site.take_command("heater", token) == "off"
        guest.sees("off: sent at")
        guest.look("guest")
    with tab.job("end the link of a guest"):
        tab.click("Heater")
        tab.click("End")
        tab.click("End access")
        guest.sees("This link has ended")
    guest.look("guest-ended")
    guest.page.close()
    secret = link.split("#")[1]
    assert not any(secret in url.split("#")[0] for url in guest.requests)
    command = {"device": "heater", "name": "power", "value": "on"}
    assert site.ask(secret, "POST", "/site/v1/guest/commands", command).status == 401
    assert site.call("GET", "shares") == []
    tab.sees("Weekend guest sent power off")
    tab.sees("Weekend guest read watts")


def zoom_and_export(tab: Tab, site: Site, token: str) -> None:
    """A drag selects a part of the readings, and the file has exactly those."""
    now = int(time.time())
    pack = [
        {"n": "temp", "t": now - 600 * at, "v": round(20 + 2 * math.sin(at / 9) + at % 3 / 9, 1)}
        for at in range(HISTORY_READINGS, 0, -1)
    ]
    site.send(token, "cold-room/temp", pack)
    tab.open("device/cold-room?stream=cold-room/temp")
    tab.sees(f"{HISTORY_READINGS + 3} readings")
    tab.look("device")
    layout.drag_across(tab.page.get_by_role("slider"))
    tab.sees(re.compile(r"\b\d\d readings from"))
    with tab.page.expect_download() as download:
        tab.click("Download CSV")
    header, *rows = Path(download.value.path()).read_text().splitlines()
    assert header == "time,temp", header
    tab.sees(f"{len(rows)} readings from")
    tab.click("Reset zoom")
    tab.sees(f"{HISTORY_READINGS + 3} readings")
    export_all(tab)


def export_all(tab: Tab) -> None:
    """The file has each reading, and a cut answer saves none."""
    tab.open("site")
    tab.click("Export readings")
    cut = "time,stream,type,content,data\n"
    tab.page.route("**/readings/export?*", lambda route: route.fulfill(body=cut), times=1)
    tab.click("Export")
    tab.sees("was interrupted")
    with tab.page.expect_download() as download:
        tab.click("Export")
    text = Path(download.value.path()).read_text()
    assert text.count(",cold-room/temp,") == HISTORY_READINGS + 3, text[:2000]
    assert "# end" not in text
    tab.click("Done")


def find_gap(tab: Tab, site: Site) -> None:
    """The chart of a month shows an outage of six hours."""
    token = site.call("POST", "devices", {"name": "month"})["token"]
    now = int(time.time())
    steps = [step for step in range(1400, 0, -1) if not 700 < step < 712]
    for first in range(0, len(steps), 100):
        pack = [{"n": "t", "t": now - 1800 * step, "v": step % 7} for step in steps[first:][:100]]
        site.send(token, "month/t", pack)
    tab.open("device/month?range=30d")
    tab.sees("The line breaks where readings are missing")
    expect(tab.page.locator(".chart .line")).to_have_attribute("d", re.compile("^M[^M]+M[^M]+$"))


def sell_stream(tab: Tab, site: Site) -> None:
    """The offer appears on the market."""
    with tab.job("sell a stream"):
        tab.click("Cold room")
        tab.click("Sell")
        tab.choose("Stream", "temp")
        tab.fill("Price per reading (base units)", "2")
        tab.click("Start selling")
        tab.click("Done")
        expect(tab.region("For sale")).to_contain_text("2 base units per reading")
    assert "cold-room/temp" in str(site.weft.value("market", "list"))


def invite_partner(tab: Tab, site: Site, partner: Site, stranger: Site) -> None:
    """In a full run, the partner joins, gets a share, and invites a site that gets a payment."""
    with tab.job("invite a partner"):
        tab.click("Site")
        tab.click("Invite a partner")
        tab.fill("Name", "Carrier")
        tab.click("Invite")
        flags = tab.copy("Command").removeprefix("weft up ").split()
        tab.click("Done")
        expect(tab.region("Partners")).to_contain_text("Invited")
    if tab.run.is_full:
        with partner.start(*flags):
            expect(tab.region("Partners")).to_contain_text("Connected")
            expect(tab.region("Partners")).to_contain_text("Invited by acme")
            tab.open("device/cold-room")
            tab.click("Share")
            tab.choose("With", "carrier")
            tab.choose("Readings", "All readings")
            tab.click("Share")
            expect(tab.region("Shared with")).to_contain_text("carrier")
            expect(tab.region("Shared with")).to_contain_text("no end")
            expect(tab.page.get_by_role("dialog")).to_have_count(0)
            tab.click("Share")
            tab.choose("With", "carrier")
            tab.choose("Ends", "In a week")
            tab.click("Share")
            expect(tab.region("Shared with")).not_to_contain_text("no end")
            expect(tab.region("Shared with")).to_contain_text("all readings")
            poll("the share", lambda: partner.call("GET", "shares"))
            pay_member(tab, site, partner, stranger)


def include_device(tab: Tab, site: Site) -> None:
    """An earlier reader token opens a new device only after the owner's click."""
    reader = site.weft.value("token", "new", "grafana", "--read", "*")["token"]
    series = "/v1/series?stream=porch/temp"
    tab.open("add")
    tab.fill("Name", "Porch")
    tab.click("Add device")
    site.send(tab.copy("Password"), "porch/temp", 12)
    expect(tab.region("Rights")).to_contain_text("Leaves this device out")
    tab.look("rights")
    assert site.ask(reader, "GET", series).status == 403
    tab.click("Include")
    tab.click("Include device")
    expect(tab.region("Rights")).to_contain_text("Applies to this device")
    assert site.ask(reader, "GET", series).status == 200
    site.weft.run("token", "remove", "grafana").ok()
    site.weft.run("device", "remove", "porch").ok()


def approve_proposal(tab: Tab, site: Site) -> None:
    """The owner's account and the node govern together, so a proposal of the node stays open."""
    owner = site.call("GET", "keys/owner")["account"]
    node = site.call("GET", "keys/node")["account"]
    site.weft.run("network", "set", "governors", owner, node, "--required", "2", "--yes").ok()
    change = ("committee", "weight", "acme", "2", "--key", "site:node", "--yes")
    proposal = site.weft.value(*change)["proposal"]
    with tab.job("approve a proposal"):
        tab.click("Site")
        expect(tab.region("Validators")).to_contain_text("The network now tolerates no outage")
        expect(tab.region("Proposals")).to_contain_text("Set weight 2 for validator acme")
        tab.look("proposal")
        tab.click("Approve")
        tab.sees("Your site signs the approval")
        tab.look("approval")
        tab.click("Approve change")
        expect(tab.region("Validators")).to_contain_text("Weight 2")
        expect(tab.region("Proposals")).to_contain_text("No proposal is open")
    # As after a lost answer.
    assert site.call("POST", f"proposals/{proposal}/approvals") == {"approvals": None}


def save_report(tab: Tab, site: Site) -> None:
    """The program accepts the saved file."""
    with tab.job("save a report"):
        tab.click("Cold room")
        tab.sees("readings from")
        tab.click("Save a report")
        expect(tab.page.get_by_label("Highest allowed")).to_have_value("25")
        tab.look("report")
        with tab.page.expect_download() as download:
            tab.click("Save report")
        tab.sees("Limits exceeded")
        tab.click("Done")
    download.value.save_as(site.weft.folder / "report.html")
    site.weft.run("verify", "report.html", "--committee", "site/genesis.toml").ok()


def import_file(tab: Tab, site: Site) -> None:
    """A file without a zone is refused at first. Its rows then have their own times."""
    file = site.weft.folder / "logger.csv"
    file.write_text(f"Time;Temp;Note\n15.01.2025 14:00;21,4;{MARKUP}\n15.01.2025 14:10;21,6;\n")
    with tab.job("import a file"):
        tab.click("Import")
        tab.front().get_by_label("File", exact=True).set_input_files(file)
        tab.fill("Into", "cold-room/old")
        tab.click("Check file")
        tab.sees("has no time zone")
        tab.look("import")
        tab.fill("Time zone", "Europe/Berlin")
        tab.click("Check file")
        # The browser is in India.
        tab.sees("Line 3: 15 Jan 2025, 18:40:00")
        tab.look("import-preview")
        tab.click("Import 2 readings")
        tab.sees("Imported 2 readings")
        tab.click("Done")
    assert site.weft.value("read", "cold-room/old")["time"] == 1_736_946_600_000


def manage_device(tab: Tab, site: Site, token: str) -> None:
    """Disables and enables the heater, replaces its token, removes it and restores it."""

    def is_accepted(token: str) -> bool:
        return site.ask(token, "POST", "/up/heater/watts", 1200).status < 300

    tab.open("device/heater")
    tab.click("Disable")
    tab.click("Disable")
    tab.sees("Its readings are refused")
    assert not is_accepted(token)
    tab.click("Enable")
    poll("the enabled device", lambda: is_accepted(token))
    tab.click("New token")
    tab.click("Replace token")
    assert is_accepted(tab.copy("Password"))
    assert not is_accepted(token)
    tab.click("Done")
    tab.click("Remove", tab.region("Settings"))
    tab.click("Remove device")
    tab.sees("1 device")
    tab.click("Add")
    tab.fill("Name", "Heater")
    tab.click("Add device")
    tab.click("Open heater")
    tab.click("Restore")
    tab.click("Restore")
    assert is_accepted(tab.copy("Password"))
    tab.click("Done")


def save_backup(tab: Tab, site: Site) -> None:
    """The program restores the saved file with the saved key, and the schedule writes another."""
    tab.open("site")
    with tab.page.expect_download() as key:
        tab.click("Download backup")
    assert site.call("GET", "backups")["key"] is None
    with tab.page.expect_download() as download:
        tab.click("I have stored the key")
    flags = ("--to=restored", f"--backup-key={key.value.path()}")
    site.weft.run("restore", str(download.value.path()), *flags).ok()
    assert site.call("GET", "status")["last_backup"] is None
    tab.click("I have stored it")
    poll("the time of the backup", lambda: site.call("GET", "status")["last_backup"])
    folder = site.weft.folder / "daily"
    tab.click("Back up daily")
    tab.fill("Folder", str(folder))
    tab.click("Save")
    tab.sees("is on the disk of the site")
    tab.click("Done")
    tab.sees(f"Daily into {folder}")
    poll("the first daily backup", lambda: list(folder.glob("*.backup")))
