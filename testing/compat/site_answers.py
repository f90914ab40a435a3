"""Observes the sites of a sample through documented commands, routes and MQTT topics.

Names in braces are facts of the sample. Each line is the place of its answer, so it never changes.
"""

from __future__ import annotations

import json
import math
import shlex
from functools import partial
from typing import TYPE_CHECKING, Any

import commands
import devices
import site_past
import site_promises
import site_readings
import site_state
from program import Weft, poll
from site_users import Users, call, flush, login, port, request

if TYPE_CHECKING:
    from pathlib import Path

# The state of the farm that a backup brings back too.
KEPT_STATE = """
device list --all
device retention camera
device retention cellar
device retention radio
command list hall
value descriptions
time-zone
receiver list
alarm list
incident list --rule=thaw
incident list --rule=damp
incident list --rule=ajar
incident show {incident}
schedule list
"""
STATE = """
market credits
count list hall/air
address
balance
statement --until={until}
invite
credentials
login --list
token list
share
grant list
device show hall
device history gate
device rights newcomer
device rights hall
value list
backup status
stamp
market sales
market list
market channels
market revenue
market bill
agree show {agreement}
trace B1217 --company=grocer --ids
"""
# The readings of the farm, before any of the waiting ones is proved.
READINGS = """
read '#' --since=2026-01-01 --live
read cellar/temp --since=2026-01-01
"""
PROVED = """
grant receipts freezer
journal --all
streams 'hall/#'
streams --series
read '#' --since=2026-01-01
read hall/air --per-series
read hall/air --tag=room=cold --field=t --since=2026-01-01 --every=1d
read radio/events --tag=id=111 --last=5
read cellar/temp --at=2027-01-03
read cellar/temp --since=2026-01-01 --every=1d --sum --count
read cellar/temp --since=2026-01-01 --committee=committee.toml
read probe/temp --since=2026-01-01 --sensor-signature={sensor}
read cellar/temp --since=2026-01-01 --sensor-signature=any
read 'carrier/#' --since=2026-01-01
grant read cellar/logger
grant read probe/temp
"""
EXPORTS = """
export '#' --jsonl
export 'hall/#' --line-protocol
export 'hall/#' --as-sent
export radio/events
export hall/air --long
journal cellar --csv --until={until}
"""
# An auditor has no site.
TRUSTED = "--committee=../farm/committee.toml"
STAMPED = "--stamp-authority=../farm/authority/root.pem --stamped-within=7d"
VERDICTS = f"""
verify ../farm/{{weekly_report}} {TRUSTED} --list
verify ../farm/report.html {TRUSTED} --list
verify ../farm/stamped.html {TRUSTED} {STAMPED}
"""
REPORTED = """
cellar/temp --since=2027-01-02 --until=2027-01-03 --max=13
cellar/logger --since=2026-11-30 --until=2026-12-03 --field=temp --max=8
hall/air --since=2027-01-07 --until=2027-01-07T10:00Z --tag=room=cold --field=t --max=-15
probe/temp --since=2027-01-07 --until={until}
"""
CARRIER = """
invite
share
device list
value list 'farm/#'
read 'farm/#' --since=2026-01-01
read farm/probe/temp --since=2026-01-01 --sensor-signature={sensor}
market channels
market bill
statement --until={until}
journal --all
"""
HEIR = """
restore ../carrier/encrypted.backup --backup-key=../carrier/backup.key --to=site
address --key=site/owner.key
"""
CUSTOMER = """
read probe/temp --since=2026-01-01 --key=customer.key
balance --key=customer.key
market proofs --key=customer.key
market bill
"""
# A line begins with the fact that is its token, or with the user whose login it is.
FARM_ROUTES = """
farm /site/v1/ports
farm /site/v1/session
farm /site/v1/keys/owner
farm /site/v1/members
farm /site/v1/partners
farm /site/v1/committee
farm /site/v1/renewal
farm /site/v1/devices
farm /site/v1/devices/hall
farm /site/v1/devices/radio
farm /site/v1/devices/freezer/accesses
farm /site/v1/devices/newcomer/rights
farm /site/v1/shared-devices/carrier/van
farm /site/v1/descriptions
farm /site/v1/values?stream=hall/%23
farm /site/v1/states?stream=gate/state&field=state&since=0&until={until}
farm /site/v1/series?stream=cellar/temp&every=1d
farm /site/v1/series?stream=cellar/logger&every=1d
farm /site/v1/readings/streams
farm /site/v1/readings.csv?stream=cellar/%23&end_mark=true
farm /site/v1/readings/export?format=jsonl&stream=cellar/%23
farm /site/v1/readings/export?format=lp&stream=hall/%23
farm /site/v1/alarms
farm /site/v1/receivers
farm /site/v1/incidents/{incident}
farm /site/v1/report-schedules
farm /site/v1/logins
farm /site/v1/tokens
farm /site/v1/shares
farm /site/v1/sales
farm /site/v1/sales/payments
farm /site/v1/bill
farm /site/v1/credits
farm /site/v1/backups
farm /site/v1/stamps
farm /admin/devices
farm /v1/market/currency
farm /v1/agreements/{agreement}/steps
farm /v1/streams/roof/wind/readings?last=2
farm /query?q=SELECT+*+FROM+"hall/air"
farm /query?q=SELECT+sum(t)+FROM+"hall/air"+GROUP+BY+room
farm /query?q=SELECT+*+FROM+"carrier/van/temp"
link /site/v1/guest/share
link /site/v1/guest/values
reader_token /query?q=SHOW+MEASUREMENTS
reader_token /v1/series?stream=hall/air
query_token /query?q=SELECT+last(t)+FROM+"hall/air"
wide_reader /v1/series?stream=cellar/temp
wide_reader /v1/series?stream=newcomer/temp
all_reader /v1/accounts/{carrier}/received
ended_reader /v1/series?stream=cellar/temp
"""
CARRIER_ROUTES = """
carrier /site/v1/members
carrier /site/v1/shared-devices/farm/freezer
carrier /site/v1/readings.csv?stream=farm/%23
carrier /query?q=SELECT+*+FROM+"farm/freezer/temp"
"""
# What the sites must recognise, refuse or continue.
FARM_CHANGES = """
import logger.csv --to=cellar/logger --yes
import logger.lp --to=hall --yes
market credits approve waiting
"""
CARRIER_CHANGES = f"""
send {{farm}} {site_past.LATER_PAYMENT} --once='lost invoice'
device import {site_past.DEVICE_LIST}
device show trailer
"""
AFTER_CHANGES = """
read hall/air --since=2026-01-01
read hall/plug
read radio/timed --since=2026-01-01
read probe/temp --since=2026-01-01
balance {customer}
"""
RESTORED = """
journal --all
read '#' --since=2026-01-01
read probe/temp --since=2026-01-01 --sensor-signature={sensor}
"""
ROLES = """
read cellar/temp
note hall 'Door checked'
send {carrier} 1
"""


