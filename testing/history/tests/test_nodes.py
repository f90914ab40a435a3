"""Tables from different nodes. Takes more than a minute, because a node must join by snapshot."""

from __future__ import annotations

import json
import shutil
from typing import Any

from fleet import FleetTest
from support import STREAMS, free_port, until

# A new node loads a snapshot if it lacks more rounds than the keep window of 1,264.
ROUNDS_BEFORE_SNAPSHOT = 1_700


class LostBatch(FleetTest):
    """A restored validator lacks a batch. The exporter waits a minute before it decides so."""

    def test_the_chunk_is_not_proved_and_later_ones_follow(self) -> None:
        """The gateway has the only copy of all three."""
        self.add_devices()
        self.start_gateway()
        self.send(range(1))
        self.replace_store("net/node0/store", "backup")
        self.send(range(1, 2))
        self.replace_store("backup", "net/node0/store")
        self.send(range(2, 3))
        self.weft(f"export --to history --once {self.source}")
        rows = self.rows("b/temp", "--history history")
        found = [(row["value"], row["commit"] == "0") for row in rows]
        self.assertEqual(found, [("0", False), ("1", True), ("2", False)])


class Nodes(FleetTest):
    """A validator, and a node that joins later."""

    # Later protocols have shorter rounds, and a keep window of ten times as many.
    init_flags = "--protocol 2"

    def status(self, url: str) -> Any:
        """Return the status of a node."""
        return json.loads(self.weft("status --json", WEFT_NODE=url))["status"]

    def join(self, validator: str) -> str:
        """Start a node without a vote. Return its URL."""
        port, peer_port = free_port(), int(validator.rsplit(":", 1)[1]) + 100
        peer = f"{self.status(validator)['node']}@127.0.0.1:{peer_port}"
        listen = f"--set api.listen=127.0.0.1:{port} --set p2p.listen=127.0.0.1:{port + 100}"
        self.weft(f"init --out second --join net/genesis.toml --peer {peer} {listen}")
        self.start_second()
        return f"http://127.0.0.1:{port}"

    def start_second(self) -> None:
        """Start the node without a vote on its files."""
        self.second = self.spawn("weft", "node", "--config", "second/node.toml")
        self.read_line(self.second)

    def test_a_node_that_joined_by_snapshot_continues_with_equal_files(self) -> None:
        """The node refuses a table whose next transaction is older than its snapshot."""
        validator, export = self.env["WEFT_NODE"], "export --once --file-rows 100 --to"
        self.weft("post early --data 1")
        self.weft(f"{export} stale")
        self.add_devices()
        self.start_gateway()
        self.send(range(2))
        while self.status(validator)["finality"]["round"] < ROUNDS_BEFORE_SNAPSHOT:
            self.post("early", ["1"] * 5)
        second, last = self.join(validator), self.status(validator)["finality"]["committed"]
        until("the snapshot", lambda: self.status(second)["finality"]["certified"] >= last)
        self.assertIn("--accept-gap", self.weft(f"{export} stale", code=5, WEFT_NODE=second))
        self.weft(f"{export} a")
        shutil.copytree(self.folder / "a", self.folder / "b")
        self.post_samples()
        last = self.status(validator)["finality"]["certified"]
        until("the samples", lambda: self.status(second)["finality"]["certified"] >= last)
        self.weft(f"{export} a")
        self.weft(f"{export} b", WEFT_NODE=second)
        self.assertEqual(self.files("a"), self.files("b"))
        for stream in STREAMS:
            self.assertEqual(self.rows(stream, "--history b"), self.rows(stream))
        self.check_gap(second)
        self.check_unproved_chunks(second)
        self.check_lag(second)

    def check_gap(self, second: str) -> None:
        """The validator still has the data of a recorded gap."""
        self.weft("export --to stale --once --accept-gap", WEFT_NODE=second)
        self.assertIn("has a gap", self.notes("export early --history stale"))
        self.assertEqual(self.compare("stale", code=5, WEFT_NODE=second)["readings"]["missing"], 0)
        self.compare("stale", "--accept-gap", WEFT_NODE=second)
        self.assertGreater(self.compare("stale", code=5)["readings"]["missing"], 0)
        self.compare("stale", "--repair")
        self.assertNotIn("gap", self.notes("export early --history stale"))
        self.assertEqual(self.rows("early", "--history stale"), self.rows("early"))

    def check_unproved_chunks(self, second: str) -> None:
        """The second node lacks the first batches."""
        self.send(range(2, 4))
        self.weft(f"export --to b --once {self.source}", WEFT_NODE=second)
        rows = self.rows("a/temp", "--history b")
        found = [(row["value"], row["commit"] == "0") for row in rows]
        self.assertEqual(found, [("0", True), ("1", True), ("2", False), ("3", False)])
        self.assertIn("not proved, with the commit 0: 2", self.notes("export a/temp --history b"))
        self.compare("b", f"--repair {self.source}")
        self.assertEqual(self.rows("a/temp", "--history b"), rows)

    def check_lag(self, second: str) -> None:
        """The exporter waits until its node has the commit of the cursor."""
        self.kill(self.second)
        self.post("late", ["1"])
        self.weft("export --to b --once")
        self.kill(self.node)
        self.start_second()
        exporter = self.spawn("weft", "export", "--to", "b", "--once", WEFT_NODE=second)
        errors = self.folder / "errors.log"
        until("the wait", lambda: "waiting: the node is at commit" in errors.read_text())
        self.start_node()
        self.assertEqual(exporter.wait(120), 0)

    def files(self, table: str) -> dict[str, int]:
        """Return the number of rows in each file of the table `readings`."""
        entries = (self.folder / table / "readings/_delta_log").glob("*.json")
        actions = [json.loads(line) for log in entries for line in log.read_text().splitlines()]
        added = [action["add"] for action in actions if "add" in action]
        return {add["path"]: json.loads(add["stats"])["numRecords"] for add in added}
