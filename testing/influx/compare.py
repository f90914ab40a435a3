"""Compares the answers of Weft with those of InfluxDB. Arguments: PROGRAM [SEED [QUERIES]]."""

from __future__ import annotations

import json
import math
import os
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from random import Random
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

import generate
import nested
from influxdb import InfluxDBClient
from influxdb.exceptions import InfluxDBClientError, InfluxDBServerError
from local_site import LocalSite
from program import Weft, free_port, poll

QUERIES = 2000
DASHBOARD = Path(__file__).parents[2] / "deploy/grafana/weft-series.json"


@dataclass
class Target:
    """A server of Weft with the device `site`."""

    name: str
    reader: Any
    # The name of the stream in the database of the reader.
    measurement: str = generate.STREAM


@dataclass
class Case:
    """A request, and the series that InfluxDB has for it."""

    query: generate.Query
    options: dict[str, Any]
    # None if Weft must refuse the query.
    wanted: list[Any] | None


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
    client.create_database("steps")
    return client


def start_dev(stack: ExitStack, weft: Weft, *flags: str) -> tuple[Any, int | None, int | None]:
    """Starts a node that requires tokens, and a gateway. Returns a writer and their ports."""
    options = f"--nodes 1 --quiet --api-port {free_port()} --set api.readers=tokens"
    dev = stack.enter_context(weft.serve("ready", "dev", *options.split()))
    node = dev.ready["nodes"][0]["api"]
    weft.use(node)
    weft.run("faucet", "--wait").ok()
    options = "--batch --merge-points --devices weft-dev/devices.toml"
    device = weft.value("device", "new", "site", *options.split(), *flags)
    gateway = urlsplit(dev.ready["gateway"]["http"]).port
    return connect(gateway, device["token"]), urlsplit(node).port, gateway


def fill_node(stack: ExitStack, weft: Weft, rounds: list[list[str]]) -> Target:
    """A public stream."""
    writer, node, _ = start_dev(stack, weft)
    write_rounds(writer, rounds)
    token = weft.value("token", "new", "grafana", "--read", "site/*")["token"]
    return Target("public, at a node", connect(node, token))


def fill_gateway(stack: ExitStack, weft: Weft, rounds: list[list[str]]) -> Target:
    """A private stream."""
    writer, _, gateway = start_dev(stack, weft, "--claim", "--private")
    write_rounds(writer, rounds)
    command = ["grant", "token", "--private", "site/*"]
    poll("a query token", lambda: weft.run(*command).code == 0)
    return Target("private, at a gateway", connect(gateway, weft.value(*command)["token"]))


def fill_site(stack: ExitStack, weft: Weft, rounds: list[list[str]]) -> Target:
    """A private stream with the default settings, one URL, and the device as database."""
    port = stack.enter_context(LocalSite(weft, "--name=acme", "--host=127.0.0.1")).start().port
    writer = connect(port, weft.value("device", "new", "site")["token"])
    write_rounds(writer, rounds[:2])
    # The further versions wait in the queue at first.
    weft.run("proof", generate.STREAM, "--out", "air.range").ok()
    write_rounds(writer, rounds[2:])
    reader = connect(port, weft.value("token", "new", "grafana", "--read", "site/*")["token"])
    reader.switch_database("site")
    return Target("private, at a site", reader, "air")


def write_rounds(writer: Any, rounds: list[list[str]]) -> None:
    """Prepares the database as a collector does, and writes to the measurement `air`."""
    poll("the gateway", lambda: attempt(writer, "SHOW DATABASES"))
    writer.create_database("site")
    for lines in rounds:
        write(writer, "air", lines)


def write(client: Any, measurement: str, lines: list[str]) -> None:
    """Writes points."""
    points = [measurement + line for line in lines]
    client.write_points(points, "ms", protocol="line", batch_size=100)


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


def run_step(influx: Any, step: generate.Step) -> list[dict[str, Any]]:
    """Returns the rows of a subquery as points."""
    points = []
    for series in influx.query(step.text, epoch="ms").raw.get("series", []):
        for time, value, *further in series["values"]:
            fields = {step.field: value, **dict(zip(series["columns"][2:], further))}
            if step.is_doubled:
                if value in (None, 3):
                    continue
                fields = {step.field: value * 2}
            numbers = {name: float(it) for name, it in fields.items() if it is not None}
            numbers[generate.ROW_MARK] = 1.0
            points.append({"time": time, "tags": series.get("tags", {}), "fields": numbers})
    return points


def run_in_steps(influx: Any, query: generate.Query) -> list[Any] | None:
    """Stores the rows of the subqueries in a new measurement, and runs the reference on that."""
    name = uuid4().hex
    for number, step in enumerate(query.steps or []):
        points = [{**point, "measurement": name} for point in run_step(influx, step)]
        influx.write_points(points, "ms", "steps", tags={"part": str(number)})

    def select(statement: str) -> list[Any]:
        text = statement.replace(generate.STREAM, name)
        return list(influx.query(text, database="steps", epoch="ms").raw.get("series", []))

    for series in select(query.sequence) if query.sequence else []:
        if len({row[0] for row in series["values"]}) < len(series["values"]):
            return None
    found = select(query.reference)
    for series in found:
        if series["columns"][-1] == generate.ROW_MARK:
            for row in [series["columns"], *series["values"]]:
                row.pop()
        series["name"] = generate.STREAM
        series["values"] = [[time or query.start_ms, *rest] for time, *rest in series["values"]]
    return found


