"""Changes of keys, members and committee. Each one ends with the step that its guide names.

The sources work between the change and that step, so each service has something to keep.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from checks import require
from clock import HOUR, MINUTE
from network import RECOVERY_FILE
from plant import BANK, CAPTURE, COLLEAGUE, CUSTOMER, METER, OWNER, PRIVATE, PUBLIC, SHOP, Plant
from program import StepError, ask

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

GATEWAY = "gateway.key"
# The keys of gateway, seller, buyer, private reader and the node that buys.
SERVICE_KEYS = (GATEWAY, OWNER, CUSTOMER, COLLEAGUE, SHOP)
# Enough for the bond of a recovery policy.
POLICY_FUNDS = 100_000
# Attempts of a command whose sequence a running service can take.
ATTEMPTS_MAX = 4


def rotate_keys(plant: Plant, _random: Random) -> None:
    """Rotates the key of each service while it runs. The second command is a repeat."""

    def rotate(key: str, new: str) -> None:
        for _ in range(2):
            _sign_beside_service(plant, "rotate", "--key", key, "--to", new)

    _change_service_keys(plant, rotate)


def recover_accounts(plant: Plant, _random: Random) -> None:
    """A guardian gives the account of each service a new key, to which a stranger has paid."""
    weft, addresses = plant.weft, plant.record.addresses
    for key in (GATEWAY, COLLEAGUE):
        weft.run("send", addresses[key], str(POLICY_FUNDS), "--key", BANK).ok()
    for key in SERVICE_KEYS:
        policy = ("recovery", "set", addresses[BANK], "--delay", "1h", "--key", key)
        _sign_beside_service(plant, *policy)
        new = weft.value("key", "new", f"{key}-next")
        weft.run("recovery", "approve", addresses[key], new["key"], "--key", BANK).ok()
    addresses["unused"] = new["address"]
    weft.run("send", addresses["unused"], "1000", "--key", BANK).ok()
    # Nobody could object during a halt, so the delay continues after it.
    plant.clock.advance(2 * HOUR)
    plant.net.settle()
    early = ("recovery", "activate", addresses[GATEWAY], "--to", f"{GATEWAY}-next", "--key", BANK)
    if "the delay lasts until" not in weft.run(*early).err:
        raise StepError("a halt has used up the delay of a recovery")
    plant.net.pass_time(HOUR + MINUTE)

    def activate(key: str, new: str) -> None:
        for _ in range(2):
            weft.run("recovery", "activate", addresses[key], "--to", new, "--key", BANK).ok()

    _change_service_keys(plant, activate)


def replace_devices(plant: Plant, _random: Random) -> None:
    """Gives the private sensor and the meter of the agreement new hardware with its own key."""
    for name in (stream.split("/")[0] for stream in (PRIVATE, METER)):
        replace = ("device", "replace", name, "--to", f"{name}-hardware.key", "--key", OWNER)
        for _ in range(2):
            plant.record.tokens[name] = plant.weft.value(*replace)["token"]


def renew_memberships(plant: Plant, _random: Random) -> None:
    """Admits only members, lets all memberships lapse, and renews them."""
    weft, net, addresses = plant.weft, plant.net, plant.record.addresses
    for key in SERVICE_KEYS:
        weft.run("org", "add", addresses[key], "--until", "2h", "--key", BANK).ok()
    weft.run("network", "set", "members", addresses[BANK], "--yes", *net.governors).ok()
    plant.work(1)
    plant.clock.advance(3 * HOUR)
    net.settle()
    _work_under_obstacle(plant, "admits only members")
    for key in SERVICE_KEYS:
        weft.run("org", "add", addresses[key], "--key", BANK).ok()
    _finish_work(plant)
    plant.work(1)
    weft.run("network", "set", "members", "all", "--yes", *net.governors).ok()


def replace_committee(plant: Plant, _random: Random) -> None:
    """The only validator hands over to the follower, which hands over to a new node."""
    net = plant.net
    for old, new in ((0, 1), (1, 0)):
        replace = ("committee", "replace", net.node_id(old), f"net/node{new}/node.pub", "--yes")
        for _ in range(2):
            plant.weft.run(*replace, f"--key=net/node{old}/node.key").ok()
        plant.work(1)
        if old == 0:
            net.renew_machine(0, peer=1)
        net.settle()


def recover_committee(plant: Plant, random: Random) -> None:
    """Half of the validators or more lose their keys. New machines take their places."""
    net, weft = plant.net, plant.weft
    lost = random.sample(net.validators, (len(net.validators) + 1) // 2)
    survivor = next(node for node in net.indices if node not in lost)
    net.settle()
    for node in lost:
        net.nodes[node].kill()
    for stream in (PUBLIC, PRIVATE):
        plant.send(stream)
    for node in lost:
        net.renew_machine(node, peer=survivor)
    plant.clock.advance(2 * MINUTE)
    keys = [f"net/node{node}/node.pub" for node in net.validators]
    create = ("committee", "recover", "--committee", *keys, "--out", RECOVERY_FILE)
    weft.run(*create, "--node", net.url(survivor)).ok()
    for node in net.indices:
        net.apply_recovery(node)
    net.settle()
    weft.run("committee", "trust", RECOVERY_FILE, "--yes").ok()
    plant.record.is_recovered = True
    weft.run("committee", "save", "web-committee.toml").ok()
    plant.reader.stop()
    plant.buyer.stop()
    plant.start_buyer()
    plant.start_reader()


def _sign_beside_service(plant: Plant, *words: str) -> None:
    """Runs a command with the key of a running service, and again if the service was quicker."""
    for _ in range(ATTEMPTS_MAX):
        ended = plant.weft.run(*words)
        if "another transaction of this account used the sequence" not in ended.err:
            break
    ended.ok()


def _change_service_keys(plant: Plant, change: Callable[[str, str], None]) -> None:
    """Calls `change` with each key and its successor. Then all services start with the new keys."""
    for key in SERVICE_KEYS:
        if not (plant.folder / f"{key}-next").exists():
            plant.weft.run("key", "new", f"{key}-next").ok()
        change(key, f"{key}-next")
    _work_under_obstacle(plant, "is not in force")
    for service in (plant.reader, plant.buyer, plant.seller, plant.gateway):
        service.stop()
    for key in SERVICE_KEYS:
        for path in plant.folder.glob(f"{key}-next*"):
            path.replace(str(path).replace("-next", ""))
    plant.start_gateway()
    if plant.start_seller() != plant.record.offer:
        raise StepError("the seller has listed a second offer")
    _finish_work(plant)
    plant.start_buyer()
    plant.start_reader()


def _work_under_obstacle(plant: Plant, cause: str) -> None:
    """Gateway and seller take readings that the ledger refuses, and must name the cause."""
    earlier = len(plant.seller.notes())
    for stream in (PUBLIC, PRIVATE, METER):
        plant.send(stream)
    plant.note_shipment()
    plant.capture.start(*CAPTURE)
    plant.offer_reading()

    def check_reports() -> str | None:
        health = ask(plant.gateway_url, "GET", "/healthz").body.decode()
        reports = {"gateway": health, "seller": plant.seller.notes()[earlier:]}
        silent = {name: text for name, text in reports.items() if cause not in text}
        return f"no report that {cause!r}: {silent}" if silent else None

    require(plant, check_reports)


def _finish_work(plant: Plant) -> None:
    """The work under the obstacle must complete. A repeated capture stores nothing twice."""
    plant.await_sale()
    plant.capture.kill()
    plant.weft.run(*CAPTURE).ok()


# The rows of the table. Its columns are the checks of `check_all`, one for each service.
CHANGES = (
    rotate_keys,
    replace_devices,
    recover_accounts,
    renew_memberships,
    replace_committee,
    recover_committee,
)
