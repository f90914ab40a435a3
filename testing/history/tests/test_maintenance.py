"""Tables that delta-rs has changed: constraints, a cleaned log, and other encodings."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import deltalake
import polars
import pyarrow.parquet
from support import NetworkTest


class Maintenance(NetworkTest):
    """A table with more than 400 entries, of which each test has a copy."""

    @classmethod
    def setUpClass(cls) -> None:
        """Export one file per reading."""
        super().setUpClass()
        cls.post("counter", [str(number) for number in range(410)])
        cls.weft("export --to history --once --file-rows 1 --no-proofs")

    def setUp(self) -> None:
        """Copy the tables."""
        shutil.copytree(self.folder / "history", self.folder / self.id())
        self.export = f"export --to {self.id()} --once --no-proofs"
        self.weft(self.export)
        self.log = self.folder / self.id() / "readings/_delta_log"
        self.table = deltalake.DeltaTable(self.log.parent)

    def check_rows(self) -> None:
        """Compare the table with the node."""
        self.assertEqual(self.rows("counter", f"--history {self.id()}"), self.rows("counter"))

    def check_export(self) -> None:
        """Export a further reading. Weft and delta-rs then read all rows."""
        self.post("counter", ["1"])
        self.weft(self.export)
        self.check_rows()
        self.assertEqual(polars.read_delta(str(self.log.parent)).height, len(self.rows("counter")))

    def test_two_checkpoints_stay(self) -> None:
        """Time travel still reaches the versions of deleted checkpoints."""
        versions = sorted(int(file.name[:20]) for file in self.log.glob("*.parquet"))
        self.assertEqual(versions, [300, 400])
        self.assertGreater(polars.read_delta(str(self.log.parent), version=150).height, 140)

    def test_a_constraint_stops_only_the_exporter(self) -> None:
        """The writer version stays 3 without the constraint."""
        self.table.alter.add_constraint({"positive": "value >= 0"})
        self.check_rows()
        self.assertIn("constraint positive", self.weft(self.export, code=2))
        self.table.alter.drop_constraint("positive")
        self.assertEqual(self.table.protocol().min_writer_version, 3)
        self.check_export()

    def test_features_and_columns_that_the_exporter_can_honour(self) -> None:
        """A checkpoint of the exporter keeps the features."""
        self.table.alter.set_table_properties({"delta.enableChangeDataFeed": "true"})
        self.table.alter.add_columns([deltalake.Field("note", "string")])
        self.check_export()
        features = [deltalake.TableFeatures.DeletionVectors, deltalake.TableFeatures.AppendOnly]
        self.table.update_incremental()
        self.table.alter.add_feature(features, allow_protocol_versions_increase=True)
        while self.table.version() < 499:
            self.table.alter.set_table_properties({"delta.appendOnly": "false"})
        self.post("counter", ["1"])
        self.weft(self.export)
        self.assertTrue((self.log / f"{500:020}.checkpoint.parquet").exists())
        self.assertEqual(deltalake.DeltaTable(self.log.parent).protocol(), self.table.protocol())
        self.check_rows()

    def test_a_repair_adds_what_a_rollback_or_a_lost_file_took(self) -> None:
        """A deleted row stays deleted, and a copy of a row is counted."""
        self.table.delete("value = 0")
        version = self.table.version()
        self.post("counter", ["1", "2"])
        self.weft(self.export)
        self.table.update_incremental()
        self.table.restore(version)
        Path(self.table.file_uris()[0]).unlink()
        self.table.repair()
        found = self.compare(self.id(), "--repair")["readings"]
        self.assertEqual((found["added"], found["deleted"]), (3, 1))
        self.assertEqual(self.rows("counter", f"--history {self.id()}"), self.rows("counter")[1:])
        copy = self.table.to_pyarrow_dataset().head(1)
        deltalake.write_deltalake(self.log.parent, copy, mode="append")
        self.assertEqual(self.compare(self.id())["readings"]["repeated"], 1)

    def test_other_partitions_are_refused(self) -> None:
        """New files would have no stream."""
        rows, layout = self.table.to_pyarrow_dataset().to_table(), ["commit_day", "stream"]
        deltalake.write_deltalake(
            self.table, rows, mode="overwrite", schema_mode="overwrite", partition_by=layout
        )
        self.assertIn("partitioned by stream", self.weft(self.export, code=2))

    def test_expiring_cursors_are_refused(self) -> None:
        """The rows stay readable."""
        name = "delta.setTransactionRetentionDuration"
        self.table.alter.set_table_properties({name: "interval 1 day"})
        self.assertIn(name, self.weft(self.export, code=2))
        self.check_rows()

    def test_a_cleaned_log_needs_no_pointer(self) -> None:
        """`_last_checkpoint` is outdated, then missing."""
        pointer = self.log / "_last_checkpoint"
        outdated = pointer.read_text()
        self.table.alter.set_table_properties({"delta.logRetentionDuration": "interval 0 days"})
        self.table.create_checkpoint()
        self.table.cleanup_metadata()
        self.assertEqual(list(self.log.glob("*400.*")), [])
        pointer.write_text(outdated)
        self.check_export()
        pointer.unlink()
        self.check_export()

    def test_times_of_the_type_int96(self) -> None:
        """The newest file is written again, as Spark would write it."""
        entry = max(file for file in self.log.glob("*.json") if '"add"' in file.read_text())
        actions = [json.loads(line) for line in entry.read_text().splitlines()]
        (add,) = [action["add"] for action in actions if "add" in action]
        file = self.log.parent / add["path"]
        rows = pyarrow.parquet.ParquetFile(file).read()
        pyarrow.parquet.write_table(
            rows, file, use_deprecated_int96_timestamps=True, store_schema=False
        )
        add["size"] = file.stat().st_size
        entry.write_text("\n".join(map(json.dumps, actions)))
        self.check_rows()
        query = "select max(time) from readings where commit_day > '2000-01-01'"
        newest = self.weft(f"sql --history {self.id()} --offline --csv", query)
        self.assertIn(self.rows("counter")[-1]["time"][:19], newest)
