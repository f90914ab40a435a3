"""Receivers in the console: a mistake is corrected in its dialog, and no page gets a secret."""

from __future__ import annotations

from console_site import Site, Tab, other_server
from playwright.sync_api import expect

SECRET = "T0P-SECRET"


def add_in_form(tab: Tab, name: str, url: str) -> None:
    """Adds a topic of ntfy from the form of an alarm, which then has it selected."""
    tab.click("Add a receiver", tab.front().get_by_role("group", name="Tell"))
    tab.fill("Name", name)
    tab.fill("URL", url + "topic")
    tab.click("Test and save")
    expect(tab.page.locator("dialog[open]")).to_have_count(1)


def check_receivers(tab: Tab, site: Site) -> None:
    """Adds, corrects, tests and removes a receiver. Port 9 of this machine is closed."""
    receivers = tab.region("Receivers")
    with other_server() as (url, messages):
        tab.open("site")
        tab.click("Add a receiver", receivers)
        tab.fill("Name", "Night shift")
        tab.choose("Send by", "E-mail")
        tab.fill("To", "night@example.org")
        tab.fill("Mail server", "127.0.0.1:9")
        tab.click("Self-signed server")
        tab.fill("Certificate", "no certificate")
        tab.click("Test and save")
        tab.sees("no X.509 certificate")
        tab.click("Self-signed server")
        tab.click("Test and save")
        tab.sees("test message failed")
        assert "night-shift" not in str(site.call("GET", "receivers"))
        tab.look("receiver-mail")
        tab.choose("Send by", "Push message with ntfy")
        tab.fill("URL", url + SECRET)
        tab.click("Test and save")
        expect(tab.page.locator("dialog[open]")).to_have_count(0)
        entry = tab.entry("Gets alarms").filter(has_text="night-shift")
        expect(entry).to_contain_text("ntfy at 127.0.0.1")
        tab.look("receivers")
        assert (messages[0]["topic"], messages[0]["title"]) == (SECRET, "[acme] NOTICE")

        tab.click("Change", entry)
        expect(tab.front().get_by_label("URL", exact=True)).to_be_empty()
        tab.fill("URL", "http://127.0.0.1:9/wrong")
        tab.click("Test and save")
        tab.sees("test message failed")
        tab.click("Cancel")
        site.weft.run("receiver", "test", "night-shift").ok()
        assert SECRET not in tab.page.content() + str(site.call("GET", "receivers"))
        tab.click("Remove", entry)
        tab.click("Remove receiver")
        expect(receivers).not_to_contain_text("night-shift")
