"""Tables in a folder: rows, proofs, crashes and bad input. Needs no other program."""

import json
import re
import shutil
import urllib.request

from support import ROOT, STREAMS, NetworkTest, until, until_above


class Tables(NetworkTest):
    """`weft export --to`, `weft export --history` and `weft proof --history`."""

    @classmethod
    def setUpClass(cls) -> None:
        """Export the samples into small files."""
        super().setUpClass()
        cls.post_samples()
        cls.weft("export --to history --once --file-rows 150")

    def test_history_and_node_give_the_same_files(self) -> None:
        """Each format agrees on each value and time, also at a change of the clocks."""
        limits = "--since 2025-10-26T00:30Z --until 2025-10-26T02:00Z"
        for stream in STREAMS:
            for flags in ["", "--long", f"--local {limits}"]:
                command = f"export --all-issuers {flags}"
                at_node = self.weft(command, stream, TZ="Europe/Berlin")
                exported = self.weft(f"{command} --history history", stream, TZ="Europe/Berlin")
                self.assertEqual(exported, at_node, (stream, flags))
        self.assertGreater(len(self.rows(STREAMS[0], "--history history")), 900)
        self.weft("export hall/room --out a.parquet")
        self.weft("export hall/room --out b.parquet --history history")
        first, second = (self.folder / name for name in ["a.parquet", "b.parquet"])
        self.assertEqual(first.read_bytes()[-4:], b"PAR1")
        self.assertEqual(first.stat().st_size // 100, second.stat().st_size // 100)

    def test_proofs_verify_also_after_a_change_of_the_epoch(self) -> None:
        """A proof from the tables states the same as that of the node. No byte can change."""
        self.weft("network upgrade --yes --key net/node0/node.key")
        self.weft("post later --data 1")
        self.weft("export --to history --once")
        for stream, index in [(STREAMS[0], 0), (STREAMS[0], -1), (STREAMS[3], 0), ("later", 0)]:
            row = self.rows(stream)[index]
            self.weft(f"proof --history history --at {row['commit']}.{row['leaf']} --out a.proof")
            verify = "verify --json --committee net/genesis.toml"
            proven = json.loads(self.weft(f"{verify} a.proof"))
            self.weft(f"proof {proven['id']} --out b.proof")
            expected = json.loads(self.weft(f"{verify} b.proof"))
            for field in ["body", "said", "outcome", "commit", "not_before", "signed"]:
                self.assertEqual(proven[field], expected[field], field)
        altered = bytearray((self.folder / "a.proof").read_bytes())
        altered[len(altered) // 2] ^= 1
        (self.folder / "a.proof").write_bytes(altered)
        self.weft(f"{verify} a.proof", code=6)
        self.assertIn("no proof", self.weft("proof --history history --at 1.4000 --out c", code=5))

    def test_members_of_bundles_have_rows_and_proofs_of_their_own(self) -> None:
        """A gateway bundles the readings. Files of 150 rows end inside the bundles."""
        listeners = [f"--set={name}.listen=127.0.0.1:0" for name in ["mqtt", "http", "coap"]]
        token = json.loads(self.weft("device new box --json"))["token"]
        gateway = self.spawn("weft", "gateway", "--json", *listeners)
        url = json.loads(self.read_line(gateway))["http"]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for number in range(20):
            values = json.dumps({f"v{at}": f"secret-{number}" for at in range(20)}).encode()
            headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
            request = urllib.request.Request(f"{url}/up/box/s{number % 2}", values, headers)
            opener.open(request).close()
        self.weft("tail box/* --from 0 --limit 20")
        self.kill(gateway)
        self.weft("export --to history --once")
        for stream in ["box/s0", "box/s1"]:
            rows = self.rows(stream, "--history history")
            self.assertEqual((len(rows), rows), (200, self.rows(stream)))
        row = max(rows, key=lambda row: int(row["item"]))
        self.assertGreater(int(row["item"]), 0, "a bundle")
        proof = f"proof --history history --at {row['commit']}.{row['leaf']} --out a.proof"
        self.weft(f"{proof} --item {row['item']}")
        self.weft("verify a.proof --committee net/genesis.toml")
        shown = set(re.findall(rb"secret-\d+", (self.folder / "a.proof").read_bytes()))
        self.assertEqual(shown, {row["text"].encode()})
        self.assertIn("no item 20", self.weft(f"{proof} --item 20", code=5))

    def test_killed_exporters_and_a_restarted_node_leave_each_row_once(self) -> None:
        """Two exporters write one table, and each gets SIGKILL after each of its files."""
        command = ["weft", "export", "--to", "twice", "--file-rows", "20", "--no-proofs"]
        log = self.folder / "twice/readings/_delta_log"
        for _ in range(4):
            count = len(list(log.glob("*.json")))
            exporters = [self.spawn(*command) for _ in range(2)]
            until_above("a log entry", lambda: len(list(log.glob("*.json"))), count + 1)
            for exporter in exporters:
                self.assertIsNone(exporter.poll())
                self.kill(exporter)
            self.post("twice", [json.dumps({"n": number, "m": 1}) for number in range(45)])
        exporter = self.spawn(*command)
        self.read_line(exporter)
        self.kill(self.node)
        self.start_node()
        self.post("twice", ["7"] * 20)
        until("the last rows", lambda: len(self.rows("twice", "--history twice")) > 360)
        self.weft("export --to twice --once --no-proofs")
        for stream in ["twice", STREAMS[0]]:
            self.assertEqual(self.rows(stream, "--history twice"), self.rows(stream))
        lines = [line for entry in log.glob("*.json") for line in entry.read_text().splitlines()]
        logged = [json.loads(line)["add"]["path"] for line in lines if line.startswith('{"add"')]
        found = [path.relative_to(log.parent) for path in log.parent.glob("commit_day=*/*")]
        self.assertEqual(sorted(logged), sorted(map(str, found)))

    def test_a_check_names_the_rows_of_a_lost_entry_and_a_repair_adds_them(self) -> None:
        """The tables for proofs are new in the second run, and begin with the others."""
        self.weft("export --to lost --once --no-proofs")
        self.weft("export --to lost --once")
        for table in ["readings", "commits", "proofs"]:
            entries = sorted((self.folder / "lost" / table / "_delta_log").glob("*.json"))
            entry = next(entry for entry in entries if '{"add"' in entry.read_text())
            lines = entry.read_text().splitlines()
            entry.write_text("\n".join(line for line in lines if not line.startswith('{"add"')))
        found = self.compare("lost", code=5)
        self.assertEqual([it["missing"] > 0 for it in found.values()], [1, 0, 0, 1, 1])
        added = self.compare("lost", "--repair")
        for table, again in self.compare("lost").items():
            self.assertEqual(
                (added[table]["added"], again["missing"]), (found[table]["missing"], 0)
            )
        rows = self.rows(STREAMS[0], "--history lost")
        self.assertEqual(rows, self.rows(STREAMS[0]))
        self.weft(f"proof --history lost --at {rows[0]['commit']}.{rows[0]['leaf']} --out a.proof")
        self.weft("verify a.proof --committee net/genesis.toml")

    def test_a_read_says_where_the_tables_end_if_its_range_goes_further(self) -> None:
        """The sample has a start and a gap."""
        read = "export hall/room --history history"
        self.assertIn("the table readings ends with commit", self.notes(read))
        self.assertEqual(self.notes(f"{read} --until 2025-11-01"), "")
        sample = ROOT / "tools/data/tests/compat/gaps"
        notes = self.notes("export hall/temp --history", str(sample / "history"))
        self.assertEqual(notes, (sample / "notes.txt").read_text())

    def test_bad_input_names_cause_and_next_step(self) -> None:
        """Nothing is written."""
        (self.folder / "file").write_text("x")
        (self.folder / "open").write_text("AWS_ACCESS_KEY_ID=a")
        (self.folder / "open").chmod(0o644)
        keys = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
        plain = keys | {"AWS_ENDPOINT_URL": "http://store.invalid"}
        shutil.copytree(ROOT / "tools/data/tests/compat/rules-1/history", self.folder / "other")
        for command, env, code, text in [
            ("export --to other", {}, 2, "another network"),
            ("export --to file/below", {}, 1, "file/below"),
            ("export --to ftp://host/a", {}, 2, "s3://BUCKET"),
            ("export --to s3://key:secret@bucket", {}, 2, "contains a password"),
            ("export --to s3://bucket", {}, 2, "AWS_ACCESS_KEY_ID"),
            ("export --to s3://bucket", plain, 2, "--allow-http"),
            ("export --to s3://bucket --credentials open", {}, 2, "chmod 600"),
            ("export --to new --span 7m", {}, 2, "divides a day"),
            ("export --to new --node 127.0.0.1:1", {}, 3, "cannot reach"),
            ("export hall/room --to new", {}, 2, "cannot be used"),
            ("export hall/room --once", {}, 2, "need --to"),
            ("export --to new --check", {}, 5, "no table readings"),
            ("export --to new --repair", {}, 2, "--check"),
            ("export hall/room --history new --out new.csv", {}, 5, "no table readings"),
            ("export hall/room --history history --out new.jsonl", {}, 2, "content as sent"),
            ("export unknown --out new.parquet", {}, 5, "unknown stream"),
            ("forward amqp://127.0.0.1", {}, 2, "--help"),
            ("forward mqtt://broker.invalid", {}, 2, "--allow-http"),
            ("forward mqtt://127.0.0.1:1", {}, 3, "cannot send"),
        ]:
            errors = self.weft(command, code=code, **env)
            self.assertIn(text, errors, command)
            self.assertNotIn("secret@", errors)
        self.assertEqual(list(self.folder.glob("new*")), [])
        alone = str(self.folder / "alone")
        shutil.copytree(self.folder / "bin", alone, ignore=shutil.ignore_patterns("weft-data"))
        self.assertIn("cargo install", self.weft("export --to new", code=2, PATH=alone))

    def test_tables_of_released_versions_give_their_rows_and_proofs(self) -> None:
        """The samples in tools/data/tests/compat."""
        for sample in (ROOT / "tools/data/tests/compat").glob("rules-*"):
            history = f"--history={sample / 'history'}"
            exported = self.weft("export hall/room --long", history)
            self.assertEqual(exported, (sample / "room.csv").read_text())
            commit, leaf = exported.splitlines()[1].split(",")[-4:-2]
            self.weft(f"proof --at {commit}.{leaf} --out old.proof", history)
            self.weft("verify old.proof --committee", str(sample / "genesis.toml"))

    def test_rows_of_several_accounts_are_not_mixed_unasked(self) -> None:
        """Anybody can post to the name of a sensor."""
        self.weft("post freezer --data=-18")
        self.weft("post freezer --data 55 --key net/demo1.key")
        self.weft("export --to history --once")
        read = "export freezer --history history --long"
        self.assertIn("--all-issuers", self.weft(read, code=2))
        own = self.weft("address").strip()
        _, row = self.weft(f"{read} --issuer {own}").splitlines()
        self.assertIn(",-18,", row)
        self.assertEqual(len(self.rows("freezer", "--history history")), 2)

    def test_points_of_one_message_stay_separate_readings(self) -> None:
        """Each keeps its own tags, although the points have one time."""
        self.weft("post air --content-type text --data", "air,room=a t=1\nair,room=b h=2")
        self.weft("export --to history --once")
        exported = self.weft("export air --columns t,h --history history")
        self.assertEqual(exported.splitlines(), ["t,h", "1,", ",2"])

    def test_a_table_keeps_its_decoding_rules(self) -> None:
        """The table begins as a released one. Version 1 has no rows for the items of an array."""
        first = "readings/_delta_log/00000000000000000000.json"
        sample = (ROOT / "tools/data/tests/compat/rules-1/history" / first).read_text()
        genesis = r'"weft.genesis":"\w+"'
        (own,) = re.findall(genesis, (self.folder / "history" / first).read_text())
        (self.folder / "released" / first).parent.mkdir(parents=True)
        (self.folder / "released" / first).write_text(re.sub(genesis, own, sample))
        self.post("array", ['{"power": [1]}'])
        for history, names in [("released", ["power"]), ("history", ["power", "power.0"])]:
            self.weft(f"export --to {history} --once")
            rows = self.rows("array", f"--history {history}")
            self.assertEqual([row["name"] for row in rows], names)
