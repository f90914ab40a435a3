"""A single validator is restored from a backup, and makes other commits. Needs no other program."""

from __future__ import annotations

import json

import test_webhook
from support import until, until_above
from test_webhook import SIGNED


class Restore(test_webhook.WebhookTest):
    """Each program with a cursor, running and stopped."""

    def committed(self) -> int:
        """Return the last commit of the node."""
        return int(json.loads(self.weft("status --json"))["status"]["finality"]["committed"])

    def test_no_cursor_continues_in_another_history(self) -> None:
        """Neither before the node has reached the index of the cursor, nor after that."""
        self.listen()
        self.post("temp", ["1"])
        self.weft("export --to common --once")
        self.replace_store("net/node0/store", "backup")
        self.post("temp", ["2"])
        account, forward = self.weft("address").strip(), f"forward {self.url} --streams temp"
        commands = ["export --to history --once", f"{forward} --once"]
        for command in commands:
            self.weft(command, **SIGNED)
        following = ["export --to live", f"{forward} --cursor live.cursor"]
        following.append(f"agree watch --account {account} --cursor steps.cursor")
        running = [self.spawn("weft", *command.split(), **SIGNED) for command in following]
        watch = "weft watch temp --above 5 --json --state watch.state"
        watcher = self.spawn(*watch.split())
        files = [
            f"live/proofs/_delta_log/{1:020}.json",
            "live.cursor",
            "steps.cursor",
            "watch.state",
        ]
        until("the cursors", lambda: all((self.folder / file).exists() for file in files))
        last = self.committed()
        self.replace_store("backup", "net/node0/store")
        self.post("temp", ["11"])
        for lowest in [0, last + 1]:
            until_above("further commits", self.committed, lowest)
            for command in commands:
                self.assertIn("another history", self.weft(command, code=2, **SIGNED))
        self.assertEqual([process.wait(60) for process in running], [2, 2, 2])
        self.assertEqual([row["value"] for row in self.rows("temp", "--history live")], ["1", "2"])
        kinds = set()
        while "limit" not in kinds:
            kinds.add(json.loads(self.read_line(watcher))["kind"])
        self.assertIn("gap", kinds)
        self.weft("export --to common --once")
        self.assertEqual(self.rows("temp", "--history common"), self.rows("temp"))
