"""The pages of a site for each kind of caller: staff, outsiders with a link, and buyers."""

from __future__ import annotations

import json
import re
from typing import Any

from console_guards import OTHER_NAME
from console_site import Site, Tab
from playwright.sync_api import expect

# All that a role has on each page, beside the frame and the tiles of the devices.
FRAME = {"Home", "Alarms", "Journal", "Site", "Log out"}
DESCRIBE = {"Describe", "Names and units", "Add a note"}
CHART = {"Download CSV", "Save a report", "Alarms", "Notes"}
SITE = {"Open journal", "Partners", "Validators", "Time zone", "Receivers", "Alarms"}
VIEWER = {"device/pump": CHART, "device/public": CHART, "site": SITE}
OPERATOR = {
    "device/pump": CHART
    | DESCRIBE
    | {"Add", "Switches", "On", "Add a switch", "Remove", "Set an alarm", "Rights"}
    | {"Settings", "Rename", "New token", "Disable"},
    "device/public": CHART | DESCRIBE | {"Add", "Switches", "On", "Set an alarm", "Rights"},
    "site": SITE | {"Add", "Test", "Remove", "Add a receiver", "Change", "Edit", "Pause"},
}
ROLE_REFUSAL = {"code": "role", "detail": "owner is needed for a device that an agreement reads"}


def log_in(owner: Tab, name: str, role: str | None = None) -> Tab:
    """Returns a further browser with a login that the owner has created in the console."""
    owner.open("site")
    owner.click("Log in another browser")
    owner.fill("Name", name)
    if role:
        owner.choose("Role", role)
    else:
        owner.look("new-login")
    owner.click("Create link")
    tab = Tab(owner.run, owner.copy("Link"))
    owner.click("Done")
    tab.sees(f"Logged in as {name} ({(role or 'viewer').lower()})")
    return tab


def check_pages(tab: Tab, role: str, pages: dict[str, set[str]]) -> None:
    """The role has exactly these controls, and the site refuses none of its requests."""
    for route, expected in pages.items():
        tab.open(route)
        expect(tab.page.locator("h1")).to_have_text(route.split("/")[-1], ignore_case=True)
        tab.sees("tolerates" if route == "site" else "Download CSV")
        if route != "device/public":
            tab.look(f"{role}-{route.split('/')[0]}")
        # The tabs of a phone leave out the journal.
        tab.page.set_viewport_size({"width": 1440, "height": 844})
        found = {it for it in tab.controls() if not re.match(r"\d+ open alarm|Chart", it)}
        assert found == FRAME | expected, (route, found ^ (FRAME | expected))
    tab.open("money")
    tab.sees("This page needs the role owner")
    assert tab.refused == []


def check_staff(owner: Tab, site: Site) -> None:
    """Each role sees only what it can do."""
    for name in ("pump", "public"):
        token = site.call("POST", "devices", {"name": name, "public": name == "public"})["token"]
        site.call("PATCH", f"devices/{name}", {"commands": {"power": {"values": ["on"]}}})
        site.send(token, f"{name}/t", 1)
    tab = log_in(owner, "anna")
    tab.sees("pump")
    assert not tab.controls() & {"Add device", "On"}
    check_pages(tab, "viewer", VIEWER)
    if owner.run.is_full:
        check_explorer_of_staff(tab, site)
        check_operator(tab, site)
    tab.page.close()


def check_operator(tab: Tab, site: Site) -> None:
    """A new link changes the role of a browser. A refusal leaves the browser logged in."""
    tab.page.goto(site.weft.value("login", "--browser", "bob", "--role", "operator")["links"][1])
    tab.sees("It replaces the login anna (viewer)")
    tab.click("Log in")
    tab.sees("Logged in as bob (operator)")
    check_pages(tab, "operator", OPERATOR)
    tab.click("Add")
    tab.fill("Name", "Shed")
    # No further choice, such as a public device.
    expect(tab.page.get_by_role("checkbox")).to_have_accessible_name(re.compile("firmware signs"))
    tab.click("Add device")
    token = tab.copy("Password")
    tab.click("Open device")
    tab.page.route("**/shed/tokens", lambda route: route.fulfill(status=403, json=ROLE_REFUSAL))
    tab.click("New token")
    tab.click("Replace token")
    tab.sees("is needed for a device that an agreement reads")
    tab.click("Cancel")
    tab.click("Log out")
    tab.click("Log out")
    tab.sees("Paste the link that an owner has made")
    assert not {"anna", "bob"} & {login["name"] for login in site.call("GET", "logins")}
    site.send(token, "shed/t", 1)


def check_explorer_of_staff(tab: Tab, site: Site) -> None:
    """The explorer leaves out the views that are closed to a viewer."""
    tab.page.goto(re.sub("console#.*", "explorer", tab.page.url))
    expect(tab.region("Streams")).to_contain_text("cold-room/temp")
    assert not tab.controls() & {"Live", "Agreements", "Sign out"}
    tab.open(f"account/{site.call('GET', 'status')['owner']}")
    tab.sees("This page is for owners")
    tab.look("viewer-explorer")
    tab.click("Open the console")
    tab.sees("Logged in as anna")
    assert tab.refused == []


