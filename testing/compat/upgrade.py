"""Rolling upgrade: a network of a released program gets this program and a new committee.

The released program stays the client throughout. Node 4 is a follower that is upgraded last.
An agreement is active during the upgrade.
"""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import cycle
from threading import Event
from typing import Any

import bundles
import later
import trades
from program import Server, StepError, Weft, ask, poll

VALIDATORS = range(4)
FOLLOWER = 4
NEW_VALIDATOR = 5
PORT = 28900
FREE_PORTS = ("--api", "127.0.0.1:0", "--listen", "127.0.0.1:0")
APPROVE = ("--yes", *(f"--key=net/node{number}/node.key" for number in range(3)))


class Network:
    """Running nodes, and the readings that were posted to them."""

    def __init__(self, old: Weft, new: Weft, stack: ExitStack) -> None:
        self.old, self.new, self.stack = old, new, stack
        self.nodes: dict[int, Server] = {}
        self.args: dict[int, tuple[str, ...]] = {}
        self.posted: list[str] = []

    def start(self, weft: Weft, number: int, *args: str) -> None:
        """Starts a node, with the arguments of its first start."""
        server = weft.serve("ready", "node", *self.args.setdefault(number, args))
        self.nodes[number] = self.stack.enter_context(server)

    def url(self, number: int) -> str:
        """Returns the URL of a node."""
        return str(self.nodes[number].ready["api"])

    def get(self, number: int, path: str) -> Any:
        """Returns the JSON of a route."""
        return json.loads(ask(self.url(number), "GET", path).body)

    def post(self, number: int) -> str:
        """Posts a reading to a node once the node is ready, and waits for the certificate."""
        url = self.url(number)
        poll(f"node {number} to be ready", lambda: ask(url, "GET", "/readyz").status == 200)
        value = str(len(self.posted))
        self.posted.append(self.old.value("post", "t", "--data", value, "--node", url)["id"])
        self.wait_for_readings(number)
        return self.posted[-1]

    def wait_for_readings(self, number: int) -> None:
        """Waits until a node can prove all readings."""
        url, paths = self.url(number), [f"/v1/proofs/{posted}" for posted in self.posted]
        poll(
            f"all readings on node {number}",
            lambda: all(ask(url, "GET", path).status == 200 for path in paths),
        )

    def upgrade(self, number: int) -> None:
        """Restarts a node with the new program. Posts one reading meanwhile, and one afterwards."""
        self.nodes[number].stop()
        self.post(1 if number == 0 else 0)
        self.start(self.new, number)
        self.post(number)


def start_released(net: Network) -> None:
    """Starts four validators and a follower with the released program."""
    net.old.run("init", "--nodes", "4", "--out", "net", "--base-port", str(PORT)).ok()
    for number in VALIDATORS:
        net.start(net.old, number, "--config", f"net/node{number}.toml")
    net.old.run("key", "new", "follower.key").ok()
    own = ("--data-dir", "follower", "--set", "node.key_file=follower.key")
    net.start(net.old, FOLLOWER, "--config", "net/node3.toml", *FREE_PORTS, *own)
    net.old.use(net.url(0))
    net.new.use(net.url(0))
    net.post(FOLLOWER)


def load(weft: Weft, stop: Event) -> list[str]:
    """Posts to the validators in turn until `stop` is set. Returns the acknowledged bodies."""
    bodies = []
    for number in cycle(VALIDATORS):
        options = ("--key=net/sensor.key", f"--node=http://127.0.0.1:{PORT + number}")
        posted = weft.run("--json", "post", "load", "-", *options, stdin="1\n" * 10)
        bodies += [line["body"] for line in posted.lines() if "body" in line]
        if stop.wait(0.1):
            break
    return bodies


def upgrade_under_load(net: Network) -> None:
    """Upgrades the validators, and requires that each acknowledged reading takes effect."""
    stop = Event()
    with ThreadPoolExecutor() as pool:
        bodies = pool.submit(load, net.old, stop)
        try:
            upgrade_validators(net)
        finally:
            stop.set()

    def is_applied(body: str) -> bool:
        return b'"applied"' in ask(net.url(0), "GET", f"/v1/bodies/{body}").body

    poll("the load", lambda: bool(bodies.result()) and all(map(is_applied, bodies.result())))
    print(f"ok  all {len(bodies.result())} readings of the load are applied")


