"""Measures the memory of one buyer that subscribes to many streams of a site.

    python3 benches/subscription.py target/release/weft [STREAMS] [ROUNDS]

One site sells, and its partner buys by name. In each round, each stream gets a reading. The seller
sets a new price halfway. Fails unless each reading arrives and is paid once. Needs Linux.
"""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

STREAMS_PER_DEVICE = 20
PEAK_MAX_MIB = 150
PATIENCE_S = 600
PORTS = ("https", "mqtt", "mqtts", "peers", "readers", "coap", "buyers")


def free_port() -> int:
    """Finds a port that nobody uses at the moment."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


class Site:
    """A running site with its own home folder."""

    def __init__(self, stack: ExitStack, flags: str) -> None:
        """Starts the site. It ends with `stack`."""
        self.stack = stack
        self.home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.port = free_port()
        ports = " ".join(f"--set ports.{name}={free_port()}" for name in PORTS)
        interval = "--set gateway.queue.proof_interval=5s"
        self.start("site", f"up --host 127.0.0.1 --port {self.port} {ports} {interval} {flags}")
        self.wait("site", bool)

    def start(self, name: str, line: str) -> subprocess.Popen[bytes]:
        """Starts a command whose output goes to the file `name`."""
        command = [str(Path(sys.argv[1]).resolve()), *line.split(), "--json"]
        variables = {"HOME": str(self.home), "PATH": os.environ["PATH"]}
        with (self.home / name).open("w") as out, (self.home / f"{name}.log").open("w") as log:
            process = subprocess.Popen(
                command,
                cwd=self.home,
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=log,
            )
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def run(self, line: str) -> list[Any]:
        """Runs a command, and returns its rows."""
        if self.start("command", line).wait():
            sys.exit((self.home / "command.log").read_text())
        return self.rows("command")

    def rows(self, name: str) -> list[Any]:
        """The complete rows that a command has printed."""
        return [json.loads(line) for line in (self.home / name).read_text().split("\n")[:-1]]

    def wait(self, name: str, holds: Callable[[list[Any]], bool]) -> None:
        """Waits for a condition on the rows of a command."""
        end = time.monotonic() + PATIENCE_S
        while not holds(self.rows(name)):
            if time.monotonic() > end:
                sys.exit(f"{name} is late:\n" + (self.home / f"{name}.log").read_text())
            time.sleep(0.5)


def measure(stack: ExitStack, streams: int, rounds: int) -> None:
    """Runs both sites, the seller and the buyer, and prints the result."""
    farm = Site(stack, "--name farm")
    dairy = Site(stack, f"--join {farm.run('invite dairy')[0]['code']}")
    devices = [f"barn-{number // STREAMS_PER_DEVICE}" for number in range(streams)]
    tokens = {name: farm.run(f"device new {name}")[0]["token"] for name in set(devices)}

    def send(value: int) -> None:
        for number, device in enumerate(devices):
            url = f"http://127.0.0.1:{farm.port}/up/{device}/t{number}"
            login = {"Authorization": f"Bearer {tokens[device]}", "Content-Type": "text/plain"}
            urlopen(Request(url, str(value).encode(), login)).close()

    def receive(count: int) -> None:
        dairy.wait("buyer", lambda rows: len(rows) >= count)
        print(f"{count} readings after {time.monotonic() - start:.0f} s", flush=True)

    start = time.monotonic()
    terms = f"--budget {streams * 5_000} --max-price 3 --since 1h --refund"
    buyer = dairy.start("buyer", f"market subscribe # --seller farm {terms}")
    send(0)
    farm.wait("site", lambda _: len(farm.run("streams")) >= streams)
    farm.run("market sell # --site --price 2")
    receive(streams)
    for value in range(1, rounds):
        if value == rounds // 2:
            farm.run("market sell # --site --price 3")
        send(value)
        receive((value + 1) * streams)

    status = Path(f"/proc/{buyer.pid}/status").read_text()
    peak_mib = int(status.split("VmHWM:")[1].split()[0]) // 1024
    code_mib = int(status.split("RssFile:")[1].split()[0]) // 1024
    buyer.terminate()
    assert buyer.wait() == 0
    readings = [(row["stream"], row["text"]) for row in dairy.rows("buyer")]
    entries = dairy.run("statement --cause channel")
    paid = sum(int(entry["amount"]) for entry in entries if entry.get("kind") == "debit")
    print(f"{streams} streams, {len(readings)} readings, paid {paid}")
    print(f"peak {peak_mib} MiB, of which {code_mib} MiB are code")
    assert len(readings) == len(set(readings)) == streams * rounds
    assert paid == streams * (3 * rounds - rounds // 2)
    for site in (farm, dairy):
        assert sum(int(row["amount"]) for row in site.run("market bill")[0]["rows"]) == paid
    assert peak_mib <= PEAK_MAX_MIB


if __name__ == "__main__":
    with ExitStack() as processes:
        stream_count = int(sys.argv[2]) if sys.argv[2:] else 200
        measure(processes, stream_count, int(sys.argv[3]) if sys.argv[3:] else 6)