def expect(influx: Any, query: generate.Query, random: Random) -> Case:
    """Asks InfluxDB."""
    options = {"epoch": random.choice(["ms", None]), "method": random.choice(["GET", "POST"])}
    if query.steps:
        options["epoch"] = "ms"
        wanted = run_in_steps(influx, query)
    else:
        wanted = influx.query(query.reference, **options).raw.get("series", [])
    if wanted is None:
        return Case(query, options, None)
    if query.has_pieces:
        joined: dict[str, Any] = {}
        for piece in wanted:
            series = joined.setdefault(str(piece.get("tags")), {**piece, "values": []})
            series["values"] += piece["values"]
        wanted = [joined[tags] for tags in sorted(joined)]
    step = -1 if query.is_reversed else 1
    for series in wanted:
        series["values"] = series["values"][: query.rows][::step]
    return Case(query, options, normalise(wanted[::step], query))


def normalise(found: list[Any], query: generate.Query) -> list[Any]:
    """Sorts the neighbouring rows of each time, if the query leaves their order open."""

    def key(row: list[Any]) -> list[str]:
        return [f"{it:.6f}" if isinstance(it, (int, float)) else str(it) for it in row]

    if query.has_equal_times:
        for series in found:
            runs = groupby(series["values"], lambda row: row[0])
            series["values"] = [row for _, run in runs for row in sorted(run, key=key)]
    return found


def ask(target: Target, text: str, case: Case) -> list[Any] | None:
    """Returns the series of Weft, or None if it refuses rows with the same time."""
    try:
        result = target.reader.query(text, **case.options)
    except InfluxDBClientError as error:
        if "one value per time" not in str(error):
            raise
        return None
    return normalise(result.raw.get("series", []), case.query)


def compare(target: Target, cases: list[Case]) -> int:
    """Prints each difference, and returns their number."""
    differences = with_rows = 0
    for case in cases:
        text = case.query.text.replace(generate.STREAM, target.measurement)
        found = ask(target, text, case)
        wanted = json.loads(json.dumps(case.wanted).replace(generate.STREAM, target.measurement))
        with_rows += bool(wanted)
        if not is_equal(found, wanted):
            differences += 1
            print(f"{text}\n  Weft     {str(found)[:400]}\n  InfluxDB {str(wanted)[:400]}")
    counts = f"{len(cases)} queries, {with_rows} with rows, {differences} differences"
    print(f"{target.name}: {counts}", flush=True)
    return differences


def await_last_point(target: Target) -> None:
    """The points of a device arrive in their order."""
    statement = f'SELECT t FROM "{target.measurement}" WHERE time = {generate.LAST_MS}ms'
    poll("the last point", lambda: attempt(target.reader, statement))


def run_dashboard(target: Target) -> None:
    """Raises an error if Weft refuses a statement of its own dashboard."""
    dashboard = json.loads(DASHBOARD.read_text())
    parts = [part for part in dashboard["templating"]["list"] if part["type"] == "query"]
    parts += [part for panel in dashboard["panels"] for part in panel["targets"]]
    text = ";".join(part["query"] for part in parts)
    text = text.replace("${stream:raw}", target.measurement).replace("${field:raw}", "t")
    target.reader.query(text.replace("$timeFilter", "time > 0ms").replace("$__interval", "1h"))


def main() -> int:
    """Returns the exit code."""
    random = Random(int(sys.argv[2]) if sys.argv[2:] else 1)
    count = int(sys.argv[3]) if sys.argv[3:] else QUERIES
    lines = generate.points(random)
    rounds = [lines, *generate.versions(random, lines), [f",room=a t=0 {generate.LAST_MS}"]]
    queries = [generate.Query(text, text) for text in generate.EDITOR]
    queries += [generate.query(random) for _ in range(count - count // 3)]
    queries += [nested.query(random) for _ in range(count // 3)]
    differences = 0
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="weft-influx-")))
        influx = start_influx(stack, folder)
        for written in rounds:
            write(influx, generate.STREAM, written)
        print(f"InfluxDB {influx.ping()}: {len(lines) + 1} points in {sum(map(len, rounds))} lines")
        cases = [expect(influx, query, random) for query in queries]
        in_steps = sum(bool(query.steps) for query in queries)
        refused = sum(case.wanted is None for case in cases)
        print(f"InfluxDB ran {in_steps} queries in steps, of which Weft must refuse {refused}")
        for fill in (fill_node, fill_gateway, fill_site):
            with ExitStack() as servers:
                weft = Weft(Path(sys.argv[1]), Path(tempfile.mkdtemp(dir=folder)))
                target = fill(servers, weft, rounds)
                await_last_point(target)
                run_dashboard(target)
                differences += compare(target, cases)
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
