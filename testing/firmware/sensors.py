"""The example sensor with a real gateway and node. QEMU connects the UART to the gateway's port."""

from __future__ import annotations

import json
import os
from contextlib import ExitStack
from pathlib import Path

from boards import Board, require
from program import Server, Weft, ask, poll

STREAM = "sensor/temp"
# Readings that must be final before the gateway is killed, and after its restart.
READINGS = 2


def check_sensors(weft: Weft, port: int, sensors: dict[Board, Path]) -> None:
    """Each sensor's readings become final once and in order, also over a crash of the gateway."""
    node = f"http://127.0.0.1:{port}"
    weft.run(*f"init --nodes 1 --work-bits 4 --out net --base-port {port}".split()).ok()
    weft.use(node)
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
    read = ("--json", "read", STREAM, "--issuer", issuer, "--since", "1h")

    def count() -> int:
        return len(weft.run(*read).lines())

    with ExitStack() as running:
        gateway = running.enter_context(_start_gateway(weft, port))
        running.enter_context(board.start(firmware, *options))
        poll(f"the first readings of {board.name}", lambda: count() >= READINGS)
        gateway.kill()
        # One reading can still be on its way to a commit.
        wanted = count() + 1 + READINGS
        running.enter_context(_start_gateway(weft, port))
        poll(f"readings of {board.name} after the restart", lambda: count() >= wanted)
    proved = weft.run(*read, "--committee", "net/genesis.toml").ok().lines()
    texts = [line["text"] for line in proved if "text" in line]
    ramp = [f"{20 + index / 10:.1f}" for index in range(max(len(texts), wanted))]
    require(texts == ramp, f"{board.name}: the ledger has {texts}, expected {ramp}")
    return len(texts)


def _start_gateway(weft: Weft, port: int) -> Server:
    listeners = enumerate(("http", "mqtt", "coap"), port + 1)
    settings = [f"--set={name}.listen=127.0.0.1:{number}" for number, name in listeners]
    return weft.serve("ready", "gateway", *settings)
