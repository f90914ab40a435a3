"""Makes the folders of two sites: a farm that has founded a network, and a carrier that has joined.

This module has what each sample of sites contains. Since 0.4.0, a sample also has the content of
`site_past`, `site_state` and `site_readings`, which its recorded answers show.
"""

from __future__ import annotations

import shutil
from functools import partial
from typing import TYPE_CHECKING, Any

import moved
import site_past
import site_readings
import site_state
from program import Weft, poll
from site_users import Users, create, flush, pack, start, upload

if TYPE_CHECKING:
    from pathlib import Path

ARCHIVE = "sites.tar.xz"
# Both lie far from midnight and from the hour of the daily backup, which a check must not meet.
FIRST_DAY = "2027-01-02T10:00Z"
LAST_DAY = "2027-01-07T10:00Z"
# Readings wait for their proof until a flush, however slow the machine is.
SETTINGS = (
    "--set=gateway.queue.proof_interval=1h",
    "--set=node.currency.value=0.0001 EUR",
    "--set=node.currency.contact=sales@farm.example",
)
STARTING_BALANCE = "--balance=100000000"

# An offer has four addresses, and the hosts of codes come before those of the machine.
FURTHER_HOSTS = ("127.0.0.2", "127.0.0.3", "127.0.0.4")

SHARED = "freezer/temp"
SOLD = "meter/power"
PUBLIC = "roof/wind"
ERASED = "freezer/door"
OF_CARRIER = "van/temp"
CARRIER_READING = "4.5"
READINGS = {
    SHARED: ["-18.5", "-18.1", "-9.5"],
    SOLD: ["410", "420", "430"],
    # This burst makes a compressed bundle, which raises the node stores to version 13.
    PUBLIC: [str(number) for number in range(64)],
    ERASED: ["open", "closed"],
}
PRICE = 2
PAYEES = {"farm": "carrier", "laptop": "carrier", "carrier": "farm"}
BACKUP = "site.backup"
REPORT = "report.html"
COMMITTEE = "committee.toml"


def pay(payer: Weft, facts: dict[str, str]) -> Any:
    """Makes or repeats the payment of a user, with an id."""
    name = payer.folder.name
    return payer.value("send", facts[PAYEES[name]], "7000", "--once", f"invoice of {name}")


def buy(users: Users, count: int, of_others: int = 0) -> None:
    """Lets the carrier buy the readings that it lacks, until the farm has sold `count`."""

    def is_bought() -> bool:
        sales = users.farm.run("--json", "market", "sales").ok().lines()
        if offer := next(it for it in sales if it["stream"] == SOLD).get("offer"):
            users.carrier.run("market", "buy", offer, "--since=1d", "--max=9000")
        revenue = int(users.farm.value("market", "revenue")["total"])
        return revenue == of_others + PRICE * count

    poll(f"the revenue of {count} readings", is_bought)


def record(top: Weft, archive: Path) -> None:
    """Makes and packs a sample in the folder of `top`."""
    facts = {"further": " ".join(site_state.NAMES)}
    clock = moved.start(top, moved.seconds(FIRST_DAY))
    make_first_day(Users(top), facts)
    clock.step(moved.seconds(LAST_DAY) - clock.now())
    make_last_day(Users(top), facts)
    facts["stopped"] = str(clock.now())
    pack(top.folder, facts, archive)


def make_first_day(users: Users, facts: dict[str, str]) -> None:
    """Creates the sites, with a second history, a renewal, and readings that will be old."""
    farm = users.farm
    with create(farm, *SETTINGS):
        ticket = farm.value("invite", "carrier", STARTING_BALANCE)["code"]
        with create(users.carrier, "--join", ticket):
            site_past.await_balance(users, facts)
            site_past.encrypt_backups(users.carrier)
    site_past.roll_back(users, facts)
    with start(farm), start(users.carrier):
        site_readings.add_old(farm, facts)
        site_past.renew(farm)


