"""The network of all cases: one node, one gateway, and the four clients."""

from __future__ import annotations

import atexit
import itertools
import json
import logging
import os
from functools import cache
from pathlib import Path
from typing import Any

import weft_client
from clients import Adapter, CommandLine, Program, Python
from network import Network
from program import StepError, ask, free_port

EXAMPLES = Path(os.environ["WEFT_BUILD"]) / "examples"
TYPESCRIPT_ADAPTER = os.environ["WEFT_JS_ADAPTER"]

# Enough for the bonds of some hundred operations, in base units.
FUNDS = 50_000_000

# Together, they fund the thousands of accounts of a full run. The faucet has the most money.
FUNDERS = ("demo0", "demo1", "demo2", "faucet", "faucet")


class Site(Network):
    """A running network, with the means to create accounts and to ask the ledger."""

    def start(self) -> None:
        """Starts node and gateway."""
        logging.getLogger("weft_client").setLevel(logging.ERROR)
        self.init("--nodes 1 --work-bits 4")
        self.serve("ready", "node --config net/node0.toml --set p2p.listen=127.0.0.1:0")
        listen = " ".join(f"--set {name}.listen=127.0.0.1:0" for name in ("http", "mqtt", "coap"))
        files = "--devices devices.toml --data-dir queue --key gateway.key"
        self.gateway = self.serve("ready", f"gateway {files} {listen}").ready["http"]
        self.readers = f"127.0.0.1:{free_port()}"
        self.numbers = itertools.count()
        rust = [str(EXAMPLES / "weft-behaviours-adapter")]
        self.command_line = CommandLine(self.weft)
        self.rust = Program(self.weft, "Rust", rust, self)
        self.python_package = Python(self.weft)
        script = ["node", TYPESCRIPT_ADAPTER]
        self.typescript = Program(self.weft, "TypeScript", script, self)
        self.complete: list[Adapter] = [self.command_line, self.rust, self.python_package]
        self.clients = [*self.complete, self.typescript]

    def unique(self, prefix: str) -> str:
        """A name that no other case has."""
        return f"{prefix}-{next(self.numbers)}"

    def new_key(self, funds: int = 0) -> str:
        """Creates the key file of a new account."""
        key = self.unique("account") + ".key"
        weft_client.create_key(key)
        if funds:
            funder = FUNDERS[next(self.numbers) % len(FUNDERS)]
            self.client(f"net/{funder}.key").send(self.address(key), funds)
        return key

    def address(self, key: str) -> str:
        """The address of a key file."""
        return self.client(key).address()

    def get(self, path: str) -> Any:
        """Asks the node itself, without a client under test."""
        return json.loads(ask(self.url, "GET", path).body)

    def balance(self, address: str) -> int:
        """The balance on the ledger."""
        return int(self.get(f"/v1/accounts/{address}")["balance"])

    def upload(self, stream: str, token: str, text: str) -> None:
        """Sends a reading to the gateway, as a sensor does."""
        headers = {"Authorization": f"Bearer {token}"}
        answer = ask(self.gateway, "POST", f"/up/{stream}", headers, text.encode())
        if answer.status >= 300:
            raise StepError(f"the gateway refused {stream}: {answer.body!r}")


@cache
def site() -> Site:
    """The one network of this process."""
    started = Site()
    atexit.register(started.close)
    started.start()
    return started
