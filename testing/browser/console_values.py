"""Described values in the console: a bridge gets names and units, and states get words."""

from __future__ import annotations

import json
import re
import time

from console_site import MARKUP, Site, Tab
from playwright.sync_api import expect
from program import poll

THERMOMETERS = 56
DOORS = 4
# Taps for the units of all sensors, and for the way to their names.
TAPS_MAX = 4
HOUR_S = 3600


def check_values(tab: Tab, site: Site) -> None:
    """Leaves no device behind, because later checks count the tiles."""
    bridge = site.call("POST", "devices", {"name": "zigbee", "input": {"time_field": "last_seen"}})
    fill_bridge(site, bridge["token"])
    name_bridge(tab, site)
    follow_door(tab, site)
    describe_one(tab, site)
    describe_offer(site)
    show_relay(tab, site)
    set_zone(tab, site)
    for name in ("zigbee", "boiler"):
        site.call("DELETE", f"devices/{name}")


def fill_bridge(site: Site, token: str) -> None:
    """Sends the topics of Zigbee2MQTT. The last thermometer has been silent for three days."""
    now = int(time.time())

    def send(name: str, age_s: int, **values: float) -> None:
        sender = {"battery": 81, "linkquality": 90, "voltage": 2900}
        seen = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now - age_s))
        site.send(token, f"zigbee/zigbee2mqtt/{name}", {**sender, "last_seen": seen, **values})

    site.send(token, "zigbee/zigbee2mqtt/bridge/state", {"state": "online"})
    for number in range(1, THERMOMETERS + 1):
        age_s = 72 * HOUR_S if number == THERMOMETERS else 60
        battery = 8 if number == 2 else 81
        send(f"room_{number}", age_s, humidity=80, temperature=number / 4 - 6, battery=battery)
        site.send(token, f"zigbee/zigbee2mqtt/room_{number}/availability", {"state": "online"})
    for number in range(1, DOORS + 1):
        for age_s, is_shut in ((9 * HOUR_S, True), (5 * HOUR_S, False), (4 * HOUR_S, True)):
            send(f"door_{number}", age_s, contact=is_shut, tamper=False)


def name_bridge(tab: Tab, site: Site) -> None:
    """On a phone, one page takes the units and all names, with one key between two names."""
    tab.page.set_viewport_size({"width": 390, "height": 844})
    tiles = tab.page.locator(".bridge", has_text="zigbee").get_by_role("article")
    with tab.job("name a bridge"):
        expect(tiles).to_have_count(THERMOMETERS + DOORS)
        expect(tiles.first).to_contain_text(re.compile(f"room_{THERMOMETERS}.*Overdue: 3 d ago"))
        expect(tiles.filter(has_text="Overdue")).to_have_count(1)
        expect(tiles.filter(has_text="battery")).to_have_count(1)
        expect(tiles.filter(has_text=re.compile("voltage|last_seen|online"))).to_have_count(0)
        tab.look("bridge-unnamed")
        tab.click("Names and units", tab.page.locator(".bridge", has_text="zigbee"))
        tab.click("Fill in the usual ones")
        tab.front().get_by_label("door_1", exact=True).click()
        tab.clicks += 1
        names = [f"Door {number}" for number in range(1, DOORS + 1)]
        names += [f"Kühlraum {number}" for number in range(1, THERMOMETERS)]
        for name in names:
            tab.page.keyboard.insert_text(name)
            tab.page.keyboard.press("Enter")
        tab.page.keyboard.insert_text("Door 1")
        tab.page.keyboard.press("Enter")
        tab.sees('Several sensors have the name "Door 1"')
        tab.look("names")
        tab.fill(f"room_{THERMOMETERS}", MARKUP)
        tab.click("Save")
        assert tab.clicks <= TAPS_MAX
        expect(tiles.filter(has_text="Kühlraum 10")).to_contain_text(
            re.compile("Temperature.*-3.5 °C")
        )
        expect(tiles.filter(has_text="Door 2")).to_contain_text("closed")
    tab.look("bridge")
    tab.fill("Find a device", "kühlraum 55")
    expect(tab.page.get_by_role("article")).to_have_count(1)
    listed = site.call("GET", "values?stream=zigbee/zigbee2mqtt/room_10")
    shown = {(value["sensor"], value["name"], value["text"]) for value in listed if value["home"]}
    assert shown == {("Kühlraum 10", "Temperature", "-3.5 °C"), ("Kühlraum 10", "Humidity", "80 %")}
    tab.fill("Find a device", "")