def transcript(user: Weft, lines: str, facts: dict[str, str]) -> dict[str, Any]:
    """Notes the JSON of commands."""
    found = commands.transcript(user, lines, facts)
    return {f"{user.folder.name}: {place}": answer for place, answer in found.items()}


def texts(user: Weft, lines: str, facts: dict[str, str]) -> dict[str, Any]:
    """Notes the files that commands print."""
    found = {}
    for line in lines.strip().splitlines():
        printed = user.run(*shlex.split(line.format_map(facts))).ok().out
        found[f"{user.folder.name}: weft {line}"] = rows(printed)
    return found


def rows(file: bytes) -> list[Any]:
    """Splits a file into lines, and reads those that are JSON."""
    return [json.loads(it) if it.startswith("{") else it for it in file.decode().splitlines()]


def routes(owner: Weft, lines: str, facts: dict[str, str]) -> dict[str, Any]:
    """Notes the answers of a site to GET requests."""
    tokens = facts | {owner.folder.name: login(owner)}
    found = {}
    for line in lines.strip().splitlines():
        caller, path = line.split(" ")
        answer = request(owner, tokens[caller], "GET", path.format_map(facts).replace('"', "%22"))
        is_json = answer.headers.get("content-type", "").split(";")[0].endswith(("/json", "+json"))
        value = answer.value() if is_json else {"status": answer.status, "rows": rows(answer.body)}
        found[f"{caller}: GET {path}"] = value
    return found


def with_end(facts: dict[str, str]) -> dict[str, str]:
    """Adds the end of the recording, which keeps later entries out of a list."""
    return facts | {"until": str(math.ceil(float(facts["stopped"])) * 1000)}


def stored(users: Users, facts: dict[str, str], reports: list[Any]) -> dict[str, Any]:
    """Notes the state of the farm, and its readings while some still wait for their proof."""
    farm, facts = users.farm, with_end(facts)
    await_start(users)
    found = undelivered(farm, reports)
    found |= transcript(farm, READINGS, facts)
    found |= transcript(farm, KEPT_STATE, facts)
    found |= transcript(farm, STATE, facts)
    found |= routes(farm, FARM_ROUTES, facts)
    found |= subscriptions(farm, facts)
    return before_end(found, facts)


