"""After each action of another engine, all readers agree, and Weft proves and continues."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import deltalake
import duckdb
import polars
from support import NetworkTest, row_id

STREAMS = ["badge/door", "hall/temp"]
COLUMNS = ["commit", "leaf", "item", "part", "value"]

SPARK = f"""
import json, sys
from pyspark.sql import SparkSession
builder = SparkSession.builder.master("local-cluster[2,1,1024]").config("spark.ui.enabled", "false")
spark = builder.config("spark.driver.host", "127.0.0.1").getOrCreate()
lists = json.loads(sys.argv[1])
frames = [spark.read.parquet(*files).select({COLUMNS}) for files in lists]
print(json.dumps([sorted(map(list, frame.collect())) for frame in frames]))
"""

ACTIONS: dict[str, Callable[[deltalake.DeltaTable], Any]] = {
    "optimize": lambda table: table.optimize.compact(),
    "z-order": lambda table: table.optimize.z_order(["value", "name"]),
    "delete": lambda table: table.delete("stream = 'badge/door' or value = 3"),
    "update": lambda table: table.update(
        {"value": "value + 0.5", "time": "time - interval '1 day'"}, predicate="value > 6"
    ),
    "vacuum": lambda table: table.vacuum(0, dry_run=False, enforce_retention_duration=False),
}


class Changes(NetworkTest):
    """One history gets all actions in turn, with new readings between them."""

    def post_round(self) -> None:
        """Post values that do not ascend with their times, and export them."""
        for stream in STREAMS:
            self.post(stream, [str(number * 7 % 10) for number in range(10)])
        self.weft("export --to history --once --file-rows 4")

    def test_readers_agree_after_each_action(self) -> None:
        """Spark reads copies at the end, because its start takes long."""
        self.post_round()
        expected, files = [], []
        for name, action in ACTIONS.items():
            action(deltalake.DeltaTable(self.folder / "history/readings"))
            for other in ["commits", "proofs"]:
                ACTIONS["optimize"](deltalake.DeltaTable(self.folder / "history" / other))
            self.post_round()
            shutil.copytree(self.folder / "history/readings", self.folder / name)
            table = deltalake.DeltaTable(self.folder / name)
            expected.append(self.check_readers(table))
            files.append(table.file_uris())
            self.check_weft(len(expected[-1]))
        self.assertEqual([len(rows) for rows in expected], [40, 60, 47, 67, 87])
        if not shutil.which("java"):
            self.skipTest("java is not installed")
        env = {"SPARK_LOCAL_IP": "127.0.0.1", "SPARK_SCALA_VERSION": "2.13"}
        command = [sys.executable, "-c", SPARK, json.dumps(files)]
        ended = subprocess.run(
            command, cwd=self.folder, env=os.environ | env, capture_output=True, check=True
        )
        self.assertEqual(json.loads(ended.stdout.splitlines()[-1]), expected)

    def check_readers(self, table: deltalake.DeltaTable) -> list[list[Any]]:
        """Return the rows on which `--history`, Polars, DuckDB and pandas agree."""
        rows = []
        for stream in STREAMS:
            found = self.rows(stream, "--history history")
            self.assertEqual(found, sorted(found, key=lambda row: row["time"]))
            rows += [[*map(int, row_id(row).split(".")), float(row["value"])] for row in found]
        for engine, values in {
            "Polars": polars.read_delta(table.table_uri).select(COLUMNS).rows(),
            "DuckDB": duckdb.from_arrow(table.to_pyarrow_dataset()).select(*COLUMNS).fetchall(),
            "pandas": table.to_pandas(columns=COLUMNS, engine="datafusion").values.tolist(),
        }.items():
            self.assertEqual(sorted(map(list, values)), sorted(rows), engine)
        return sorted(rows)

    def check_weft(self, count: int) -> None:
        """A repair adds nothing, SQL counts the same rows, and the oldest row has its proof."""
        results = self.compare("history", "--repair").values()
        self.assertEqual([(it["added"], it["of_another_history"]) for it in results], [(0, 0)] * 5)
        counted = self.weft("sql --history history --csv", "select count(*) as n from readings")
        self.assertEqual(counted, f"n\n{count}\n")
        row = self.rows("hall/temp", "--history history")[0]
        self.weft(f"proof --history history --at {row['commit']}.{row['leaf']} --out a.proof")
        self.weft("verify a.proof --committee net/genesis.toml")
