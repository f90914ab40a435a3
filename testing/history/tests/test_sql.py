"""`weft sql`. Needs weft-data with the feature `sql`."""

from __future__ import annotations

import json
from typing import Any

from support import NetworkTest, cells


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
