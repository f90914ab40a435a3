"""The nodes of the year: validators from `weft init`, and a follower beside a single validator."""

from __future__ import annotations

import json
import shutil
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clock import MINUTE, Clock
from program import StepError, Weft, ask, poll
from service import Service

if TYPE_CHECKING:
    from collections.abc import Callable

# The only setting that is not the default, which is to prune at the disk limit.
RETENTION = "7d"
PROTOCOL = 8
RECOVERY_FILE = "net/recovery.toml"
# The ledger time follows the system clock within this many seconds.
CLOCK_TOLERANCE = 120
# A gap of more than ten minutes between two commits is a halt.
ORDINARY_STEP = 8 * MINUTE
# Distance from the API port of a node to its port for peers, as `weft init` chooses it.
PEER_PORT_OFFSET = 100
# A reading causes about five rounds. More readings would only slow the rounds, and each later sync.
ROUNDS_PER_READING = 4
TRICKLE_PERIOD = 0.25
# With an empty round budget, several validators make at most so many rounds in that period.
SLOW_ROUNDS = 3
# So many transactions in one round fill that budget (docs/spec/consensus.md).
FULL_ROUND = 8


class Network:
    """Nodes are numbered from 0; the validators come first."""

    def __init__(self, weft: Weft, clock: Clock, base_port: int, validators: int) -> None:
        self.weft = weft
        self.clock = clock
        self.base_port = base_port
        self.validators = range(validators)
        # A store can be replaced only while another node has the ledger.
        self.indices = range(max(validators, 2))
        self.nodes = [Service(weft, f"node{index}") for index in self.indices]
        self.governors = [f"--key=net/node{index}/node.key" for index in self.validators]
        # Further flags of `weft node`.
        self.flags: dict[int, list[str]] = {}
        weft.use(self.url(0))

    def create(self) -> None:
        """Writes the files of all nodes."""
        size = ("--nodes", str(len(self.validators)), "--base-port", str(self.base_port))
        self.weft.run("init", *size, "--out", "net", "--work-bits", "4").ok()
        for index in self.indices[len(self.validators) :]:
            self._join(index, peer=0)

    def url(self, index: int) -> str:
        """Returns the URL of a node's API."""
        return f"http://127.0.0.1:{self.base_port + index}"

    def config(self, index: int) -> str:
        """Returns the path of a node's configuration."""
        joined = f"net/node{index}/node.toml"
        return joined if (self.weft.folder / joined).exists() else f"net/node{index}.toml"

    def store(self, index: int) -> Path:
        """Returns the folder of a node's store."""
        return self.weft.folder / f"net/node{index}/store"

    def start(self, *indices: int) -> None:
        """Starts nodes, and does not wait for their peers."""
        for index in indices:
            flags = ["--config", self.config(index), "--retention", RETENTION]
            flags += self.flags.get(index, [])
            if len(self.validators) == 1 and index == 0:
                # A single validator can get a lost part of its chain only from configured peers.
                flags.append(f"--set=p2p.peers={self._peer(1)}")
            self.nodes[index].start_until("ready", "node", *flags)

    def stop(self, *indices: int) -> None:
        """Stops nodes."""
        for index in indices:
            self.nodes[index].stop()

    def replace_store(self, index: int, copy: Path | None = None) -> None:
        """Restarts a node with an empty store, or with a copy of an earlier one."""
        self.stop(index)
        shutil.rmtree(self.store(index))
        if copy is not None:
            copy.rename(self.store(index))
        self.start(index)
        if (self.weft.folder / RECOVERY_FILE).exists():
            self.apply_recovery(index)

    def apply_recovery(self, index: int) -> None:
        """Gives a node the recovery file, which it needs again after the loss of its store."""
        flags = ("--config", self.config(index), "--yes", "--no-wait")
        # A new node first fetches the snapshot, which takes as long as any other sync.
        patience = f"--patience={self.weft.patience - 10:.0f}"
        self.weft.run("committee", "recover", RECOVERY_FILE, patience, *flags).ok()

    def renew_machine(self, index: int, peer: int) -> None:
        """Replaces a node by one with a new key and an empty store, at the same ports."""
        self.nodes[index].kill()
        shutil.rmtree(self.weft.folder / f"net/node{index}")
        self._join(index, peer)
        self.start(index)

    def node_id(self, index: int) -> str:
        """Returns the id of a node."""
        public_key = (self.weft.folder / f"net/node{index}/node.pub").read_text()
        return public_key.split('node = "')[1].split('"')[0]

    def get(self, index: int, path: str) -> Any:
        """Returns the JSON of an answer, which can be a problem."""
        self.nodes[index].require_running()
        return json.loads(ask(self.url(index), "GET", path).body)

    def finality(self, index: int) -> Any:
        """Returns the progress of a node."""
        return self.get(index, "/v1/status")["finality"]

    def failed_checks(self, index: int) -> list[Any]:
        """Returns the health checks that a node fails."""
        return [check for check in self.get(index, "/readyz")["checks"] if not check["ok"]]

    def settle(self) -> None:
        """Waits until each node is ready, has a new commit, and has the time of the clock."""
        newest = max(self.finality(index)["committed"] for index in self.indices)
        for index in self.indices:

            def is_settled(index: int = index) -> bool:
                finality = self.finality(index)
                is_on_time = abs(finality["time"] / 1000 - self.clock.now()) < CLOCK_TOLERANCE
                return (
                    finality["committed"] > newest and is_on_time and not self.failed_checks(index)
                )

            try:
                poll(f"node {index}", is_settled, self.weft.patience)
            except StepError as error:
                state = f"{self.failed_checks(index)} {self.finality(index)}"
                raise StepError(f"{error} at {self.clock.now():.0f} s: {state}") from error

    def pass_time(self, span: float) -> None:
        """Lets time pass without a halt, so that it uses up periods for a reaction."""
        end = self.clock.now() + span
        while self.clock.now() < end:
            self.clock.advance(ORDINARY_STEP)
            self.settle()

    def wait_for_protocol(self) -> None:
        """Waits until the validators have switched to the protocol of new networks."""
        path = "/v1/network"
        poll("the protocol", lambda: self.get(0, path)["config"]["protocol"] >= PROTOCOL)

    def run_rounds(self, key: str, is_done: Callable[[], bool]) -> None:
        """Posts a trickle of readings, so that rounds have no idle pause, until `is_done()`.

        Nodes keep a window of rounds whatever their age, so a moved clock alone prunes nothing.
        """
        trickle = Service(self.weft, "trickle")
        trickle.start("post", "trickle", "-", "--key", key)
        try:
            committed, changed = self.finality(0)["committed"], time.monotonic()
            readings = 1
            while not is_done():
                for _ in range(readings):
                    trickle.write("1")
                    time.sleep(TRICKLE_PERIOD / readings)
                finality = self.finality(0)
                rounds = finality["committed"] - committed
                if len(self.validators) > 1 and 0 < rounds <= SLOW_ROUNDS:
                    trickle.write("\n".join(["1"] * FULL_ROUND))
                else:
                    readings = 1 + rounds // ROUNDS_PER_READING
                if rounds > 0:
                    committed, changed = finality["committed"], time.monotonic()
                elif time.monotonic() > changed + self.weft.patience:
                    raise StepError(f"no commit for {self.weft.patience} s: {finality}")
        finally:
            trickle.kill()

    def _join(self, index: int, peer: int) -> None:
        api = f"api.listen=127.0.0.1:{self.base_port + index}"
        p2p = f"p2p.listen=127.0.0.1:{self.base_port + PEER_PORT_OFFSET + index}"
        join = ("--join", "net/genesis.toml", "--peer", self._peer(peer))
        self.weft.run("init", *join, "--out", f"net/node{index}", "--set", api, "--set", p2p).ok()

    def _peer(self, index: int) -> str:
        return f"{self.node_id(index)}@127.0.0.1:{self.base_port + PEER_PORT_OFFSET + index}"
