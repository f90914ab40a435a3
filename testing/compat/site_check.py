"""Runs the stored sites of a release, and checks what their users had.

The clock of the programs continues where the recording stopped, so nothing in a sample expires.
"""

from __future__ import annotations

import json
import runpy
from pathlib import Path
from typing import Any

import site_sample
from bundles import texts
from program import StepError, Weft, ask, poll
from site_sample import ERASED, OF_CARRIER, PUBLIC, READINGS, SHARED, SOLD, Users, call, start

CLOCK = Path(__file__).resolve().parent.parent / "year/clock.py"
# Time between the stop of the released sites and their start, in seconds.
PAUSE = 60
# A restored validator waits 30 s before it signs. Each poll skips so many seconds of that wait.
SKIPPED_PER_POLL = 0.3


def broken(top: Weft, archive: Path) -> list[str]:
    """Checks a sample in the folder of `top`, and returns the first broken promise, if any."""
    facts = site_sample.unpack(archive, top.folder)
    clock = runpy.run_path(str(CLOCK))["Clock"](top.folder)
    top.environment |= clock.environment
    with site_sample.reserve_ports():
        clock.step(float(facts["stopped"]) + PAUSE - clock.now())
        try:
            check(Users(top), facts, clock)
        except StepError as error:
            return [f"sites: {error}\n    promised since {archive.parent.name}"]
    return []


def check(users: Users, facts: dict[str, str], clock: Any) -> None:
    """Checks the stored content first, and then continues to use the sites."""
    check_report(users)
    with start(users.farm) as farm, start(users.carrier):
        check_partners(users)
        check_payments(users, facts)
        check_settings(users.farm)
        check_own_readings(users.farm)
        check_shares(users)
        check_credentials(users, facts)
        check_sale(users, facts)
        check_kept_policy(users.farm, facts)
        farm.stop()
        check_backup(users, facts, clock)


def require(subject: str, found: Any, expected: Any) -> None:
    """Fails unless a value is the expected one."""
    if found != expected:
        raise StepError(f"{subject}: expected {expected!r}, found {found!r}")


def require_readings(user: Weft, stream: str, expected: list[str]) -> None:
    """Fails unless a user reads exactly these texts."""
    found = texts(user, "read", stream, "--since=1d")
    require(f"{stream} as {user.folder.name}", found, expected)


def check_report(users: Users) -> None:
    """A stranger verifies the report without a site."""
    report = str(users.farm.folder / site_sample.REPORT)
    committee = str(users.farm.folder / site_sample.COMMITTEE)
    verdict = users.named("auditor").value("verify", report, "--committee", committee)
    require("completeness of the report", verdict["complete"], True)
    require("readings of the report", verdict["figures"]["readings"], len(READINGS[SHARED]))
    peaks = [str(it["peak"]) for it in verdict["figures"]["series"][0]["excursions"]]
    require("excursions of the report", peaks, READINGS[SHARED][-1:])


def check_partners(users: Users) -> None:
    """The sites connect, and the ended partner stays ended."""
    require_partner(users.farm, "carrier")
    require_partner(users.carrier, "farm")


def require_partner(owner: Weft, name: str) -> None:
    """Waits until a site is connected to its only partner."""
    names = [partner["name"] for partner in call(owner, "GET", "partners")]
    require(f"partners of {owner.folder.name}", names, [name])
    poll(f"a connection to {name}", lambda: call(owner, "GET", "partners")[0]["connected"])


def check_payments(users: Users, facts: dict[str, str]) -> None:
    """A used id reports its first payment and moves no money, and a new id pays."""
    for name in site_sample.PAYEES:
        repeated = site_sample.pay(users.named(name), facts)
        require(f"repeated payment of {name}", repeated["body"], facts[f"{name}_payment"])
    for name in ("farm", "carrier"):
        balance = users.named(name).value("balance")["balance"]
        require(f"balance of {name}", balance, facts[f"{name}_balance"])
    users.carrier.run("send", facts["farm"], "5", "--once=next invoice").ok()
    paid = int(facts["carrier_balance"]) - int(users.carrier.value("balance")["balance"])
    require("payment with a new id", paid, 5)


