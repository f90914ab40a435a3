"""Gives each state file of the farm and of the carrier real content."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import site_users
from program import Weft, poll
from site_users import Users, call, flush, request, run_all, upload, url

AUTHORITY = Path(__file__).resolve().parent.parent / "year/authority.py"
SECRET = "whsec_c2FtcGxlLXNlY3JldC1vZi10aGUtcGhvbmUtMDE="
MAIL_SERVER = f"smtp+plain://127.0.0.1:{site_users.MAIL_PORT}"
WEBHOOKS = f"http://127.0.0.1:{site_users.PHONE_PORT}"
RECEIVERS = f"""
receiver add phone --post={WEBHOOKS}/phone --secret-file=secret
receiver add auditor --email=auditor@example.org --smtp={MAIL_SERVER}
"""

DEVICES = {
    "hall": ("--messages=5000", "--topic=tele/{name}/SENSOR", "--ignore=homeassistant/#"),
    "radio": ("--tag-field=bay", "--time-field=ts", "--zone=Europe/Berlin", "--deduplicate"),
    "probe": (),
    "gate": (),
    "scrap": (),
    "box": (),
    "spare": (),
    "packer": ("--company",),
    "grocer": ("--company",),
}
# The devices, rules and tickets that `site_check` leaves to the recorded answers.
NAMES = (
    *DEVICES,
    "cellar",
    "camera",
    "newcomer",
    "cab",
    "supplier",
    "damp",
    "quiet",
    "ajar",
    "warm-van",
)

# Two readings at a price of 3.
CUSTOMER_PAID = 6
# The daily limit of the hook covers only the first one.
TOP_UPS = {"paid": 400_000, "waiting": 200_000, "declined": 300_000}

SCHEDULES = """
time-zone Europe/Berlin
schedule add weekly cellar/temp --every=week --max=13 --folder=reports --since=last
schedule add monthly cellar/temp --min=5 --max=13 --tolerance=20m --to=auditor
"""
FARM = f"""
device rename hall 'Main hall'
device off spare
value set freezer/temp --name=Temperature --unit=°C --sensor='Cold room' --overdue-after=6h
value set hall/switch --kind=state --words=true=running,false=stopped --switch=power --home=show
value set radio/events --tag=id=111 --field=temp --name=Outside --unit=°C
command define hall power --topic=cmnd/hall/POWER --values=ON,OFF
command define hall target --range=16..24 --step=0.5
note cellar 'Calibrated at 10 °C' --file=logger.csv
share probe --with=carrier --since=1h
share box --with=carrier --since=1h
alarm add damp radio/events --field=temp --above=6 --to=phone --remind-every=12h
alarm add quiet hall/air --tag=room=cold --silence=30d --to=phone
alarm add ajar gate/state --is=open --recover-after=0s --post={WEBHOOKS}/own --secret-file=secret
alarm pause quiet --for=30d
"""


def add_receivers(owner: Weft) -> None:
    """Adds the webhook `phone` and the mailbox `auditor`."""
    (owner.folder / "secret").write_text(SECRET)
    run_all(owner, RECEIVERS, {})


def await_deliveries(owner: Weft) -> None:
    """Waits until the receivers of all rules have accepted their reports."""

    def is_done() -> bool:
        receivers = [it for rule in call(owner, "GET", "alarms") for it in rule["receivers"]]
        return not any(it["waiting"] or it["problem"] for it in receivers)

    poll("the deliveries", is_done)


def add_schedules(farm: Weft, facts: dict[str, str]) -> None:
    """Schedules reports into a folder, and to an auditor whose first period has not ended."""
    add_receivers(farm)
    (farm.folder / "reports").mkdir()
    run_all(farm, SCHEDULES, facts)
    (report,) = farm.folder.glob("reports/*/*.html")
    facts["weekly_report"] = str(report.relative_to(farm.folder))


def schedule_backups(farm: Weft) -> None:
    """Starts the daily backups. The first one is deleted, because xz cannot shrink its ledger."""
    (farm.folder / "backups").mkdir()
    farm.run("backup", "key", "backup.key").ok()
    farm.run("backup", "schedule", "backups", "--keep=3").ok()
    (first,) = farm.folder.glob("backups/*")
    first.unlink()


def add_devices(users: Users, facts: dict[str, str]) -> None:
    """Adds devices with each kind of setting."""
    farm = users.farm
    for name, flags in DEVICES.items():
        facts[f"{name}_token"] = farm.value("device", "new", name, *flags)["token"]
    facts["hall_reader"] = farm.value("token", "new", "automation", "--read=hall/*")["token"]


def add(users: Users, facts: dict[str, str]) -> None:
    """Adds all state that needs readings."""
    add_schedules(users.farm, facts)
    run_all(users.farm, FARM, facts)
    add_incidents(users.farm, facts)
    add_credentials(users, facts)
    add_received(users, facts)
    add_shop(users, facts)
    add_agreement(users, facts)
    add_trace(users.farm)
    add_stamp(users.farm)


def add_incidents(farm: Weft, facts: dict[str, str]) -> None:
    """Leaves an acknowledged, a recovered and a forgotten incident, with undelivered reports."""

    def incident(rule: str) -> str:
        found = poll(rule, lambda: call(farm, "GET", f"incidents?rule={rule}")["incidents"])
        return str(found[0]["id"])

    incident("damp")
    farm.run("alarm", "forget", "radio/events", "--tag=id=222").ok()
    upload(farm, facts, "gate/state", "open")
    facts["incident"] = incident("ajar")
    farm.run("incident", "acknowledge", facts["incident"], "--note=A delivery").ok()
    upload(farm, facts, "gate/state", "closed")
    upload(farm, facts, "radio/events", '{"model":"Acurite","id":111,"bay":"north","temp":8.5}')


def add_credentials(users: Users, facts: dict[str, str]) -> None:
    """Leaves a credential of each kind and role, ended ones, and a device that a token omits."""
    farm = users.farm
    for role in ("viewer", "operator"):
        code = farm.value("login", "--new", role, f"--role={role}")["code"]
        users.named(role).run("login", code).ok()
    users.named("operator").run("note", "hall", "Filter changed").ok()
    facts["all_reader"] = farm.value("token", "new", "monitor", "--all", "--until=90d")["token"]
    facts["wide_reader"] = users.laptop.value("token", "new", "wide", "--read=*")["token"]
    facts["ended_reader"] = farm.value("token", "new", "ended", "--read=*")["token"]
    farm.run("token", "remove", "ended").ok()
    facts["query_token"] = farm.value("grant", "token", "--private=hall/#")["token"]
    facts["ticket"] = farm.value("invite", "supplier", "--until=30d", "--balance=100000000")["code"]
    facts["newcomer_token"] = farm.value("device", "new", "newcomer")["token"]
    upload(farm, facts, "newcomer/temp", "20")


def add_received(users: Users, facts: dict[str, str]) -> None:
    """Leaves a declined share, a demand for signatures, and a rule on a partner's device."""
    farm, carrier = users.farm, users.carrier
    facts["cab_token"] = carrier.value("device", "new", "cab")["token"]
    upload(carrier, facts, "cab/temp", "19")
    flush(carrier)
    carrier.run("share", "cab", "--with=farm", "--since=1h").ok()
    carrier.run("value", "set", "van/temp", "--name=Load", "--unit=°C").ok()
    poll("the share", lambda: farm.run("share", "carrier/cab", "--decline").code == 0)
    carrier.run("share", "farm/probe", "--accept", f"--sensor-signature={facts['sensor']}").ok()
    farm.run("alarm", "add", "warm-van", "carrier/van/temp", "--above=8", "--to=phone").ok()
    for owner in (farm, carrier):
        poll("the descriptions", (owner.folder / "site/shared/descriptions.toml").exists)