def make_last_day(users: Users, facts: dict[str, str]) -> None:
    """Adds all else. The farm's backup precedes its schedule and its waiting readings."""
    farm = users.farm
    site_past.restore_carrier(users, facts)
    with start(farm), start(users.carrier):
        add_devices(users, facts)
        give_access(users, facts)
        end_partner(users)
        add_readings(users, facts)
        farm.run("market", "sell", SOLD, f"--price={PRICE}", "--site").ok()
        buy(users, len(READINGS[SOLD]))
        site_readings.register_sensor(farm)
    site_readings.sign_messages(users, facts)
    with start(farm) as founder, start(users.carrier) as partner:
        site_state.add_devices(users, facts)
        site_readings.add(users, facts)
        site_state.add(users, facts)
        # A start adds the profile to the offer, whose bond then changes the farm's balance.
        offers = ("market", "list", f"--stream={SOLD}")
        poll("the profile of the offer", lambda: farm.value(*offers).get("profile"))
        add_payments(users, facts)
        farm.run("proof", SHARED, "--max=-15", "--out", REPORT).ok()
        farm.run("committee", "save", COMMITTEE).ok()
        farm.run("backup", "site", BACKUP, "--unencrypted").ok()
        site_state.schedule_backups(farm)
        site_readings.leave_waiting(farm, facts)
        site_past.interrupt_claims(users, founder, partner)
        for name in ("farm", "carrier"):
            facts[f"{name}_balance"] = farm.value("balance", facts[name])["balance"]
        facts["commit"] = str(farm.value("balance")["commit"])
        founder.kill()


def add_devices(users: Users, facts: dict[str, str]) -> None:
    """Adds three private devices, a public one, and an alarm rule without a receiver."""
    for name in ("freezer", "meter"):
        facts[f"{name}_token"] = users.farm.value("device", "new", name)["token"]
    facts["roof_token"] = users.farm.value("device", "new", "roof", "--public")["token"]
    facts["van_token"] = users.carrier.value("device", "new", "van")["token"]
    users.farm.run("alarm", "add", "thaw", SHARED, "--above=-15").ok()


def give_access(users: Users, facts: dict[str, str]) -> None:
    """Leaves a share in each direction, a link, a reader token, a login and open login codes."""
    farm = users.farm
    farm.run("share", "freezer", "--with=carrier", "--since=1h").ok()
    users.carrier.run("share", "van", "--with=farm", "--since=1h").ok()
    link = farm.value("share", "freezer", "--link", "--guest=vet", "--since=1h", "--until=never")
    facts["link"] = link["url"].split("#")[1]
    facts["reader_token"] = farm.value("token", "new", "dashboard", "--read=freezer/*")["token"]
    users.laptop.run("login", farm.value("login", "--new", "laptop", "--role=owner")["code"]).ok()
    for number, host in enumerate(FURTHER_HOSTS):
        farm.run("login", "--new", f"spare-{number}", "--role=owner", "--host", host).ok()
    facts["login_code"] = farm.value("login", "--new", "phone", "--role=owner")["code"]


def end_partner(users: Users) -> None:
    """Lets a third site join and get a share, and removes that partner."""
    former = users.named("former")
    ticket = users.farm.value("invite", "former", STARTING_BALANCE)["code"]
    with create(former, "--join", ticket):
        users.farm.run("share", "freezer", "--with=former").ok()
    users.farm.run("invite", "former", "--end", "--yes").ok()
    shutil.rmtree(former.folder)


def add_readings(users: Users, facts: dict[str, str]) -> None:
    """Sends readings to both sites, and erases one stream."""
    for stream, texts in READINGS.items():
        for text in texts:
            upload(users.farm, facts, stream, text)
    flush(users.farm)
    upload(users.carrier, facts, OF_CARRIER, CARRIER_READING)
    flush(users.carrier)
    users.farm.run("device", "erase", ERASED, "--since=1h", "--yes").ok()


def add_payments(users: Users, facts: dict[str, str]) -> None:
    """Pays with an id from each home, and waits until the journals have the payments."""

    def is_journalled(user: Weft, body: str) -> bool:
        return body.encode() in user.run("--json", "journal", "--kind=money").ok().out

    for name in PAYEES:
        facts[f"{name}_payment"] = body = pay(users.named(name), facts)["body"]
        poll(f"the payment of {name}", partial(is_journalled, users.named(name), body))
