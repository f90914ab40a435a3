"""Private readings of a site in tables and connectors. Needs no other program."""

from __future__ import annotations

import json
import urllib.request

from support import until
from test_webhook import SIGNED, WebhookTest

# 2024-01-01T00:00:00Z, in seconds.
NEW_YEAR = 1_704_067_200


class PrivateReadings(WebhookTest):
    """A site with the default proof interval, so that one bundle has the batches of two streams."""

    port: int

    @classmethod
    def setUpClass(cls) -> None:
        """Start the site."""
        programs = cls.install()
        cls.env = {
            "PATH": str(programs),
            "HOME": str(cls.folder),
            "WEFT_SITE": str(cls.folder / "site"),
        }
        cls.port = cls.start_site(programs / "weft").port

    def add_device(self, name: str) -> None:
        """Create the private device to which `write` sends."""
        self.token = json.loads(self.weft(f"device new {name} --json"))["token"]

    def write(self, *points: tuple[str, int]) -> None:
        """Send points whose value is their minute of 2024."""
        lines = [f"{name} v={minute} {NEW_YEAR + 60 * minute}" for name, minute in points]
        url = f"http://127.0.0.1:{self.port}/write?precision=s"
        headers = {"Authorization": f"Bearer {self.token}"}
        request = urllib.request.Request(url, "\n".join(lines).encode(), headers)
        urllib.request.urlopen(request).close()

    def values(self, stream: str, place: str) -> list[int]:
        """Return the values that the tables have of a stream."""
        rows = self.rows(stream, f"--history {place}")
        return [int(row["value"]) for row in rows if row["name"] == "v"]

    def erase(self, device: str, minute: int) -> None:
        """Erase one minute of 2024."""
        span = f"--since 2024-01-01T00:{minute:02}:00Z --until 2024-01-01T00:{minute + 1:02}:00Z"
        self.weft(f"device erase {device} {span} --yes")

    def test_tables_have_each_reading_once(self) -> None:
        """Also after late readings, erasures, a new stream and repeated runs."""
        self.add_device("shop")
        self.write(("air", 10), ("air", 11), ("door", 12))
        out, notes = self.run_weft("export --to tables --once")
        self.assertNotIn("complete", out)
        self.assertIn("--with-private adds them", notes)

        export = "export --to tables --once --with-private"
        self.assertIn("erasures and retentions at the site do not reach it", self.notes(export))
        self.assertEqual(self.values("shop/air", "tables"), [10, 11])
        for table in ("readings", "chunks"):
            self.assertEqual((self.folder / "tables" / table).stat().st_mode & 0o007, 0)

        # The erasures leave a part of one chunk, and nothing of the next one.
        self.write(("air", 1), ("air", 2), ("air", 3))
        self.weft("export shop/air")
        self.write(("air", 4))
        self.weft("export shop/air")
        self.erase("shop", 2)
        self.erase("shop", 4)
        self.write(("air", 5), ("new", 6))
        for _ in range(2):
            self.assertEqual(json.loads(self.weft(f"{export} --json").splitlines()[-1])["gaps"], 0)
            self.assertEqual(self.values("shop/air", "tables"), [1, 3, 5, 10, 11])
        self.assertEqual(self.values("shop/new", "tables"), [6])

        # Both streams have this leaf and item, and each gets the proof of its own reading.
        for stream, line in (("shop/air", "air v=10 "), ("shop/door", "door v=12 ")):
            rows = self.rows(stream, "--history tables")
            row = next(row for row in rows if row["text"].startswith(line))
            proof = f"proof --history tables --at {row['commit']}.{row['leaf']} --item 0"
            proof += " --out row.proof --path row.path"
            self.assertIn("--stream", self.weft(proof, code=2))
            self.weft(f"{proof} --stream {stream}")
            self.assertIn(line, self.weft("verify row.proof --path row.path"))

    def test_a_connector_sends_each_reading_once_with_an_id_of_its_own(self) -> None:
        """A running connector also finds a new stream, and a later one continues its cursors."""
        self.listen()
        self.add_device("van")
        self.write(("air", 1), ("door", 2))
        forward = f"forward {self.url} --streams van/* --field v"
        self.assertIn("--with-private adds them", self.notes(f"{forward} --once", **SIGNED))
        self.assertEqual(self.received, [])

        forward += " --with-private"
        self.weft(f"{forward} --once", **SIGNED)
        running = self.spawn("weft", *forward.split(), **SIGNED)
        self.write(("air", 0), ("new", 3))
        self.weft("export van/#")
        until("the later readings", lambda: len(self.received) == 4)
        self.kill(running)
        self.write(("air", 4))
        self.weft(f"{forward} --once", **SIGNED)
        # The kill can repeat the last message, under its id.
        values = {message["id"]: message["value"] for message in self.received}
        self.assertEqual(sorted(values.values()), [0, 1, 2, 3, 4])
        self.assertLessEqual(len(self.received), 6)

    def test_readings_that_expire_before_their_export_are_a_gap(self) -> None:
        """The other streams are still exported."""
        self.add_device("attic")
        self.write(("air", 1))
        export = "export --to archive --once --with-private"
        self.weft(export)
        self.write(("air", 2))
        self.weft("export attic/air")
        self.weft("device retention attic 1h --yes")
        until("the retention", lambda: "v=2" not in self.weft("export attic/air --jsonl"))
        self.add_device("cellar")
        self.write(("air", 3))
        self.assertIn("attic/air: the gateway has deleted", self.weft(export, code=5))
        self.assertEqual(self.values("cellar/air", "archive"), [3])
        self.assertIn("has gaps", self.weft(f"{export} --accept-gap"))
        self.assertEqual(self.values("attic/air", "archive"), [1])
