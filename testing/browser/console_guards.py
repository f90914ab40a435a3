"""The guards of the console: logins, other origins, the rights of guests, markup and limits."""

from __future__ import annotations

import json
import secrets
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from console_site import MARKUP, Site, Tab, other_server
from playwright.sync_api import Route, expect
from program import ask

# A name of this machine that the browser does not take for loopback.
OTHER_NAME = "site.test"
# Session, status, currency and overview.
HOME_ROUTES = 4
# Few enough that a request ends within the patience of the test.
LIST_DEVICES = 100
PAGE_DEVICES = 24
PAGE_CREDENTIALS = 10

FOREIGN_REQUESTS = """async (site) => {
  const options = { method: "POST", body: '{"name":"foreign"}', credentials: "include" };
  await fetch(`${site}/site/v1/devices`, { ...options, mode: "no-cors" });
  const read = await fetch(`${site}/site/v1/overview`).then(() => true, () => false);
  return [read, document.cookie, localStorage.length];
}"""


def check_logins(tab: Tab, site: Site, used_link: str) -> None:
    """A link works once and only over TLS, a preview does not use it, and a login can end."""
    other = Tab(tab.run, used_link)
    other.sees("This link was used already")
    other.look("logged-out")
    links = site.weft.value("login", "--browser", "phone", "--role=owner")["links"]
    plain, encrypted = (link.replace("127.0.0.1", OTHER_NAME) for link in links)
    other.page.goto(plain)
    other.sees("This page needs HTTPS")
    other.page.goto(encrypted)
    other.sees("This link works once")
    assert len(site.call("GET", "logins")) == 1
    other.click("Log in")
    other.sees("Cold room")
    assert "login=" not in other.page.url
    tab.open("site")
    tab.click("End", tab.entry("Login phone"))
    tab.click("End login")
    tab.click("Done")
    other.sees("The login of this browser has ended")
    other.page.close()
    # The site's further addresses are those of this machine's interfaces.
    for host in site.call("GET", "status")["hosts"][1:2]:
        answer = ask(f"http://{host}:{site.port}", "GET", "/console")
        assert answer.headers["location"] == f"https://{host}:{site.ports['https']}/console"


def check_other_origin(tab: Tab, site: Site) -> None:
    """A page at another port of the same host gains nothing in the owner's browser."""
    with other_server() as (url, _):
        tab.page.goto(url)
        assert tab.page.evaluate(FOREIGN_REQUESTS, site.url) == [False, "", 0]
    assert site.call("GET", "overview?filter=foreign")["total"] == 0
    answer = tab.page.goto(f"{site.url}/console")
    assert answer is not None
    assert "frame-ancestors 'none'" in answer.headers["content-security-policy"]


def check_guests(site: Site) -> None:
    """All guests have one account, and yet each link has only its own rights."""
    commands = {"power": {"values": ["on"], "payload": "pin-77 {value}"}, "reset": {}}
    site.call("PATCH", "devices/cold-room", {"commands": commands})

    def link(**terms: str) -> str:
        return str(site.call("POST", "links", terms)["url"].split("#")[1])

    switcher = link(device="cold-room", commands="power", guest=MARKUP)
    reader = link(device="cold-room")
    neighbour = link(device="heater", commands="*")
    for secret, name in ((reader, "power"), (neighbour, "power"), (switcher, "reset")):
        command = {"device": "cold-room", "name": name, "value": "on" if name == "power" else None}
        assert site.ask(secret, "POST", "/site/v1/guest/commands", command).status == 409
        assert site.ask(secret, "POST", "/site/v1/commands", command).status == 401
    logged = site.call("GET", "devices/cold-room/accesses")
    assert not any(access["command"] for access in logged), logged
    shown = site.ask(switcher, "GET", "/site/v1/guest/share").body
    assert list(json.loads(shown)["commands"]) == ["power"]
    assert b"pin-77" not in shown
    assert b"cold-room" not in site.ask(neighbour, "GET", "/site/v1/guest/series?stream=*").body


