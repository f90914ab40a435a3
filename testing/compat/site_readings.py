"""Gives the farm each kind of reading, apart from those that `site_sample` adds."""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING

import devices
from program import StepError, ask
from sample import ATTACHMENT_BYTES
from site_users import Users, flush, port, run_all, start, upload, url

if TYPE_CHECKING:
    from program import Weft

# 2027-01-07 09:00 UTC, an hour before the last day of the recording begins.
EARLIER_S = 1_799_312_400
POINTS = (
    f"air,room=cold t=-19,cycles=3i {EARLIER_S}000000001\n"
    f"air,room=warm t=21.5,cycles=9007199254740993i {EARLIER_S}000000001\n"
    f'air,room=cold t=-18,mode="eco",on=true {EARLIER_S + 60}000000000'
)
CORRECTION = f"air,room=cold t=-3 {EARLIER_S + 60}000000000"
FURTHER_FIELD = f"air,room=warm hum=40 {EARLIER_S}000000001"
FILES = {
    "logger.csv": "time,temp,note\n2026-11-30T23:30:00Z,4.1,a\n2026-12-01T08:00:00Z,4.2,b\n"
    "2026-12-01T09:00:00Z,9.9,c\n2026-12-01T10:00:00Z,4.4,d\n2026-12-02T08:00:00Z,4.5,e\n",
    "logger.lp": "air,room=cold t=-20 1796112000123456789\n"
    "air,room=warm t=20 1796112000123456789\n",
}
IMPORTS = """
import logger.csv --to=cellar/logger --yes
import logger.lp --to=hall --yes
"""
ERASURES = """
device erase cellar/logger --since=2026-12-01T08:30:00Z --until=2026-12-01T09:30:00Z --yes
device erase radio/timed --since=2027-01-07T09:00:30Z --until=2027-01-07T09:01:30Z --yes
"""
SIGNED = ("3.5", "3.6")


def add_old(farm: Weft, facts: dict[str, str]) -> None:
    """Sends readings that precede the renewal. Those of `camera` will exceed their retention."""
    for name in ("cellar", "camera"):
        facts[f"{name}_token"] = farm.value("device", "new", name)["token"]
    farm.run("device", "retention", "camera", "2d", "--yes").ok()
    for text in ("11.5", "14.5", "11.7"):
        upload(farm, facts, "cellar/temp", text)
    upload(farm, facts, "camera/count", "17")
    flush(farm)


def register_sensor(farm: Weft) -> None:
    """Puts the key of a signing sensor on the ledger."""
    farm.run("key", "new", "sensor.key").ok()
    farm.run("post", "sensor/start", "--data=1", "--public", "--key=sensor.key").ok()


def sign_messages(users: Users, facts: dict[str, str]) -> None:
    """Has the sensor post at a copy of the carrier's node, and keeps only the signed messages."""
    carrier = users.carrier
    kept = carrier.folder.rename(users.top.folder / "kept")
    shutil.copytree(kept, carrier.folder)
    key = str(users.farm.folder / "sensor.key")
    with start(carrier):
        facts["sensor"] = carrier.value("address", "--key", key)["address"]
        post = ("post", "probe/temp", "--public", "--key", key)
        for number, text in enumerate(SIGNED):
            posted = carrier.value(*post, "--data", text)["id"]
            body = carrier.run("get", posted, "--raw", "-").ok().out[ATTACHMENT_BYTES:]
            (users.farm.folder / f"message-{number}").write_bytes(body)
    shutil.rmtree(carrier.folder)
    kept.rename(carrier.folder)


def send_signed(farm: Weft, facts: dict[str, str], number: int) -> int:
    """Sends a message of the signing sensor, and returns the status."""
    headers = {
        "Authorization": f"Bearer {facts['probe_token']}",
        "Content-Type": "application/vnd.weft.body",
    }
    body = (farm.folder / f"message-{number}").read_bytes()
    return ask(url(farm), "POST", "/up/probe/temp", headers, body).status


