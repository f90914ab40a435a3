"""A network of four validators with a gateway, and emulated devices on it."""

from __future__ import annotations

import json
import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from boards import Board, run
from program import Weft, ask, poll

VALIDATORS = 4
# Distances of ports from that of the first node.
GATEWAY, LINKS = 20, 30
FAUCET = "net/faucet.key"


@dataclass(frozen=True)
class Device:
    """A firmware on a board, with its account and its name at the gateway."""

    board: Board
    firmware: Path
    name: str
    address: str
    folder: Path

    def reset(self) -> None:
        """Restarts the firmware, which keeps only the pages of its journal."""
        self._command("system_reset")

    def measure_ram(self) -> tuple[int, int]:
        """Returns the bytes of static RAM, and of the stack so far. QEMU starts with zeros."""
        lines = run(f"{self.board.tools}-nm", str(self.firmware)).splitlines()
        symbols = {name: int(value, 16) for value, _, name in map(str.split, lines)}
        start, end = symbols["static_end"], symbols["stack_top"]
        dump = self.folder / f"{self.name}.ram"
        self._command("memsave", val=start, size=end - start, filename=str(dump))
        return start - symbols["data_start"], len(dump.read_bytes().lstrip(b"\0"))

    def _command(self, name: str, **arguments: object) -> None:
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.connect(str(self.folder / f"{self.name}.qmp"))
            with monitor.makefile("rw") as lines:
                for command, given in (("qmp_capabilities", {}), (name, arguments)):
                    print(json.dumps({"execute": command, "arguments": given}), file=lines)
                    lines.flush()
                    next(line for line in lines if line.startswith(('{"return"', '{"error"')))


class Network:
    """The commands and settings of a running network."""

    def __init__(self, weft: Weft, port: int) -> None:
        self.weft = weft
        self.port = port
        self.gateway = f"http://127.0.0.1:{port + GATEWAY}"
        self.id = json.loads(ask(f"http://127.0.0.1:{port}", "GET", "/v1/tips").body)["network"]
        self.run("firmware provision --committee net/genesis.toml --out committee.bin")

    def run(self, command: str, *more: str) -> str:
        """Returns the output of a command that must succeed."""
        return self.weft.run(*command.split(), *more).ok().out.decode().strip()

    def add_device(self, board: Board, firmware: Path, role: str) -> Device:
        """Creates the seed of a device."""
        name = f"{role}-{board.name}"
        seed = self.weft.folder / f"{name}.seed"
        seed.touch(0o600)
        seed.write_bytes(os.urandom(32))
        return Device(board, firmware, name, self.run(f"address --key {seed}"), self.weft.folder)

    @contextmanager
    def start(self, device: Device, port: int, word: str) -> Iterator[None]:
        """Runs a device whose UART is connected to `port`, with a fourth word in its settings."""
        folder, name = self.weft.folder, device.name
        line = f"{self.id} {name} {self.weft.value('device', 'new', name)['token']} {word}\n"
        settings = folder / f"{name}.settings"
        seed, committee = ((folder / it).read_bytes() for it in (f"{name}.seed", "committee.bin"))
        settings.write_bytes(seed + line.encode().ljust(256) + committee)
        loader = f"loader,file={settings},addr={device.board.settings_address},force-raw=on"
        options = (
            *("-device", loader, "-serial", f"tcp:127.0.0.1:{port},reconnect=1"),
            *("-qmp", f"unix:{folder / name}.qmp,server=on,wait=off"),
        )
        with device.board.start(device.firmware, *options):
            yield


@contextmanager
def start_nodes(weft: Weft, port: int, count: int) -> Iterator[None]:
    """Creates a network in the folder of `weft`, and runs it until the block ends."""
    weft.folder.mkdir()
    weft.create_network(port, f"--nodes={count}", "--work-bits=4")
    with ExitStack() as running:
        for index in range(count):
            running.enter_context(weft.serve("ready", "node", "--config", f"net/node{index}.toml"))
        poll("the first upgrade", lambda: b"protocol 8" in weft.run("committee").out)
        yield


@contextmanager
def start_network(program: Path, folder: Path, port: int) -> Iterator[Network]:
    """Runs validators and gateway until the block ends."""
    weft = Weft(program, folder)
    listeners = enumerate(("http", "mqtt", "coap"), port + GATEWAY)
    settings = [f"--set={name}.listen=127.0.0.1:{number}" for number, name in listeners]
    with start_nodes(weft, port, VALIDATORS):
        weft.value("device", "new", "first")
        with weft.serve("ready", "gateway", *settings):
            yield Network(weft, port)