def check_end_of_login(owner: Tab, site: Site) -> None:
    """The end of a login says what it takes along. Each of three logins has created the next."""

    def post(login: str, path: str, **body: str) -> Any:
        return json.loads(site.ask(login, "POST", f"/site/v1/{path}", body).body)

    def new_login(creator: str, name: str) -> str:
        link = post(creator, "login-codes", name=name, role="owner")["links"][0]
        return str(post("", "logins", secret=link.split("#login=")[1])["token"])

    carol = new_login(site.login(), "carol")
    dave = new_login(carol, "dave")
    erin = new_login(dave, "erin")
    token = post(erin, "devices", name="barn")["token"]
    owner.open("site")
    owner.page.reload()
    owner.click("End", owner.entry("Login carol"))
    owner.choose("What it has created", "Keep it")
    owner.click("End login")
    owner.click("Done")
    assert site.ask(carol, "GET", "/site/v1/session").status == 401
    assert site.ask(dave, "GET", "/site/v1/session").status == 200

    owner.click("End", owner.entry("Login dave"))
    expect(owner.region("Will end too")).to_contain_text("Login erin")
    expect(owner.region("Will stay valid")).to_contain_text("Device token barn")
    owner.look("end-login")
    owner.click("End login")
    expect(owner.region("Ended with it")).to_contain_text("Login erin")
    owner.look("ended-login")
    assert site.ask(erin, "GET", "/site/v1/session").status == 401
    site.send(token, "barn/t", 1)
    owner.click("New token", owner.region("Still valid"))
    owner.click("Replace token")
    site.send(owner.copy("Password"), "barn/t", 2)
    assert site.ask(token, "POST", "/up/barn/t", 3).status == 401
    owner.click("Done")
    owner.sees("Replaced")
    owner.click("Done")

    reader = site.weft.value("token", "new", "panel", "--read", "*")["token"]
    owner.page.reload()
    owner.choose("Kind", "Reader token")
    owner.click("End", owner.entry("Reader token panel"))
    owner.click("End access")
    owner.sees("No such credential")
    assert site.ask(reader, "GET", "/v1/streams").status == 401
    owner.choose("Kind", "All kinds")
    owner.look("credentials")


def check_links(owner: Tab, site: Site) -> None:
    """Links of earlier versions reach the explorer through the site's bare address."""
    address = site.call("GET", "/v1/devices")["devices"][0]["address"]
    outsider = Tab(owner.run, f"{site.url}/")
    outsider.sees("Paste the link that an owner has made")
    for route in ("range", f"tx/{'0' * 64}", f"device/{address.upper()}", "network"):
        outsider.page.goto(f"{site.url}/#/{route}")
        expect(outsider.page).to_have_url(f"{site.url}/explorer#/{route}")
        outsider.sees("Range proof" if route == "range" else "log in at its console")
    outsider.page.close()
    owner.page.goto(f"{site.url}/#/device/{address}")
    owner.sees(f"{site.url}/explorer#/device/{address}")
    owner.click("Market")
    owner.sees("Your bill and key")
    owner.click("Live")
    expect(owner.page).to_have_url(f"{site.url}/explorer#/")
    owner.click("Console")
    owner.sees("Cold room")


def check_shop(owner: Tab, site: Site) -> None:
    """A buyer from outside meets no closed route at the buyers' port."""
    shop = f"http://{OTHER_NAME}:{site.call('GET', 'status')['ports']['buyers']}"
    buyer = Tab(owner.run, f"{shop}/")
    links = buyer.page.locator("a[href]:visible:not([href^='#/market'], .skip)")
    expect(buyer.page.locator(".offer")).to_have_count(1)
    expect(links).to_have_text(["API", "Health"])
    expect(buyer.page.get_by_role("search")).to_have_count(1)
    buyer.look("shop")
    buyer.page.locator(".offer h2 a").click()
    address = buyer.page.locator(".funding").inner_text()
    buyer.sees("Your prepaid credit")
    site.weft.run("send", address, "5000").ok()
    buyer.sees("5,000")
    buyer.page.get_by_role("combobox").select_option(label="All stored readings")
    buyer.click("Buy")
    buyer.sees("Bought.")
    expect(buyer.page.locator(".trade .count")).not_to_have_text("0")
    expect(links).to_have_text(["API", "Health"])
    buyer.look("shop-offer")
    buyer.open("market/bill")
    buyer.sees("Top-up of 5,000 base units")
    buyer.open("streams")
    expect(buyer.page).to_have_url(f"{shop}/market#/market")
    # The client asks each node whether it has deleted readings, and expects this refusal.
    assert [url for url in buyer.refused if "/v1/readings?" not in url] == []
    buyer.page.close()