def send(farm: Weft, facts: dict[str, str], path: str, body: bytes, kind: str = "") -> None:
    """Sends a message that the site must accept. `path` begins with the device."""
    device, _, route = path.partition(" ")
    headers = {"Authorization": f"Bearer {facts[f'{device}_token']}", "Content-Type": kind}
    answer = ask(url(farm), "POST", route, headers, body)
    if answer.status >= 300:
        raise StepError(f"POST {route}: the site answered {answer.status}: {answer.body!r}")


def add(users: Users, facts: dict[str, str]) -> None:
    """Sends, imports and erases readings, all of which get their proofs."""
    farm = users.farm
    upload(farm, facts, "cellar/temp", "11.9")
    upload(farm, facts, "camera/count", "18")
    for number in range(len(SIGNED)):
        if (status := send_signed(farm, facts, number)) >= 300:
            raise StepError(f"the site answered a signed message with {status}")
    add_formats(farm, facts)
    add_points(farm, facts)
    add_retained(farm, facts)
    change_privacy(farm, facts)
    for name, text in FILES.items():
        (farm.folder / name).write_text(text)
    run_all(farm, IMPORTS, facts)
    flush(farm)
    run_all(farm, ERASURES, facts)


def add_formats(farm: Weft, facts: dict[str, str]) -> None:
    """Sends tags, stated times, a time that causes a warning, SenML, CBOR and binary content."""
    for sensor, temperature in ((111, 5.5), (222, 6.5), (111, 5.7)):
        tagged = {"model": "Acurite", "id": sensor, "bay": "north", "temp": temperature}
        upload(farm, facts, "radio/events", json.dumps(tagged))
    send_timed(farm, facts)
    upload(farm, facts, "radio/ahead", json.dumps({"ts": 4_000_000_000, "v": 1}))
    pack = [{"n": "temp", "u": "Cel", "t": EARLIER_S + step, "v": 7 + step} for step in (0, 1)]
    send(farm, facts, "hall /up/hall/pack", json.dumps(pack).encode(), "application/senml+json")
    send(farm, facts, "hall /up/hall/cbor", b"\xa1\x61v\x18\x2a", "application/cbor")
    send(farm, facts, "hall /up/hall/photo", b"\x00\xff\x80", "application/octet-stream")


def send_timed(farm: Weft, facts: dict[str, str]) -> None:
    """Sends three readings that state their times, out of order."""
    for minute in (0, 2, 1):
        message = json.dumps({"ts": EARLIER_S + 60 * minute, "v": minute})
        send(farm, facts, "radio /up/radio/timed", message.encode())


def add_points(farm: Weft, facts: dict[str, str]) -> None:
    """Writes points of InfluxDB, and changes two of them after their proof."""
    send(farm, facts, "hall /write", POINTS.encode())
    flush(farm)
    for line in (CORRECTION, FURTHER_FIELD):
        send(farm, facts, "hall /write", line.encode())
    send(farm, facts, "hall /write?rp=hourly", f"air t=1.25 {EARLIER_S}000000000".encode())


def add_retained(farm: Weft, facts: dict[str, str]) -> None:
    """Leaves a retained message, and a reader's session that has missed it."""
    mqtt = port(farm, "mqtt")
    with devices.connect(mqtt, "automation", facts["hall_reader"], is_clean=False) as link:
        devices.subscribe(link, "weft/hall/switch")
    with devices.connect(mqtt, "hall", facts["hall_token"]) as link:
        devices.publish_retained(link, "up/hall/switch", "ON")


def change_privacy(farm: Weft, facts: dict[str, str]) -> None:
    """Gives one stream a private, a public and a private reading, and removes another device."""
    upload(farm, facts, "gate/state", "first")
    for flag, text in (("--public", "second"), ("--private", "third")):
        flush(farm)
        facts["gate_ended"] = facts["gate_token"]
        facts["gate_token"] = farm.value("device", "set", "gate", flag)["token"]
        upload(farm, facts, "gate/state", text)
    upload(farm, facts, "scrap/temp", "1.5")
    flush(farm)
    farm.run("device", "remove", "scrap").ok()


def leave_waiting(farm: Weft, facts: dict[str, str]) -> None:
    """Sends readings that wait for their proof, in an old and in a new stream."""
    flush(farm)
    upload(farm, facts, "cellar/temp", "12.1")
    upload(farm, facts, "cellar/humidity", "80")