def check_settings(farm: Weft) -> None:
    """The devices keep their privacy, and the alarm rule keeps its limit and its open alarm."""
    privacy = {device["name"]: device["private"] for device in call(farm, "GET", "devices")}
    require("privacy of the devices", privacy, {"freezer": True, "meter": True, "roof": False})
    rules = call(farm, "GET", "alarms")
    limits = {it["rule"]["name"]: it["rule"]["when"]["above"] for it in rules}
    require("alarm rules", limits, {"thaw": -15})
    require("open alarms", [alarm["stream"] for alarm in rules[0]["open"]], [SHARED])
    incidents = call(farm, "GET", "incidents?rule=thaw")["incidents"]
    require("open incidents", [it["stream"] for it in incidents if it["open"]], [SHARED])


def check_own_readings(farm: Weft) -> None:
    """The owner has each reading, except the erased ones."""
    for stream, sent in READINGS.items():
        require_readings(farm, stream, [] if stream == ERASED else sent)


def check_shares(users: Users) -> None:
    """Each partner reads the shared and the public devices of the other one."""
    shares = call(users.farm, "GET", "shares")
    holders = sorted((it["device"], it["guest"] or it["partner"]) for it in shares)
    require("shares", holders, [("freezer", "carrier"), ("freezer", "vet"), ("van", "carrier")])
    for stream in (SHARED, PUBLIC):
        require_readings(users.carrier, f"farm/{stream}", READINGS[stream])
    require_readings(users.carrier, f"farm/{ERASED}", [])
    require_readings(users.farm, f"carrier/{OF_CARRIER}", [site_sample.CARRIER_READING])


def check_credentials(users: Users, facts: dict[str, str]) -> None:
    """The login, an open login code, the link and the reader token open the readings."""
    phone = users.named("phone")
    phone.run("login", facts["login_code"]).ok()
    for user in (users.laptop, phone):
        require_readings(user, SHARED, READINGS[SHARED])
    for secret, route in (("link", "/site/v1/guest/series"), ("reader_token", "/v1/series")):
        headers = {"Authorization": f"Bearer {facts[secret]}"}
        answer = ask(site_sample.url(users.farm), "GET", f"{route}?stream={SHARED}", headers)
        require(f"status for the {secret}", answer.status, 200)
        counts = [it["intervals"][0]["count"] for it in json.loads(answer.body)["series"]]
        require(f"readings for the {secret}", counts, [len(READINGS[SHARED])])


def check_sale(users: Users, facts: dict[str, str]) -> None:
    """The carrier keeps its purchase, and pays only for a new reading."""
    require_readings(users.carrier, f"farm/{SOLD}", READINGS[SOLD])
    sent = [*READINGS[SOLD], "440"]
    site_sample.upload(users.farm, facts, SOLD, sent[-1])
    site_sample.flush(users.farm)
    site_sample.buy(users, len(sent))
    require_readings(users.carrier, f"farm/{SOLD}", sent)


def check_kept_policy(farm: Weft, facts: dict[str, str]) -> None:
    """The only retention policy of an earlier device stays in its streams, also in an import."""
    headers = {"Authorization": f"Bearer {facts['meter_token']}"}
    written = ask(site_sample.url(farm), "POST", "/write?rp=year", headers, b"load v=1")
    require("status of the write API", written.status, 204)
    lines = ["# DML", "# CONTEXT-DATABASE:meter"]
    for policy in ("year", "hourly"):
        lines += [f"# CONTEXT-RETENTION-POLICY:{policy}", "load v=2 1700000000000000000"]
    (farm.folder / "export.lp").write_text("\n".join(lines) + "\n")
    farm.run("import", "export.lp", "--yes").ok()
    rows = farm.run("--json", "read", "meter/#", "--since=2023-01-01", "--live").ok().lines()
    streams = sorted(row["stream"] for row in rows if "load" in row["stream"])
    require(
        "streams of the policies", streams, ["meter/load", "meter/load", "meter/rp.hourly/load"]
    )


def check_backup(users: Users, facts: dict[str, str], clock: Any) -> None:
    """The farm returns from its backup with a new home, and pays on the carrier's ledger."""
    lost = users.farm.folder.rename(users.top.folder / "lost")
    farm = users.named("farm")
    farm.run("restore", str(lost / site_sample.BACKUP), "--to=site").ok()

    def is_ready() -> bool:
        clock.advance(SKIPPED_PER_POLL)
        return ask(site_sample.url(farm), "GET", "/readyz").status == 200

    with start(farm):
        require_partner(farm, "carrier")
        require("owner of the restored site", farm.value("address")["address"], facts["farm"])
        poll("the restored validator", is_ready)
        farm.run("send", facts["carrier"], "5").ok()
        require("logins of the restored site", call(farm, "GET", "logins"), [])
        check_settings(farm)
        check_own_readings(farm)
