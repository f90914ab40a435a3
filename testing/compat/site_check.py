"""Runs the stored sites of a release, and checks what their users had.

The clock of the programs continues where the recording stopped, so nothing in a sample expires.
"""

from __future__ import annotations

import json
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import inbox
import moved
import site_answers
import site_sample
import site_state
from bundles import texts
from program import Weft, ask, poll
from site_sample import ERASED, OF_CARRIER, PUBLIC, READINGS, SHARED, SOLD
from site_users import Users, call, flush, require, start, unpack, upload, url

if TYPE_CHECKING:
    from pathlib import Path

# A restored validator waits 30 s before it signs. Each poll skips so many seconds of that wait.
SKIPPED_PER_POLL = 0.3


def check(top: Weft, archive: Path, pause: float = moved.PAUSE) -> dict[str, Any]:
    """Checks the stored content, and then continues to use the sites. Returns their answers."""
    facts = unpack(archive, top.folder)
    clock = moved.start(top, float(facts["stopped"]) + pause)
    users = Users(top)
    has_answers = "further" in facts
    found: dict[str, Any] = {}
    check_report(users)
    with ExitStack() as running:
        reports = running.enter_context(inbox.webhooks())
        running.enter_context(inbox.undisturbed_auditor())
        farm = running.enter_context(start(users.farm))
        running.enter_context(start(users.carrier))
        check_partners(users, facts)
        if has_answers:
            found |= site_answers.stored(users, facts, reports)
        check_payments(users, facts)
        if has_answers:
            # The first proof of a stream locks a bond, so this follows the check of the balances.
            found |= site_answers.proved(users, facts)
        check_settings(users.farm, facts)
        check_own_readings(users.farm)
        check_shares(users, facts)
        check_credentials(users, facts)
        check_sale(users, facts)
        if has_answers:
            found |= site_answers.changes(users, facts)
        else:
            check_kept_policy(users.farm, facts)
        farm.stop()
        found |= check_backup(users, facts, clock)
    return site_answers.promised(found, facts, top.folder)


def is_common(name: str, facts: dict[str, str]) -> bool:
    """Tells whether each sample has this device, rule or partner. Answers show the others."""
    return name not in facts.get("further", "").split()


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


def check_partners(users: Users, facts: dict[str, str]) -> None:
    """The sites connect, and the ended partner stays ended."""
    require_partner(users.farm, "carrier", facts)
    require_partner(users.carrier, "farm", facts)


def require_partner(owner: Weft, name: str, facts: dict[str, str]) -> None:
    """Waits until a site is connected to its only partner."""

    def partners() -> list[Any]:
        return [it for it in call(owner, "GET", "partners") if is_common(it["name"], facts)]

    require(f"partners of {owner.folder.name}", [it["name"] for it in partners()], [name])
    poll(f"a connection to {name}", lambda: partners()[0]["connected"])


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


def check_settings(farm: Weft, facts: dict[str, str]) -> None:
    """The devices keep their privacy, and the alarm rule keeps its limit and its open alarm."""
    devices = [it for it in call(farm, "GET", "devices") if is_common(it["name"], facts)]
    privacy = {device["name"]: device["private"] for device in devices}
    require("privacy of the devices", privacy, {"freezer": True, "meter": True, "roof": False})
    rules = [it for it in call(farm, "GET", "alarms") if is_common(it["rule"]["name"], facts)]
    limits = {it["rule"]["name"]: it["rule"]["when"]["above"] for it in rules}
    require("alarm rules", limits, {"thaw": -15})
    require("open alarms", [alarm["stream"] for alarm in rules[0]["open"]], [SHARED])
    incidents = call(farm, "GET", "incidents?rule=thaw")["incidents"]
    require("open incidents", [it["stream"] for it in incidents if it["open"]], [SHARED])


def check_own_readings(farm: Weft) -> None:
    """The owner has each reading, except the erased ones."""
    for stream, sent in READINGS.items():
        require_readings(farm, stream, [] if stream == ERASED else sent)


def check_shares(users: Users, facts: dict[str, str]) -> None:
    """Each partner reads the shared and the public devices of the other one."""
    shares = [it for it in call(users.farm, "GET", "shares") if is_common(it["device"], facts)]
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
        answer = ask(url(users.farm), "GET", f"{route}?stream={SHARED}", headers)
        require(f"status for the {secret}", answer.status, 200)
        counts = [it["intervals"][0]["count"] for it in json.loads(answer.body)["series"]]
        require(f"readings for the {secret}", counts, [len(READINGS[SHARED])])


def check_sale(users: Users, facts: dict[str, str]) -> None:
    """The carrier keeps its purchase, and pays only for a new reading."""
    require_readings(users.carrier, f"farm/{SOLD}", READINGS[SOLD])
    sent = [*READINGS[SOLD], "440"]
    upload(users.farm, facts, SOLD, sent[-1])
    flush(users.farm)
    site_sample.buy(users, len(sent), site_state.CUSTOMER_PAID if "further" in facts else 0)
    require_readings(users.carrier, f"farm/{SOLD}", sent)


def check_kept_policy(farm: Weft, facts: dict[str, str]) -> None:
    """The only retention policy of an earlier device stays in its streams, also in an import."""
    headers = {"Authorization": f"Bearer {facts['meter_token']}"}
    written = ask(url(farm), "POST", "/write?rp=year", headers, b"load v=1")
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


def check_backup(users: Users, facts: dict[str, str], clock: Any) -> dict[str, Any]:
    """The farm returns from its backup with a new home, and pays on the carrier's ledger."""
    lost = users.farm.folder.rename(users.top.folder / "lost")
    farm = users.named("farm")
    farm.run("restore", str(lost / site_sample.BACKUP), "--to=site").ok()

    def is_ready() -> bool:
        clock.advance(SKIPPED_PER_POLL)
        return ask(url(farm), "GET", "/readyz").status == 200

    with start(farm):
        require_partner(farm, "carrier", facts)
        require("owner of the restored site", farm.value("address")["address"], facts["farm"])
        poll("the restored validator", is_ready)
        farm.run("send", facts["carrier"], "5").ok()
        require("logins of the restored site", call(farm, "GET", "logins"), [])
        check_settings(farm, facts)
        check_own_readings(farm)
        return site_answers.restored(farm, facts) if "further" in facts else {}
