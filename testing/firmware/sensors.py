"""The example sensor with a real gateway and node. QEMU connects the UART to a TCP port."""

from __future__ import annotations

import json
import os
from pathlib import Path

from boards import Board, require
from program import Server, Weft, ask, poll
from relay import Relay, now_ms

# Readings that must be final before the gateway is killed, and after its restart.
READINGS = 2
PERIOD_MS = 1_000
# The header Date has whole seconds, and the gateway renews it once per second.
CLOCK_ERROR_MS = 3_000
# Distance of the ports that the gateway has while the relay is at its place.
RELAYED = 10


def check_sensors(weft: Weft, port: int, sensors: dict[Board, Path]) -> None:
    """Each sensor's readings become final once and with their times, over faults and a kill."""
    node = weft.create_network(port, "--nodes=1", "--work-bits=4")
    with weft.serve("ready", "node", "--config", "net/node0.toml"):
        network = json.loads(ask(node, "GET", "/v1/tips").body)["network"]
        for board, firmware in sensors.items():
            count = _check_sensor(weft, port, network, board, firmware)
            print(f"{board.processor}: {count} readings are final, and their proofs are valid")


def _check_sensor(weft: Weft, port: int, network: str, board: Board, firmware: Path) -> int:
    seed = weft.folder / f"{board.name}.seed"
    seed.touch(0o600)
    seed.write_bytes(os.urandom(32))
    issuer = weft.run("address", "--key", seed.name).ok().out.decode().strip()
    token = weft.value("device", "new", board.name)["token"]
    settings = weft.folder / f"{board.name}.settings"
    settings.write_bytes(seed.read_bytes() + f"{network} {board.name} {token}\n".encode())
    options = (
        *("-device", f"loader,file={settings},addr={board.settings_address},force-raw=on"),
        *("-serial", f"tcp:127.0.0.1:{port + 1},reconnect=1"),
    )
    read = ("--json", "read", f"{board.name}/temp", "--issuer", issuer, "--since", "1h")

    def count(since_ms: int) -> int:
        return sum(line["time"] >= since_ms for line in weft.run(*read).lines())

    relay, started_ms = Relay(f"http://127.0.0.1:{port + RELAYED + 1}"), now_ms()
    with _start_gateway(weft, port + RELAYED) as gateway, board.start(firmware, *options):
        with relay.listen(port + 1):
            poll(f"the faults of {board.name}", lambda: not relay.faults and count(0) >= READINGS)
        gateway.kill()
        killed_ms = now_ms()
        with _start_gateway(weft, port):
            poll(f"readings of {board.name} after the kill", lambda: count(killed_ms) >= READINGS)
    proved = weft.run(*read, "--committee", "net/genesis.toml").ok().lines()
    readings = [line for line in proved if "text" in line]
    texts, times = ([line[name] for line in readings] for name in ("text", "time"))
    ramp = [f"{20 + index % 100 / 10:.1f}" for index in range(max(len(texts), 2 * READINGS))]
    require(texts == ramp, f"{board.name}: the ledger has {texts}, expected {ramp}")
    # The sensor has recorded the first reading before it knew the time.
    is_dated = started_ms - CLOCK_ERROR_MS <= times[0] <= relay.first_request_ms
    is_spaced = all(later - earlier >= PERIOD_MS for earlier, later in zip(times, times[1:]))
    require(is_dated and is_spaced, f"{board.name}: started at {started_ms}, has the times {times}")
    return len(texts)


def _start_gateway(weft: Weft, port: int) -> Server:
    listeners = enumerate(("http", "mqtt", "coap"), port + 1)
    settings = [f"--set={name}.listen=127.0.0.1:{number}" for number, name in listeners]
    return weft.serve("ready", "gateway", *settings)