def credit(farm: Weft, facts: dict[str, str], payment: str, amount: int) -> object:
    """Reports a customer's payment as the provider does, and returns the answer."""
    body = json.dumps({"id": payment, "to": facts["customer"], "amount": amount})
    return request(farm, facts["hook"], "POST", "/site/v1/credits", body).value()


def customer(users: Users) -> Weft:
    """Returns the commands of a stranger, who knows only the farm's shop."""
    weft = users.named("customer")
    weft.use(url(users.farm, "buyers"))
    return weft


def add_shop(users: Users, facts: dict[str, str]) -> None:
    """Leaves a credited, a waiting and a declined top-up, and a customer with a subscription."""
    farm, buyer = users.farm, customer(users)
    facts["customer"] = buyer.value("key", "new", "customer.key")["address"]
    facts["hook"] = farm.value("market", "hook", "--limit=500000")["token"]
    for payment, amount in TOP_UPS.items():
        credit(farm, facts, payment, amount)
    farm.run("market", "credits", "decline", "declined").ok()
    terms = ("--price=3", "--site", "--title=Soil", "--licence=CC-BY-4.0", "--place=52.5,13.4")
    farm.run("market", "sell", "probe/#", *terms).ok()
    poll("the offer", lambda: buyer.run("--json", "market", "list", "--stream=probe/temp").out)
    order = ("probe/#", f"--seller={facts['farm']}", "--budget=200000", "--max-price=3")
    buyer.run("market", "subscribe", *order, "--since=1d", "--limit=2", "--key=customer.key").ok()


def add_agreement(users: Users, facts: dict[str, str]) -> None:
    """Leaves a running agreement to which the farm's gateway has reported, until a stop."""
    farm, carrier = users.farm, users.carrier
    terms = ("cold-chain", "--min=0", "--max=8", "--pay=5000", "--arrival-by=3d", "--unchecked")
    source = ("--to=farm", "--sensor=farm/box/air", "--field=temp")
    facts["agreement"] = agreement = carrier.value("agree", "new", *terms, *source)["agreement"]
    farm.run("agree", "accept", agreement, "--yes", "--unchecked").ok()
    poll("the report", (farm.folder / "site/gateway/accepted-reports.json").exists)
    upload(farm, facts, "box/air", '{"temp":2.7,"hum":55}')
    flush(farm)
    farm.run("device", "report", "box/air", "--stop").ok()


def add_trace(farm: Weft) -> None:
    """Lets one company of the site share an event with another."""
    (farm.folder / "events.csv").write_text(
        "time,step,gtin,lot,quantity\n2027-01-06T08:00:00Z,shipping,09521321100015,B1217,6\n"
    )
    farm.run("trace", "share", "packer", "grocer", "--company=packer").ok()
    farm.run("trace", "capture", "events.csv", "--company=packer", "--share=grocer").ok()
    poll("the trace", lambda: farm.run("trace", "B1217", "--company=grocer").code == 0)


def add_stamp(farm: Weft) -> None:
    """Gets a time stamp. The next one is due in an hour, so no check needs the authority."""
    command = [sys.executable, str(AUTHORITY), "authority", str(site_users.AUTHORITY_PORT)]
    with subprocess.Popen(
        command, cwd=farm.folder, env=farm.environment, stdout=subprocess.PIPE, text=True
    ) as server:
        try:
            assert server.stdout is not None
            address = server.stdout.readline().strip()
            farm.run("stamp", "use", address, "--certificate=authority/root.pem").ok()
        finally:
            server.kill()
    period = ("--since=2027-01-02", "--until=2027-01-03", "--cut-off=now")
    farm.run("proof", "cellar/temp", *period, "--out=stamped.html").ok()