def proved(users: Users, facts: dict[str, str]) -> dict[str, Any]:
    """Proves the waiting readings, and notes what each user reads and verifies."""
    farm, carrier, facts = users.farm, users.carrier, with_end(facts)
    flush(farm)
    found = transcript(farm, PROVED, facts)
    found |= texts(farm, EXPORTS, facts)
    found |= transcript(users.named("auditor"), VERDICTS, facts)
    found |= new_reports(users, facts)
    flush(carrier)
    found |= transcript(carrier, CARRIER, facts)
    found |= routes(carrier, CARRIER_ROUTES, facts)
    found |= transcript(users.named("heir"), HEIR, facts)
    found["carrier: rejoin"] = call(carrier, "GET", "status")["rejoined"]
    found |= transcript(site_state.customer(users), CUSTOMER, facts)
    return before_end(found, facts)


def await_start(users: Users) -> None:
    """Waits until the copies are current and the sales are open."""

    def is_current(owner: Weft) -> bool:
        copies = [it["copy"] for it in call(owner, "GET", "shares") if it.get("copy")]
        return all(it["state"] in ("current", "declined") for it in copies)

    for owner in (users.farm, users.carrier):
        site_past.await_ready(owner)
        poll(f"the copies of {owner.folder.name}", partial(is_current, owner))
    poll("the sales", lambda: all(it["streams"] for it in call(users.farm, "GET", "sales")))


def undelivered(farm: Weft, reports: list[Any]) -> dict[str, Any]:
    """Notes the reports that had waited for their receivers, which were down until now."""
    site_state.await_deliveries(farm)
    return {
        f"farm: reports to {path}": [it for it in reports if it["path"] == path]
        for path in ("/phone", "/own")
    }


def subscriptions(farm: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Notes what a stored session has missed, and what a new subscriber gets."""
    mqtt, token = port(farm, "mqtt"), facts["hall_reader"]
    with devices.connect(mqtt, "automation", token, is_clean=False) as link:
        missed = devices.next_message(link, qos=1)
    with devices.connect(mqtt, "panel", token) as link:
        devices.subscribe(link, "weft/hall/#")
        retained = devices.next_message(link, qos=0)
    return {"farm: missed MQTT message": missed, "farm: retained MQTT message": retained}


def new_reports(users: Users, facts: dict[str, str]) -> dict[str, Any]:
    """Writes a report of each kind of reading, and notes what a verifier finds in it."""
    farm, auditor = users.farm, users.named("auditor")
    found = {}
    for line in REPORTED.strip().splitlines():
        farm.run("proof", *line.format_map(facts).split(), "--out=new.html").ok()
        verdict = auditor.run("--json", "verify", "../farm/new.html", TRUSTED, "--list")
        found[f"farm: report of {line}"] = verdict.lines()
        (farm.folder / "new.html").unlink()
    return found


def changes(users: Users, facts: dict[str, str]) -> dict[str, Any]:
    """Repeats what the sites have done, and uses the credentials that allow changes."""
    farm = users.farm
    found = transcript(farm, FARM_CHANGES, facts)
    found |= transcript(users.carrier, CARRIER_CHANGES, facts)
    for role in ("viewer", "operator"):
        found |= transcript(users.named(role), ROLES, facts)
    for payment, amount in site_state.TOP_UPS.items():
        found[f"hook: repeat of {payment}"] = site_state.credit(farm, facts, payment, amount)
    found["probe: repeated message"] = site_readings.send_signed(farm, facts, 0)
    site_readings.send(farm, facts, "hall /write", site_readings.CORRECTION.encode())
    site_readings.send(farm, facts, "hall /up/hall/tele/plug/SENSOR", b"230")
    site_readings.send_timed(farm, facts)
    for name in ("gate_ended", "scrap_token", "spare_token"):
        answer = request(farm, facts[name], "POST", f"/up/{name.split('_')[0]}/temp", "1")
        found[f"{name}: upload"] = answer.status
    flush(farm)
    return found | transcript(farm, AFTER_CHANGES, facts)


def restored(farm: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Notes what the farm has after a restore."""
    site_state.await_deliveries(farm)
    flush(farm)
    found = transcript(farm, KEPT_STATE, facts) | transcript(farm, RESTORED, facts)
    return {f"restored {place}": it for place, it in before_end(found, with_end(facts)).items()}


def before_end(found: dict[str, Any], facts: dict[str, str]) -> dict[str, Any]:
    """Removes what was added after the recording, and counts the lines that remain."""
    earlier: dict[str, Any] = site_promises.before(found, int(facts["until"]))
    for answer in earlier.values():
        # A list of things with names may grow, but the content of a sample must not.
        if isinstance(answer, dict) and "output" in answer:
            answer["lines"] = len(answer["output"])
    return earlier


def promised(found: dict[str, Any], facts: dict[str, str], folder: Path) -> dict[str, Any]:
    """Keeps what each run must answer."""
    anywhere = json.loads(json.dumps(found).replace(str(folder), "SAMPLE"))
    return {it: site_promises.promised(anywhere[it], int(facts["commit"])) for it in anywhere}
