"""Makes the folders of two sites: a farm that has founded a network, and a carrier that has joined.

Each user has a folder with a home. The sites know only loopback addresses.
"""

from __future__ import annotations

import json
import lzma
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import bundles
from program import Server, StepError, Weft, ask, poll
from sample import FOLDER

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

ARCHIVE = "sites.tar.xz"
FILES_WITH_PATHS = ("*/site/devices/gateway.used", "*/home/.config/weft/contexts.toml")

# Cards, logins and the ledger name these ports, so a sample keeps them.
FIRST_PORTS = {"farm": 28820, "carrier": 28830, "former": 28840}
PORT_NAMES = ("http", "https", "mqtt", "mqtts", "coap", "peers", "readers", "buyers")
LOCK_PORT = 28829
# Longest wait for other checks on this machine, in seconds.
LOCK_PATIENCE = 300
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


class Users:
    """The users of a sample, in folders below that of `top`, and with its environment."""

    def __init__(self, top: Weft) -> None:
        self.top = top
        self.farm = self.named("farm")
        self.carrier = self.named("carrier")
        # The farmer's other machine, which has a login.
        self.laptop = self.named("laptop")

    def named(self, name: str) -> Weft:
        """Returns the commands of a user."""
        weft = Weft(self.top.program, self.top.folder / name)
        weft.folder.mkdir(exist_ok=True)
        weft.environment = self.top.environment | weft.environment
        return weft


@contextmanager
def reserve_ports() -> Iterator[None]:
    """Waits while another check on this machine runs the sites, and then keeps others waiting."""
    with socket.socket(type=socket.SOCK_DGRAM) as lock:

        def try_lock() -> bool:
            try:
                lock.bind(("127.0.0.1", LOCK_PORT))
            except OSError:
                return False
            return True

        poll(f"UDP port {LOCK_PORT}", try_lock, LOCK_PATIENCE)
        yield


def start(owner: Weft, *flags: str) -> Server:
    """Starts the site of a user."""
    return owner.serve("ready", "up", "--dir=site", *flags)


def create(owner: Weft, *flags: str) -> Server:
    """Starts a new site with the name of its user."""
    name = owner.folder.name
    ports = [f"--set=ports.{key}={port}" for port, key in enumerate(PORT_NAMES, FIRST_PORTS[name])]
    return start(owner, f"--name={name}", "--host=127.0.0.1", *ports, *flags)


def url(owner: Weft) -> str:
    """Returns the URL of a user's site."""
    return f"http://127.0.0.1:{FIRST_PORTS[owner.folder.name]}"


def call(owner: Weft, method: str, route: str) -> Any:
    """Returns the JSON of a site's answer to its owner."""
    login = (owner.folder / "site/local.token").read_text().strip()
    headers = {"Authorization": f"Bearer {login}"}
    return json.loads(ask(url(owner), method, f"/site/v1/{route}", headers).body)


def upload(owner: Weft, facts: dict[str, str], stream: str, text: str) -> None:
    """Sends a reading with the token of its device."""
    device = stream.split("/")[0]
    bundles.upload(url(owner), facts[f"{device}_token"], f"/up/{stream}", text)


def flush(owner: Weft) -> None:
    """Waits until all readings of a site are final."""
    poll("the proofs of a site", lambda: call(owner, "POST", "flush") is None)


def pay(payer: Weft, facts: dict[str, str]) -> Any:
    """Makes or repeats the payment of a user, with an id."""
    name = payer.folder.name
    return payer.value("send", facts[PAYEES[name]], "7000", "--once", f"invoice of {name}")


def buy(users: Users, count: int) -> None:
    """Lets the carrier buy the readings that it lacks, until the farm has sold `count`."""

    def is_bought() -> bool:
        if offer := users.farm.value("market", "sales").get("offer"):
            users.carrier.run("market", "buy", offer, "--since=1d", "--max=9000")
        return bool(users.farm.value("market", "revenue")["total"] == str(PRICE * count))

    poll(f"the revenue of {count} readings", is_bought)


