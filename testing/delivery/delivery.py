"""Checks that MQTT clients lose and double nothing while their gateway is killed.

Each client publishes COUNT numbered readings with QoS 1, a fixed client identifier and
a persistent session. Meanwhile the gateway ends by SIGKILL and starts again, KILLS
times. Then each number must be on the ledger once.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections import Counter
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from program import Server, Weft

HERE = Path(__file__).resolve().parent
PATIENCE_S = 300.0
CLIENTS = ("paho", "aiomqtt", "mosquitto", "bridge", "mqttjs")


def fetch(url: str) -> str:
    """Return the body of a GET; empty while nobody answers."""
    try:
        with urllib.request.urlopen(url, timeout=10) as response:
            return str(response.read().decode())
    except (urllib.error.URLError, OSError):
        return ""


def metric(text: str, name: str) -> int:
    """Read one number of `GET /metrics`; 0 if it is not there."""
    for line in text.splitlines():
        if line.startswith(f"weft_gateway_{name} "):
            return int(float(line.split()[1]))
    return 0


class World:
    """A node, a gateway on fixed ports, and a device."""

    def __init__(self, weft: Path, mqttjs: Path, folder: Path, port: int) -> None:
        """Start the node; the ports used are `port` and the 60 above it."""
        self.weft = Weft(weft, folder)
        self.mqttjs, self.folder, self.port = mqttjs, folder, port
        self.log = (folder / "log").open("ab")
        self.node_url = f"http://127.0.0.1:{port}"
        few = ("--nodes", "1", "--work-bits", "4")
        self.weft.run("init", *few, "--out", "net", "--base-port", str(port)).ok()
        self.node = self.weft.serve("ready", "node", "--config", "net/node0.toml")
        self.gateway: Server | None = None

    def device(self, name: str) -> str:
        """Add a device and return its token."""
        work = ("--work", str(1 << 40))
        return str(self.weft.value("device", "new", name, *work)["token"])

    def start_gateway(self) -> None:
        """Start the gateway and wait until it listens."""
        listen = {"mqtt": 50, "http": 51, "coap": 52}
        sets = [f"{key}.listen=127.0.0.1:{self.port + at}" for key, at in listen.items()]
        options = [option for value in sets for option in ("--set", value)]
        self.gateway = self.weft.serve("ready", "gateway", "--node", self.node_url, *options)

    def metrics(self) -> str:
        """Return the metrics of the gateway."""
        return fetch(f"http://127.0.0.1:{self.port + 51}/metrics")

    def kill_gateway(self) -> None:
        """End the gateway by SIGKILL."""
        if self.gateway is not None:
            self.gateway.kill()
            self.gateway = None

    def readings(self, device: str, after: int) -> tuple[list[str], int]:
        """Return the texts of a device behind a cursor, and the next cursor."""
        query = f"after={after}&limit=1000"
        answer = fetch(f"{self.node_url}/v1/streams/{device}%2Fn/readings?{query}")
        found = json.loads(answer)["readings"] if answer else []
        return [one["text"] for one in found], found[-1]["cursor"] if found else after

    def end(self) -> None:
        """End everything that was started."""
        self.kill_gateway()
        self.node.kill()
        self.log.close()


def publisher(client: str, world: World, token: str, count: int) -> subprocess.Popen[bytes]:
    """Start the program that publishes with `client`."""
    env = dict(os.environ, TOKEN=token, COUNT=str(count), DEVICE=client)
    env.update(PORT=str(world.port + 50), BROKER_PORT=str(world.port + 55))
    if client == "mqttjs":
        command = ["node", str(world.mqttjs)]
    else:
        command = [sys.executable, str(HERE / "publishers.py"), client]
    return subprocess.Popen(
        command,
        cwd=world.folder,
        env=env,
        stdin=subprocess.PIPE,
        stdout=world.log,
        stderr=world.log,
    )


def deliver(world: World, client: str, count: int, kills: int) -> bool:
    """Let one client deliver; whether each reading is there once."""
    token = world.device(client)
    world.start_gateway()
    started = time.monotonic()
    process = publisher(client, world, token, count)
    killed, accepted = 0, 0
    while killed < kills and accepted < count:
        # Each life of the gateway takes a part of the readings.
        taken = metric(world.metrics(), "accepted_total")
        if taken < count // (kills + 2) and accepted + taken < count:
            if time.monotonic() > started + PATIENCE_S:
                print(f"{client}: the gateway accepts nothing more", file=sys.stderr)
                break
            time.sleep(0.005)
            continue
        accepted += taken
        world.kill_gateway()
        world.start_gateway()
        killed += 1
    times: Counter[str] = Counter()
    cursor, last = 0, time.monotonic()
    while time.monotonic() < last + 30:
        texts, cursor = world.readings(client, cursor)
        times.update(texts)
        if texts:
            last = time.monotonic()
            continue
        text = world.metrics()
        is_idle = metric(text, "waiting_messages") + metric(text, "outgoing_bodies") == 0
        if len(times) == count and is_idle:
            break
        time.sleep(0.2)
    # Publishers hold their connection until their standard input ends.
    process.communicate()
    world.kill_gateway()
    lost = count - len(times)
    doubled = sum(times.values()) - len(times)
    took = time.monotonic() - started
    found = f"{lost} lost, {doubled} doubled, {killed} kills, {took:.0f} s"
    print(f"{client}: {count} sent, {found}", flush=True)
    return lost == 0 and doubled == 0 and killed == kills


def main() -> int:
    """Run the check for the clients that are asked for."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("clients", nargs="*", default=CLIENTS, metavar="CLIENT", help=str(CLIENTS))
    parser.add_argument("--weft", type=Path, required=True, help="program to check")
    parser.add_argument("--mqttjs", type=Path, default=HERE / "mqttjs.mjs")
    parser.add_argument("--count", type=int, default=10_000, help="readings per client")
    parser.add_argument("--kills", type=int, default=5, help="kills per client")
    parser.add_argument("--port", type=int, default=14_900, help="first of 60 ports")
    options = parser.parse_args()
    # What was started ends with this program.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory() as folder:
        weft, mqttjs = options.weft.resolve(), options.mqttjs.resolve()
        world = World(weft, mqttjs, Path(folder), options.port)
        try:
            count, kills = options.count, options.kills
            held = [deliver(world, one, count, kills) for one in options.clients]
        finally:
            world.end()
    return 0 if all(held) else 1


if __name__ == "__main__":
    sys.exit(main())
