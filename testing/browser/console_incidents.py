"""Incidents in the console: from a message at night to the note that the owner finds later."""

from __future__ import annotations

from console_site import Site, Tab, other_server
from playwright.sync_api import expect
from program import poll

NOTE = "The door was <b>ajar</b>.\nClosed it, and moved the fish."


def check_incidents(owner: Tab, site: Site) -> None:
    """A viewer acknowledges a thaw, and the owner edits, pauses and finds the note."""
    token = site.weft.value("device", "new", "chiller")["token"]
    site.send(token, "chiller/air", {"temperature": 4})
    with other_server() as (url, messages):
        site.weft.run("receiver", "add", "on-call", "--post", url).ok()
        rule = ("chiller/air", "--field=temperature", "--above=8", "--to=on-call")
        site.weft.run("alarm", "add", "warm", *rule).ok()
        for value in (9, 12.5, 11):
            site.send(token, "chiller/air", {"temperature": value})
        [alarm] = poll("the alarm", lambda: [it for it in messages if it["data"].get("rule")])
        _acknowledge_at_night(owner, site, alarm["data"]["link"])
        _change_rule(owner)
        site.send(token, "chiller/air", {"temperature": 5})
        _find_note(owner)

        def events() -> list[str]:
            return [it["data"]["event"] for it in messages if it["data"].get("rule")]

        poll("one alarm and its recovery", lambda: events() == ["alarm", "recovery"])
        site.weft.run("alarm", "remove", "warm").ok()
        site.weft.run("receiver", "remove", "on-call").ok()


def _acknowledge_at_night(owner: Tab, site: Site, link: str) -> None:
    """The phone has no login yet, and still ends at the incident."""
    phone = Tab(owner.run, link)
    phone.sees("The alarm opens once this browser is logged in")
    phone.look("incident-login")
    code = site.call("POST", "login-codes", {"name": "night", "role": "viewer"})
    phone.fill("Login link", code["links"][0])
    phone.click("Continue")
    expect(phone.region("Facts")).to_contain_text("12.5")
    phone.look("incident")
    assert not phone.controls() & {"Pause rule", "Forget sensor"}
    phone.fill("Note (optional)", NOTE)
    phone.click("Acknowledge")
    expect(phone.region("Notes")).to_contain_text("Acknowledged by night")
    phone.look("incident-acknowledged")
    assert phone.refused == []
    phone.page.close()
    site.call("DELETE", "logins/night")


def _change_rule(owner: Tab) -> None:
    owner.open("alarms")
    expect(owner.region("Open")).to_contain_text("Closed it")
    owner.look("alarms")
    owner.open("device/chiller")
    owner.sees("Acknowledged by night")
    owner.click("Pause")
    owner.choose("For", "2 h")
    owner.click("Pause rule")
    expect(owner.region("Alarms")).to_contain_text("Paused until")
    owner.look("paused-rule")
    owner.click("Resume")
    owner.click("Edit")
    owner.fill("Above", "7")
    owner.fill("Ends after good readings of (minutes)", "0")
    owner.choose("Remind until somebody acknowledges", "Every 15 min")
    owner.look("edit-rule")
    owner.click("Save alarm")
    expect(owner.region("Alarms")).to_contain_text("Reminds every 15 min")
    expect(owner.region("Alarms")).to_contain_text("temperature is above 7")


def _find_note(owner: Tab) -> None:
    owner.open("alarms?search=no+such+note")
    owner.sees("No incident has this text")
    owner.fill("Find a note, a rule or a stream", "FISH")
    found = owner.region("History").get_by_role("listitem")
    expect(found).to_contain_text("night: The door was <b>ajar</b>")
    owner.look("history")
    found.get_by_role("link").click()
    expect(owner.region("Facts")).to_contain_text("Above 8")
    owner.look("incident-ended")
