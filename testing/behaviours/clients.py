"""Adapters: the four clients behind one call.

A request has `operation`, `settings` (`nodes`, `key`, `timeout` in seconds), an optional id `once`
or `again`, and the arguments of the operation. Adapters in other languages read it as a JSON line,
and answer with `{"value": ..}`, or with `{"error": ..}` and the fields of `ClientError`.
"""

from __future__ import annotations

import json
import subprocess
from abc import ABC, abstractmethod
from contextlib import ExitStack
from dataclasses import dataclass
from queue import Empty, SimpleQueue
from typing import Any

import weft_client
from program import PATIENCE, StepError, Weft

USAGE, UNREACHABLE, REFUSED, NOT_FOUND, NOT_PROVEN = range(2, 7)

Request = dict[str, Any]


@dataclass
class ClientError(Exception):
    """The typed error of a client. `kind` is the exit code of the command line."""

    kind: int
    code: str | None
    result: str | None
    body: str | None
    text: str

    def __str__(self) -> str:
        return repr(self)


class Adapter(ABC):
    """A client of one network. Threads may call it at the same time."""

    name: str

    def __init__(self, weft: Weft) -> None:
        self.weft = weft

    def call(
        self, operation: str, key: str, node: str = "", timeout: float = PATIENCE, **arguments: Any
    ) -> Any:
        """Runs an operation. `post` also waits for the outcome, and `read` gives the texts."""
        nodes = node or self.weft.environment["WEFT_NODE"]
        settings = {"nodes": nodes, "key": key, "timeout": timeout}
        return self.answer({"operation": operation, "settings": settings, **arguments})

    @abstractmethod
    def answer(self, request: Request) -> Any:
        """Returns the value of a request, or raises its `ClientError`."""


class CommandLine(Adapter):
    """The program `weft`."""

    name = "command line"

    # The command of each operation, and the field of its output that is the value.
    COMMANDS = (
        ("address", "address", "address"),
        ("read", "read {stream} --last 100", "text"),
        ("post", "post {stream} --data {text}", None),
        ("send", "send {to} {amount}", "body"),
        ("propose", "agree new cold-chain --to {to} --sensor {sensor}", "agreement"),
        ("accept", "agree accept {agreement} --yes", None),
        ("top_up", "agree top-up {agreement} {amount}", None),
        ("buy", "market buy {offer} --max {amount} --dir {directory} --from 0 --limit 1", None),
        ("claim_device", "device claim {name} --plain", None),
        ("grant", "grant create --all --to {to} --read {read}", None),
    )

    def answer(self, request: Request) -> Any:
        """Runs the command of the operation."""
        operation, settings = request["operation"], request["settings"]
        [(command, field)] = [row[1:] for row in self.COMMANDS if row[0] == operation]
        words = [word.format(**request) for word in command.split()]
        flags = {"key": settings["key"], "node": settings["nodes"], "timeout": settings["timeout"]}
        flags |= {name: request[name] for name in ("once", "again", "issuer") if name in request}
        for name, value in (flags | request.get("terms", {})).items():
            words += [f"--{name.replace('_', '-')}", *([] if value is True else [str(value)])]
        ended = self.weft.run("--json", *words)
        if ended.code != 0:
            error = json.loads(ended.err.splitlines()[-1])["error"]
            facts = (error.get(name) for name in ("code", "result", "body"))
            code, result, body = facts
            raise ClientError(ended.code, code, result, body, error["cause"])
        values = [line.get(field) for line in ended.lines()]
        return values if operation == "read" else values[0] if field else None


class Python(Adapter):
    """The Python package, in this process."""

    name = "Python"

    KINDS = (
        (weft_client.UsageError, USAGE),
        (weft_client.UnreachableError, UNREACHABLE),
        (weft_client.NotFoundError, NOT_FOUND),
        (weft_client.RefusedError, REFUSED),
        (weft_client.ProofError, NOT_PROVEN),
    )

    def answer(self, request: Request) -> Any:
        """Calls the package, and converts its error."""
        arguments = dict(request)
        operation = arguments.pop("operation")
        try:
            return self.run(weft_client.Client(**arguments.pop("settings")), operation, arguments)
        except weft_client.WeftError as error:
            kind = next((kind for type_, kind in self.KINDS if isinstance(error, type_)), 1)
            raise ClientError(kind, error.code, error.result, error.body, str(error)) from error

    @staticmethod
    def run(client: weft_client.Client, operation: str, arguments: Request) -> Any:
        """Calls the method of the operation."""
        take = arguments.pop
        if operation == "read":
            return [reading.text for reading in client.read(last=100, **arguments)]
        if operation == "send":
            return client.send(**arguments).body
        if operation == "propose":
            return client.propose("cold-chain", sensors=take("sensor"), **arguments).id
        if operation == "post":
            client.post(take("stream"), take("text"))
            client.flush()
        elif operation == "accept":
            client.accept(despite_warnings=True, **arguments)
        elif operation == "buy":
            list(client.buy(max_spend=take("amount"), first_chunk=0, limit=1, **arguments))
        elif operation == "grant":
            client.grant(None, **arguments)
        else:
            return getattr(client, operation)(**arguments)
        return None


class Program(Adapter):
    """An adapter in another language. Each concurrent call has a process, which is used again."""

    def __init__(self, weft: Weft, name: str, command: list[str], cleanup: ExitStack) -> None:
        super().__init__(weft)
        self.name = name
        self.command = command
        self.cleanup = cleanup
        self.idle: SimpleQueue[subprocess.Popen[str]] = SimpleQueue()

    def answer(self, request: Request) -> Any:
        """Exchanges one line with an idle process."""
        try:
            process = self.idle.get_nowait()
        except Empty:
            process = self.start()
        assert process.stdin is not None
        assert process.stdout is not None
        print(json.dumps(request), file=process.stdin, flush=True)
        line = process.stdout.readline()
        if not line:
            raise StepError(f"the adapter of {self.name} ended with {process.wait()}: {request}")
        self.idle.put(process)
        answer = json.loads(line)
        if "error" in answer:
            raise ClientError(**answer["error"])
        return answer["value"]

    def start(self) -> subprocess.Popen[str]:
        """Starts a process that ends with the network."""
        process = subprocess.Popen(
            self.command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=self.weft.environment,
            text=True,
        )
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)
        return process