def make(top: Weft) -> None:
    """Makes all files of the sample in the folder of `top`."""
    if subprocess.check_output(["ip", "-4", "address", "show", "scope", "global"]):
        raise StepError("a site stores the addresses of this machine; record as the README says")
    users = Users(top)
    farm = users.farm
    facts: dict[str, str] = {}
    with create(farm), create(users.carrier, "--join", farm.value("invite", "carrier")["code"]):
        add_devices(users, facts)
        give_access(users, facts)
        end_partner(users)
        add_readings(users, facts)
        farm.run("market", "sell", SOLD, f"--price={PRICE}", "--site").ok()
        buy(users, len(READINGS[SOLD]))
    with start(farm), start(users.carrier):
        # A start adds the profile to the offer, whose bond then changes the farm's balance.
        poll("the profile of the offer", lambda: farm.value("market", "list").get("profile"))
        add_payments(users, facts)
        farm.run("proof", SHARED, "--max=-15", "--out", REPORT).ok()
        farm.run("committee", "save", COMMITTEE).ok()
        farm.run("backup", "site", BACKUP).ok()
    facts["stopped"] = str(time.time())
    (top.folder / "facts.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
    for owner in (farm, users.carrier):
        (owner.folder / "up.log").unlink()
        # This list has absolute paths, and each start writes it again.
        shutil.rmtree(owner.folder / "home/.config/weft/sites")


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
    link = farm.value("share", "freezer", "--link", "--guest=vet", "--since=1h")
    facts["link"] = link["url"].split("#")[1]
    facts["reader_token"] = farm.value("token", "new", "dashboard", "--read=freezer/*")["token"]
    users.laptop.run("login", farm.value("login", "--new", "laptop")["code"]).ok()
    for number, host in enumerate(FURTHER_HOSTS):
        farm.run("login", "--new", f"spare-{number}", "--host", host).ok()
    facts["login_code"] = farm.value("login", "--new", "phone")["code"]


def end_partner(users: Users) -> None:
    """Lets a third site join and get a share, and removes that partner."""
    former = users.named("former")
    with create(former, "--join", users.farm.value("invite", "former")["code"]):
        users.farm.run("share", "freezer", "--with=former").ok()
    users.farm.run("invite", "former", "--end").ok()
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
    """Pays with an id from each home, and notes the balances."""
    for name in ("farm", "carrier"):
        facts[name] = users.named(name).value("address")["address"]
    for name in PAYEES:
        facts[f"{name}_payment"] = pay(users.named(name), facts)["body"]
    for name in ("farm", "carrier"):
        facts[f"{name}_balance"] = users.carrier.value("balance", facts[name])["balance"]


def record(top: Weft, archive: Path) -> None:
    """Makes and packs a sample. It has the ledger three times, which xz stores once."""
    with reserve_ports():
        make(top)
    name_folder(top.folder, str(top.folder), FOLDER)
    command = ["tar", "--create", "--sparse", "--owner=0", "--group=0", "--file=-", "."]
    archive.write_bytes(lzma.compress(subprocess.check_output(command, cwd=top.folder)))


def unpack(archive: Path, folder: Path) -> dict[str, str]:
    """Unpacks a sample and returns its facts."""
    packed = lzma.decompress(archive.read_bytes())
    subprocess.run(["tar", "--extract", "--file=-"], input=packed, cwd=folder, check=True)
    name_folder(folder, FOLDER, str(folder))
    facts: dict[str, str] = json.loads((folder / "facts.json").read_text())
    return facts


def name_folder(folder: Path, old: str, new: str) -> None:
    """Changes how the files with absolute paths name the folder of the sample."""
    for pattern in FILES_WITH_PATHS:
        for path in folder.glob(pattern):
            path.write_text(path.read_text().replace(old, new))
