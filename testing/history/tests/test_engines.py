"""Other engines read the tables: equal count and sum, with and without the Delta log."""

from __future__ import annotations

import json
import math
import os
import shutil
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import boto3
import duckdb
import pandas
import polars
from support import ROOT, STREAMS, NetworkTest, cells, free_port, until

# Values above this limit would hide all others in a sum.
TOTALS = "select count(*), sum(case when abs(value) < 1e12 then value end) from"

SPARK = f"""
import sys
from pyspark.sql import SparkSession
builder = SparkSession.builder.master("local-cluster[2,1,1024]").config("spark.ui.enabled", "false")
spark = builder.config("spark.driver.host", "127.0.0.1").getOrCreate()
spark.read.parquet(sys.argv[1]).createOrReplaceTempView("readings")
print(*spark.sql("{TOTALS} readings where commit_day > '2000-01-01'").first())
"""

BALLISTA = f"""
import sys, ballista
host, port = ballista.setup_test_cluster()
context = ballista.BallistaSessionContext(f"df://{{host}}:{{port}}")
context.register_parquet("readings", sys.argv[1])
print(*context.sql("{TOTALS} readings").to_pylist()[0].values())
"""


class Engines(NetworkTest):
    """The samples, in more than 100 files, so that the log has a checkpoint."""

    table: str
    expected: tuple[int, float]

    @classmethod
    def setUpClass(cls) -> None:
        """Export the samples and a transfer."""
        super().setUpClass()
        cls.post_samples()
        cls.weft("send", cls.weft("address --key net/demo1.key").strip(), "5000")
        cls.weft("export --to history --once --file-rows 6")
        cls.table, rows = str(cls.folder / "history/readings"), cls.all_rows()
        values = [float(row["value"]) for row in rows if row["value"]]
        cls.expected = len(rows), math.fsum(value for value in values if abs(value) < 1e12)

    def check(self, count: Any, total: Any) -> None:
        """Compare with the rows of the node."""
        self.assertEqual(int(count), self.expected[0])
        self.assertAlmostEqual(float(total), self.expected[1], delta=1e-3)
        print(f"count {count}, sum {float(total):.2f}", end=" ", flush=True)

    def check_frame(self, values: Any) -> None:
        """Compare a column of Polars or pandas."""
        numbers = [value for value in values if value is not None and abs(value) < 1e12]
        self.check(len(values), math.fsum(numbers))

    def check_script(self, python: list[str], script: str, **env: str) -> None:
        """Run an engine in a process of its own."""
        command, variables = [*python, "-c", script, self.table], os.environ | env
        ended = subprocess.run(
            command, cwd=self.folder, env=variables, capture_output=True, text=True, check=False
        )
        self.assertEqual(ended.returncode, 0, ended.stderr[-3000:])
        self.check(*ended.stdout.splitlines()[-1].split())

    def test_duckdb(self) -> None:
        """Also the single file, and the amounts of transfers."""
        self.check(*duckdb.sql(f"{TOTALS} '{self.table}/commit_day=*/*.parquet'").fetchall()[0])
        self.weft("export hall/room --out room.parquet")
        columns = "epoch_ms(time), name, value, coalesce(text, '')"
        rows = duckdb.sql(f"select {columns} from '{self.folder}/room.parquet'").fetchall()
        self.assertEqual(list(map(list, rows)), [cells(row) for row in self.rows("hall/room")])
        transfers = f"'{self.folder}/history/transfers/commit_day=*/*.parquet'"
        self.assertEqual(duckdb.sql(f"select amount from {transfers}").fetchall(), [(5000,)])

    def test_polars(self) -> None:
        """Through the log and its checkpoint. Also the tables of released versions."""
        self.assertTrue((self.folder / "history/readings/_delta_log/_last_checkpoint").exists())
        self.check_frame(polars.scan_delta(self.table).collect()["value"])
        old = polars.col("time").dt.year() == 2025
        self.assertEqual(
            polars.scan_delta(self.table).filter(old).collect().height,
            sum(row["time"].startswith("2025") for row in self.all_rows()),
        )
        for log in (ROOT / "tools/data/tests/compat").glob("*/history/*/_delta_log"):
            polars.read_delta(str(log.parent))

    def test_pandas(self) -> None:
        """The folder as it is."""
        self.check_frame(pandas.read_parquet(self.table)["value"])

    def test_spark(self) -> None:
        """With two worker processes."""
        if not shutil.which("java"):
            self.skipTest("java is not installed")
        env = {"SPARK_LOCAL_IP": "127.0.0.1", "SPARK_SCALA_VERSION": "2.13"}
        self.check_script([sys.executable], SPARK, PYSPARK_PYTHON=sys.executable, **env)

    def test_ballista(self) -> None:
        """With a scheduler and an executor. BALLISTA_PYTHON names another interpreter."""
        python = os.environ.get("BALLISTA_PYTHON", "").split()
        if not python and not find_spec("ballista"):
            self.skipTest("ballista is not installed")
        self.check_script(python or [sys.executable], BALLISTA)

    def test_s3(self) -> None:
        """SeaweedFS, with credentials in a file."""
        ports = {name: free_port() for name in ["s3", "master", "volume", "filer"]}
        flags = [f"-{name}.port={port}" for name, port in ports.items()]
        keys = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
        (self.folder / "weed").mkdir()
        server = "weed server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir=weed -s3.port.iceberg=0"
        self.serve(ports["s3"], *server.split(), "-master.volumeSizeLimitMB=64", *flags, **keys)
        url = f"http://127.0.0.1:{ports['s3']}"
        bucket = boto3.Session("key", "secret", region_name="us-east-1").client(
            "s3", endpoint_url=url
        )
        bucket.create_bucket(Bucket="acme")
        settings = keys | {"AWS_ENDPOINT_URL": url}
        file = self.folder / "credentials"
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        file.chmod(0o600)
        export = "export --to s3://acme/site --once --file-rows 200"
        self.weft(export, code=1, **settings | {"AWS_SECRET_ACCESS_KEY": "wrong"})
        exporters = [self.spawn("weft", *export.split(), "--credentials", file.name) for _ in "ab"]
        until("the exporters", lambda: None not in [one.poll() for one in exporters])
        self.assertEqual([one.returncode for one in exporters], [0, 0])
        options = settings | {"AWS_ALLOW_HTTP": "true", "AWS_REGION": "us-east-1"}
        frame = polars.read_delta("s3://acme/site/readings", storage_options=options)
        self.check_frame(frame.filter(polars.col("stream").is_in(STREAMS))["value"])
        history = "--history s3://acme/site --credentials credentials"
        self.assertEqual(self.rows(STREAMS[0], history), self.rows(STREAMS[0]))
        self.check_renewal(file)

    def check_renewal(self, file: Path) -> None:
        """Let a running exporter wait with invalid keys, and continue with valid ones."""
        command = "weft export --to s3://acme/site --no-proofs --credentials"
        exporter, valid = self.spawn(*command.split(), file.name), file.read_text()
        errors = self.folder / "errors.log"
        until("the start", lambda: "exporting to s3" in errors.read_text())
        file.write_text(valid.replace("=secret", "=expired"))
        self.post("renewed", [json.dumps(dict.fromkeys(range(200), 1))])
        until("a refusal", lambda: "waiting: cannot read s3" in errors.read_text())
        file.write_text(valid)
        self.assertIn("wrote", self.read_line(exporter))

    def test_a_store_without_conditional_writes_is_refused(self) -> None:
        """The server accepts each write, as older stores do."""

        class Store(BaseHTTPRequestHandler):
            def do_PUT(self) -> None:
                body = b"<ListBucketResult/>" if "list-type" in self.path else b""
                self.send_response(200 if self.command == "PUT" or body else 404)
                self.send_header("etag", '"1"')
                self.send_header("content-length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_POST = do_DELETE = do_PUT  # noqa: N815

            def log_message(self, *_: Any) -> None:
                pass

        with ThreadingHTTPServer(("127.0.0.1", 0), Store) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.addCleanup(server.shutdown)
            env = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
            env["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{server.server_port}"
            self.assertIn("--single-writer", self.weft("export --to s3://acme", code=2, **env))
