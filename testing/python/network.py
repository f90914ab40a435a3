"""Networks and programs for the tests of the Python package, in a temporary folder."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from program import Server, Weft, free_port
from weft_client import Client

ROOT = Path(__file__).resolve().parents[2]


class Network(ExitStack):
    """A home and a current folder for package and commands. Closing it kills their processes."""

    def __init__(self) -> None:
        super().__init__()
        folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="weft-python-")))
        self.weft = Weft(Path(os.environ["WEFT"]), folder, patience=600)
        self.url = ""
        for name in [name for name in os.environ if name.startswith(("WEFT_", "XDG_"))]:
            del os.environ[name]
        os.environ["HOME"] = self.weft.environment["HOME"]
        self.callback(os.chdir, Path.cwd())
        os.chdir(folder)

    def serve(self, event: str, command: str, stdin: str = "") -> Server:
        """Starts a command, and waits for its event."""
        server = self.weft.serve(event, *command.split(), stdin=stdin)
        self.callback(lambda: server.kill() if server.process.returncode is None else None)
        return server

    def start_dev(self) -> Server:
        """Starts a node with a gateway. Its files are in weft-dev."""
        dev = self.serve("ready", f"dev --nodes 1 --quiet --api-port {free_port()}")
        self.url = dev.ready["nodes"][0]["api"]
        self.weft.use(self.url)
        return dev

    def init(self, options: str) -> None:
        """Creates the files of a network in the folder net."""
        self.url = self.weft.create_network(free_port(), *options.split())

    def client(self, key: str | None = None) -> Client:
        """A client of the first node."""
        return Client(self.url, key=key)

    def sell(self, count: int, price: int, key: str = "weft-dev/demo1.key") -> Server:
        """Sells the numbers below `count`, in chunks of 5."""
        terms = f"--count 5 --every 60 --listen 127.0.0.1:0 --key {key}"
        lines = "".join(f"{number}\n" for number in range(count))
        return self.serve("open", f"market sell paid/count - --price {price} {terms}", lines)

    def python(self, source: str) -> subprocess.Popen[str]:
        """Starts a program whose default node is the first one."""
        program = subprocess.Popen(
            [sys.executable, "-u", "-c", f"from weft_client import *\n{source}"],
            env={**os.environ, "WEFT_NODE": self.url},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.enter_context(program)
        self.callback(program.kill)
        return program