def follow_door(tab: Tab, site: Site) -> None:
    """A door has a timeline in words, for its owner and for a guest."""
    tab.click("Door 2")
    link = site.call("POST", "links", {"device": "zigbee", "since": 0})["url"]
    site.call("POST", "flush")
    guest = Tab(tab.run, link)
    guest.choose("Sensor", "Door 2")
    for name, viewer in (("timeline", tab), ("guest-timeline", guest)):
        chart = viewer.region("Chart")
        expect(chart).to_contain_text("Door 2: Contact")
        expect(chart).to_contain_text("open 1 h in all")
        expect(chart).to_contain_text("2 changes")
        viewer.look(name)
    guest.page.close()


def describe_one(tab: Tab, site: Site) -> None:
    """The dialog names its value, and changes no other sensor."""
    tab.choose("Sensor", "Kühlraum 3")
    expect(tab.region("Chart")).to_contain_text("Kühlraum 3: Temperature")
    tab.look("sensor")
    tab.click("Describe")
    tab.sees("Kühlraum 3: Temperature")
    tab.fill("Name", "Core")
    tab.look("describe")
    tab.click("Save")
    expect(tab.region("Chart")).to_contain_text("Kühlraum 3: Core")
    listed = site.call("GET", "values?stream=zigbee/%23")
    assert [value["text"] for value in listed if value["name"] == "Core"] == ["-5.25 °C"]


def describe_offer(site: Site) -> None:
    """An offer follows the descriptions of its stream, which only an owner can change."""
    stream = "zigbee/zigbee2mqtt/door_1"
    site.call("POST", "sales", {"stream": stream, "price": 1})

    def offers() -> str:
        return site.weft.run("market", "list").ok().out.decode()

    assert "Door 1" in offers()
    assert "contact: Contact, 0 = open, 1 = closed." in offers()
    link = site.weft.run("login", "--browser", "describer", "--role=operator").ok().out.decode()
    code = link.split()[0].partition("#login=")[2]
    login = json.loads(site.ask("", "POST", "/site/v1/logins", {"secret": code}).body)["token"]
    patch = {"stream": "zigbee/#", "field": "contact"}
    for change, is_allowed in (({"name": "Gate"}, False), ({"home": True}, True)):
        answer = site.ask(login, "POST", "/site/v1/descriptions", [patch | change])
        assert (answer.status == 200) == is_allowed, answer
    site.call("POST", "descriptions", [patch | {"name": "Gate"}])
    poll("the new description", lambda: "contact: Gate" in offers())
    site.call("DELETE", f"sales?stream={stream}")
    site.call("DELETE", "logins/describer")


def show_relay(tab: Tab, site: Site) -> None:
    """Of the topics in which Tasmota reports its state, the newest one holds."""
    token = site.call("POST", "devices", {"name": "boiler"})["token"]
    power = {"topic": "cmnd/plug/POWER", "values": ["ON", "OFF"]}
    site.call("PATCH", "devices/boiler", {"commands": {"heat": power}})
    site.send(token, "boiler/tele/plug/STATE", {"Heap": 25, "POWER": "ON"})
    site.send(token, "boiler/stat/plug/RESULT", {"POWER": "OFF"})
    link = site.call("POST", "links", {"device": "boiler", "since": 0, "commands": "heat"})
    site.call("POST", "flush")
    guest = Tab(tab.run, link["url"])
    tab.open("")
    for viewer in (tab, guest):
        switch = viewer.page.get_by_role("form", name="heat of boiler")
        expect(switch.get_by_role("button", pressed=True)).to_have_text("Off")
    expect(tab.page.get_by_role("article").filter(has_text="boiler")).not_to_contain_text("ON")
    guest.sees("A state holds")
    guest.look("guest-relay")
    guest.page.close()


def set_zone(tab: Tab, site: Site) -> None:
    """The form proposes the zone of the browser, and refuses an unknown one."""
    tab.open("site")
    tab.click("Change", tab.region("Time zone"))
    expect(tab.front().get_by_label("Time zone", exact=True)).to_have_value(re.compile("^Asia/"))
    tab.fill("Time zone", "Europe/Bern")
    tab.click("Save")
    tab.sees("Unknown time zone")
    tab.fill("Time zone", "europe/berlin")
    tab.click("Save")
    expect(tab.region("Time zone")).to_contain_text("Europe/Berlin")
    tab.look("zone")
    assert site.call("GET", "status")["time_zone"] == "Europe/Berlin"
