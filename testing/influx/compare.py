"""Compares the answers of a node with those of InfluxDB. Arguments: PROGRAM [SEED]."""

from __future__ import annotations

import math
import os
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import Any
from urllib.parse import urlsplit

import generate
from influxdb import InfluxDBClient
from influxdb.exceptions import InfluxDBClientError, InfluxDBServerError
from program import Weft, free_port, poll

QUERIES = 2000


def connect(port: int | None, password: str, **headers: str) -> Any:
    """A client of a server on this machine."""
    return InfluxDBClient("127.0.0.1", port, "any", password, "weft", retries=1, headers=headers)


def attempt(client: Any, statement: str) -> Any:
    """The result, or None while the server starts."""
    try:
        return client.query(statement)
    except (OSError, InfluxDBClientError, InfluxDBServerError):
        return None


def start_influx(stack: ExitStack, folder: Path) -> Any:
    """Starts InfluxDB with an empty database."""
    port = free_port()
    (folder / "influx.toml").write_text(
        f"reporting-enabled = false\nreporting-disabled = true\n"
        f'bind-address = "127.0.0.1:{free_port()}"\n'
        f'[meta]\ndir = "{folder}/meta"\n'
        f'[data]\ndir = "{folder}/data"\nwal-dir = "{folder}/wal"\n'
        f"[ifql]\nenabled = false\n[monitor]\nstore-enabled = false\n"
        f'[http]\nbind-address = "127.0.0.1:{port}"\n'
    )
    server = subprocess.Popen(
        ["influxd", "-config", str(folder / "influx.toml")],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        env={"HOME": str(folder), "PATH": os.environ["PATH"]},
    )
    stack.enter_context(server)
    stack.callback(server.terminate)
    # By default the client asks for MessagePack, whose times lose their zone.
    client = connect(port, "", Accept="application/json")
    poll("InfluxDB", lambda: attempt(client, "SHOW DATABASES") is not None)
    client.create_database("weft")
    return client


def start_weft(stack: ExitStack, weft: Weft) -> tuple[Any, Any]:
    """Starts a node that requires tokens, and a gateway. Returns a writer and a reader."""
    options = f"--nodes 1 --quiet --api-port {free_port()} --set api.readers=tokens"
    dev = stack.enter_context(weft.serve("ready", "dev", *options.split()))
    node = dev.ready["nodes"][0]["api"]
    weft.use(node)
    device = weft.value("device", "new", "site", "--batch", "--devices", "weft-dev/devices.toml")
    reader = weft.value("token", "new", "grafana", "--read", "site/*")
    writer = connect(urlsplit(dev.ready["gateway"]["http"]).port, device["token"])
    return writer, connect(urlsplit(node).port, reader["token"])


def write(client: Any, measurement: str, lines: list[str]) -> bool:
    """Writes points. Returns False while a gateway does not know its new device."""
    points = [measurement + line for line in lines]
    try:
        return bool(client.write_points(points, "ms", protocol="line", batch_size=100))
    except InfluxDBClientError as error:
        if error.code != 401:
            raise
        return False


def is_equal(one: Any, other: Any) -> bool:
    """Compares JSON. Sums in another order can differ in their last digits."""
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(is_equal(one[key], other[key]) for key in one)
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(is_equal, one, other))
    if isinstance(one, float) and isinstance(other, (int, float)):
        return math.isclose(one, other, rel_tol=1e-9, abs_tol=1e-9)
    if isinstance(other, float) and isinstance(one, int):
        return is_equal(other, one)
    return bool(one == other)


def compare(weft: Any, influx: Any, queries: list[generate.Query], random: Random) -> int:
    """Prints each difference, and returns their number."""
    differences = with_rows = 0
    for query in queries:
        options = {"epoch": random.choice(["ms", None]), "method": random.choice(["GET", "POST"])}
        found = weft.query(query.text, **options).raw.get("series", [])
        wanted = influx.query(query.reference, **options).raw.get("series", [])
        for series in wanted:
            series["values"] = series["values"][: query.rows]
        with_rows += bool(wanted)
        if not is_equal(found, wanted):
            differences += 1
            print(f"{query.text}\n  Weft     {str(found)[:400]}\n  InfluxDB {str(wanted)[:400]}")
    print(f"{len(queries)} queries, {with_rows} with rows, {differences} differences")
    return differences


def main() -> int:
    """Returns the exit code."""
    random = Random(int(sys.argv[2]) if sys.argv[2:] else 1)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="weft-influx-")))
        influx = start_influx(stack, folder)
        writer, reader = start_weft(stack, Weft(Path(sys.argv[1]), folder))
        lines = generate.points(random)
        write(influx, generate.STREAM, lines)
        poll("the gateway", lambda: write(writer, "air", lines))

        def is_complete() -> bool:
            result = attempt(reader, f'SELECT count(t) FROM "{generate.STREAM}"')
            return bool(result) and next(result.get_points())["count"] == len(lines)

        poll("all points", is_complete)
        print(f"{reader.ping()} and InfluxDB {influx.ping()}: {len(lines)} points")
        queries = [generate.Query(text, text) for text in generate.EDITOR]
        queries += [generate.query(random) for _ in range(QUERIES)]
        return 1 if compare(reader, influx, queries, random) else 0


if __name__ == "__main__":
    sys.exit(main())