def check_markup(tab: Tab, site: Site) -> None:
    """Markup in a name, a topic, a field and a value stays text, and a formula is guarded."""
    token = site.call("POST", "devices", {"name": "odd"})["token"]
    site.call("PATCH", "devices/odd", {"shown_name": MARKUP})
    site.send(token, "odd/<img src=x>", {MARKUP: 1, "state": MARKUP, "sum": "=1+1"})
    rule = {"name": "odd", "stream": "odd/*", "fields": ["state"], "when": {"is": [MARKUP]}}
    site.call("POST", "alarms", {"rule": rule})
    for route, text in (("", "state"), ("site", f"with {MARKUP}"), ("device/odd", "No change")):
        tab.open(route)
        tab.sees(text)
        tab.sees(MARKUP)
        tab.look(f"markup-{route.split('/')[0] or 'home'}")
    with tab.page.expect_download() as download:
        tab.click("Download CSV")
    assert ",'=1+1" in Path(download.value.path()).read_text()


def check_fleet(tab: Tab, site: Site, count: int) -> None:
    """Home asks for the same few URLs, however many devices the site has."""
    waiting = [{"name": f"probe-{it:04}", "token": secrets.token_hex(20)} for it in range(count)]
    while waiting:
        done = site.call("POST", "device-lists", {"devices": waiting[:LIST_DEVICES]})["done"]
        del waiting[:done]
    tab.page.goto("about:blank")
    tab.requests.clear()
    tab.page.goto(f"{site.url}/console")
    # A device with several sensors has a group of tiles.
    devices = tab.page.locator(".bridge, article:not(.bridge *)")
    expect(devices).to_have_count(PAGE_DEVICES)
    calls = [url for url in tab.requests if "/v1/" in url]
    tab.look("fleet")
    assert len({url for url in tab.requests if "/v1/" in url}) == HOME_ROUTES, tab.requests
    assert len(calls) < PAGE_DEVICES, calls
    print(f"ok  Home with {count} devices: {len(calls)} requests", flush=True)
    tab.click("Next page")
    tab.sees(f"probe-{PAGE_DEVICES:04}")
    tab.fill("Find a device", "COLD R")
    expect(devices).to_have_count(1)
    tab.open("site")
    credentials = tab.region("Credentials").get_by_role("listitem")
    expect(credentials).to_have_count(PAGE_CREDENTIALS)
    tab.click("Show more")
    expect(credentials).to_have_count(2 * PAGE_CREDENTIALS)
    tab.fill("Find a credential", f"PROBE-{count - 1:04}")
    expect(credentials).to_have_count(1)
    tab.open("")
    tab.sees("Cold room")


def check_rooms(tab: Tab, site: Site) -> None:
    """An alarm watches only the chosen one of the sensors that share a stream."""
    token = site.call("POST", "devices", {"name": "rooms"})["token"]
    for room, temp in (("freezer", -18), ("kitchen", 21)):
        site.send(token, "rooms/air", {"room": room, "temp": temp})
    tab.open("device/rooms")
    tab.choose("Sensor", "kitchen")
    tab.click("Set an alarm")
    tab.choose("Value", "freezer: temp")
    tab.fill("Above", "-15")
    tab.click("Set alarm")
    tab.sees("freezer is above -15")
    device = site.call("GET", "devices/rooms")
    assert [series["limits"][0]["max"] for series in device["streams"]] == [-15, None]
    assert not device["has_alarm"]


def check_lost_answer(tab: Tab, site: Site, token: str) -> None:
    """A second press after a lost answer does not switch again."""

    def lose_answer(route: Route) -> None:
        route.fetch()
        route.abort()

    tab.open("device/heater")
    tab.page.route("**/site/v1/commands", lose_answer, times=1)
    with ThreadPoolExecutor() as relay:
        taken = relay.submit(site.take_command, "heater", token)
        tab.click("On")
        tab.sees("may have arrived")
        assert taken.result() == "on"
    tab.click("On")
    tab.sees("on: sent at")
    assert site.take_command("heater", token, wait_s=0) == ""
