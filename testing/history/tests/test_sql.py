"""`weft sql`. Needs weft-data with the feature `sql`."""

from __future__ import annotations

import json
from typing import Any

from support import ROOT, NetworkTest, cells


class Sql(NetworkTest):
    """Queries on the samples."""

    def test_weft_sql(self) -> None:
        """With the unfinished span. No statement writes or reads other files."""

        def query(text: str, flags: str = "") -> list[Any]:
            output = self.weft(f"sql --history history --json {flags}", text)
            return [list(json.loads(line).values()) for line in output.splitlines()]

        self.post_samples()
        self.weft("send", self.weft("address --key net/demo1.key").strip(), "5000")
        self.weft("export --to history --once --file-rows 200")
        rows = query(
            "select cast(time as bigint) / 1000 as ms, name, value, coalesce(text, '') as text "
            "from readings where stream = 'hall/room' and commit_day > '2000-01-01' "
            "order by time, commit, leaf, item, part"
        )
        self.assertEqual(rows, [cells(row) for row in self.rows("hall/room")])
        self.weft("post recent --data 5")
        recent = "select value from readings where stream = 'recent'"
        self.assertEqual([query(recent), query(recent, "--offline")], [[[5]], []])
        self.assertEqual(self.weft("sql --history history --csv", recent), "value\n5.0\n")
        self.assertIn("| 5000 ", self.weft("sql --history history", "select amount from transfers"))
        for statement in [
            "copy readings to 'copy.csv'",
            "create external table a stored as csv location 'lines'",
            "select * from 'lines'",
            "insert into readings (name) values ('a')",
            "selec 1",
        ]:
            self.assertIn("next:", self.weft("sql --history history", statement, code=2))

    def test_a_query_names_the_gaps_that_its_filters_reach(self) -> None:
        """The sample has one gap after its first reading."""
        history = f"--history={ROOT / 'tools/data/tests/compat/gaps/history'}"
        for condition, is_reached in [
            ("value > 0", True),
            ("time > '2020-01-01'", True),
            ("time > '2100-01-01'", False),
            ("commit_day < '2020-01-01'", False),
            ("commit > 100000000", False),
        ]:
            notes = self.notes(
                "sql --offline", history, f"select * from readings where {condition}"
            )
            self.assertEqual("has a gap at" in notes, is_reached, condition)
            self.assertIn("the table readings ends with commit", notes)

    def test_filters_skip_files(self) -> None:
        """A file is damaged, so each query fails that opens the file."""
        for year in [2001, 2002]:
            self.post("years", [json.dumps({"at": f"{year}-01-01T00:00Z", "n": 1})], "--time at")
            self.weft("export --to years --once --no-proofs")
        files = self.folder.glob("years/readings/commit_day=*/*")
        damaged = max(files, key=lambda file: float(file.stem))
        damaged.write_text("damaged")
        command = "sql --history years --offline --csv"
        query = "select count(*) as n from readings where stream = 'years' and name = 'n' and "
        commit = self.rows("years")[0]["commit"]
        for condition, count in [
            ("time = '2001-01-01'", 1),
            ("time < '2002-01-01'", 1),
            ("time > now() + interval '1 day'", 0),
            (f"commit <= {commit}", 1),
            ("commit_day < '2020-01-01'", 0),
        ]:
            self.assertEqual(self.weft(command, query + condition), f"n\n{count}\n", condition)
        for condition in ["time <= '2002-01-01'", "(time < '2002-01-01' or value = 1)"]:
            self.weft(command, query + condition, code=1)
        damaged.unlink()
        self.assertIn(damaged.name, self.weft(command, query + "value = 1", code=1))