def vote(weft: Weft, agreement: str, party: str) -> str:
    """Votes for a refund, and returns the status of the agreement."""
    return str(weft.value("agree", "settle", agreement, "--refund", f"--key={party}.key")["status"])


def upgrade_with_proofs(net: Network) -> None:
    """Upgrades between the creation and the verification of proofs, and between two votes."""
    net.old.run("network", "upgrade", *APPROVE).ok()
    agreement = later.start_agreement(net.old)
    vote(net.old, agreement, "buyer")
    net.old.run("agree", "save", agreement, "old.agreement").ok()
    net.old.run("proof", net.post(0), "--out", "old.proof").ok()
    upgrade_under_load(net)
    if (status := vote(net.old, agreement, "seller")) != "ended":
        raise StepError(f"the agreement is {status} after both votes")
    net.new.run("agree", "save", agreement, "new.agreement").ok()
    print("ok  the released program settles after the upgrade")
    proofs = ("old.proof", "old.agreement", "new.agreement")
    for proof in proofs:
        net.new.run("verify", proof, "--committee", "net/genesis.toml").ok()
    print(f"ok  {', '.join(proofs)} verified")


def use_new_network(old: Weft, new: Weft) -> None:
    """Sends and verifies with the released program on plain `weft dev`."""
    with new.serve("ready", "dev", "--quiet", f"--api-port={PORT}") as dev:
        old.use(dev.ready["nodes"][0]["api"])
        sent = old.value("send", dev.ready["sensor"]["address"], "5", "--key=weft-dev/demo0.key")
        old.run("proof", sent["id"], "--out", "sent.proof").ok()
        old.run("verify", "sent.proof", "--committee", "weft-dev/genesis.toml").ok()
    print("ok  the released program sends and verifies on a new network")


def upgrade_validators(net: Network) -> None:
    """Upgrades the programs, then the protocol."""
    for number in range(3):
        net.upgrade(number)
    print("ok  the data of the released program opens")
    # Without node 2, each certificate needs the released validator.
    net.upgrade(2)
    net.post(3)
    print("ok  three new validators run with a released one")
    net.upgrade(3)
    epoch = net.new.run("--json", "network", "upgrade", *APPROVE).ok().lines()[-1]["epoch"]
    print(f"ok  epoch {epoch} has protocol {net.get(0, '/v1/network')['config']['protocol']}")


def replace_validator(net: Network) -> None:
    """Replaces node 3, and verifies later readings with the released program."""
    peer = net.nodes[0].ready["peer"]
    net.new.run("init", "--join", "net/genesis.toml", "--peer", peer, "--out", "fifth").ok()
    net.start(net.new, NEW_VALIDATOR, "--config", "fifth/node.toml", *FREE_PORTS)
    replaced = net.get(3, "/v1/status")["node"]
    net.new.run("committee", "replace", replaced, "fifth/node.pub", *APPROVE).ok()
    net.nodes.pop(3).stop()
    for number in (0, 1, 2, NEW_VALIDATOR):
        proof = ask(net.url(number), "GET", f"/v1/proofs/{net.post(number)}").body
        (net.old.folder / "reading.proof").write_bytes(proof)
        net.old.run("verify", "reading.proof", "--committee", "net/genesis.toml").ok()
    print("ok  the released `weft verify` accepts proofs made after one replacement")


def check(old: Weft, new: Weft) -> None:
    """Runs all steps. Both programs use the same folder."""
    with ExitStack() as stack:
        net = Network(old, new, stack)
        start_released(net)
        upgrade_with_proofs(net)
        for weft in (old, new):
            weft.use(net.url(0))
        bundles.read_with_released(old, new)
        bundles.trade_with_released(old, new)
        trades.continue_folders(old, new)
        replace_validator(net)
        net.upgrade(FOLLOWER)
        print("ok  a released follower continues after its upgrade")
        for number in net.nodes:
            net.wait_for_readings(number)
        print(f"ok  all {len(net.nodes)} nodes prove all {len(net.posted)} readings")
    use_new_network(old, new)
