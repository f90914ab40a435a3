"""Runs the program `weft` as users do: by its arguments, exit codes, output and sockets."""

from __future__ import annotations

import http.client
import json
import os
import socket
import subprocess
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from typing import Self

# Longest time for one command or one answer, in seconds.
PATIENCE = 60

# The first blocks of src/ports.rs, which has the same locks.
BASE_PORTS = [row + block for row in range(15_000, 19_800, 400) for block in range(0, 100, 10)]
NODES_MAX = 9


class StepError(Exception):
    """A step that must succeed did not; the text says which and what the program said."""


@dataclass
class Ended:
    """What a command left behind."""

    command: str
    code: int
    out: bytes
    err: str

    def lines(self) -> list[Any]:
        """Reads the output as JSON, one value per line."""
        try:
            return [json.loads(line) for line in self.out.splitlines()]
        except ValueError as error:
            raise StepError(f"{self.command}: the output is no JSON: {error}") from error

    def ok(self) -> Ended:
        """Requires exit code 0."""
        if self.code != 0:
            raise StepError(f"{self.command}: ended with {self.code}: {self.err.strip()}")
        return self


class Weft:
    """The program under test, in a folder with a home of its own."""

    def __init__(self, program: Path, folder: Path, patience: float = PATIENCE) -> None:
        self.patience = patience
        self.program = program.resolve()
        self.folder = folder
        self.environment = {"HOME": str(folder / "home"), "PATH": os.environ.get("PATH", "")}

    def use(self, node: str) -> None:
        """Makes the node at this URL the one that commands talk to."""
        self.environment["WEFT_NODE"] = node

    def run(self, *args: str, stdin: str = "") -> Ended:
        """Runs a command to its end."""
        command = " ".join(["weft", *args])
        try:
            ended = subprocess.run(
                [str(self.program), *args],
                input=stdin.encode(),
                capture_output=True,
                cwd=self.folder,
                env=self.environment,
                timeout=self.patience,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            raise StepError(f"{command}: still runs after {self.patience} s") from error
        return Ended(command, ended.returncode, ended.stdout, ended.stderr.decode())

    def value(self, *args: str) -> Any:
        """Runs a command that prints one JSON value."""
        return self.run("--json", *args).ok().lines()[0]

    def serve(self, event: str, *args: str, stdin: str = "") -> Server:
        """Starts a command that runs until it is ended, and waits for its first event."""
        return Server(self, event, args, stdin)

    def create_network(self, port: int, *flags: str) -> str:
        """Writes the files of a network into `net`. Commands then use the returned first node."""
        self.run("init", "--out=net", f"--base-port={port}", *flags).ok()
        url = f"http://127.0.0.1:{port}"
        self.use(url)
        return url

    @contextmanager
    def running(self, log: str, *command: str) -> Iterator[None]:
        """Runs another program until the block ends, with its output in the file `log`."""
        path = self.folder / log
        with path.open("w") as file:
            process = subprocess.Popen(
                command, cwd=self.folder, env=self.environment, stdout=file, stderr=file
            )
        try:
            yield
        except StepError as error:
            said = path.read_text(errors="replace")[-1500:]
            raise StepError(f"{error}\n{log}: {said}") from error
        finally:
            process.kill()
            process.wait()


class Server:
    """A command that runs. Ends with the block that uses it."""

    def __init__(self, weft: Weft, event: str, args: tuple[str, ...], stdin: str) -> None:
        self.command = " ".join(["weft", *args])
        self.log = weft.folder / f"{args[0]}.log"
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [str(weft.program), "--json", *args],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                cwd=weft.folder,
                env=weft.environment,
            )
        assert self.process.stdin is not None
        self.process.stdin.write(stdin.encode())
        self.process.stdin.close()
        self.process.stdin = None
        self.ready = self.next(event)

    def next(self, event: str) -> Any:
        """Waits for the next event of this name on standard output."""
        assert self.process.stdout is not None
        for line in self.process.stdout:
            value = json.loads(line)
            if value.get("event") == event:
                return value
        said = self.log.read_text(errors="replace")[-2000:]
        raise StepError(f"{self.command}: ended with {self.process.wait()}: {said}")

    def stop(self) -> None:
        """Asks the command to end, and requires that it ends well."""
        self.process.terminate()
        try:
            _, _ = self.process.communicate(timeout=PATIENCE)
        except subprocess.TimeoutExpired as error:
            self.kill()
            raise StepError(f"{self.command}: did not end within {PATIENCE} s") from error
        if self.process.returncode != 0:
            raise StepError(
                f"{self.command}: ended with {self.process.returncode} when asked to end"
            )

    def kill(self) -> None:
        """Ends the command as a crash would."""
        self.process.kill()
        self.process.communicate()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        _error: BaseException | None,
        _trace: TracebackType | None,
    ) -> None:
        if self.process.returncode is not None:
            return
        if kind is None:
            self.stop()
        else:
            self.kill()


@dataclass
class Answer:
    """An answer over HTTP."""

    status: int
    headers: dict[str, str]
    body: bytes

    def value(self) -> Any:
        """Gives status, type and, if it is JSON, content."""
        kind = self.headers.get("content-type", "")
        value: dict[str, Any] = {"status": self.status, "type": kind}
        if "json" in kind:
            value["body"] = json.loads(self.body)
        return value


def ask(
    url: str,
    method: str,
    path: str,
    headers: dict[str, str] | None = None,
    body: bytes | None = None,
    lines: int = 0,
) -> Answer:
    """Sends a request. With `lines`, reads so many lines of an answer that has no end."""
    address = urlsplit(url)
    connection = http.client.HTTPConnection(str(address.hostname), address.port, PATIENCE)
    try:
        connection.request(method, path, body, headers or {})
        answer = connection.getresponse()
        names = {name.lower(): value for name, value in answer.getheaders()}
        if lines:
            read = b"".join(answer.readline() for _ in range(lines))
        else:
            read = answer.read()
        return Answer(answer.status, names, read)
    except OSError as error:
        raise StepError(f"{method} {path}: {error}") from error
    finally:
        connection.close()


def poll(subject: str, condition: Callable[[], Any], patience: float = PATIENCE) -> Any:
    """Polls until `condition` returns a true value, and returns that value."""
    end = time.monotonic() + patience
    while not (result := condition()):
        if time.monotonic() > end:
            raise StepError(f"waited {patience} s for {subject}")
        time.sleep(0.02)
    return result


def wait(url: str, place: str, authorization: dict[str, str], state: str) -> Any:
    """Asks for a receipt until it tells this state."""
    until = time.monotonic() + PATIENCE
    while time.monotonic() < until:
        receipt = json.loads(ask(url, "GET", place, authorization).body)
        if receipt.get("state") == state:
            return receipt
        time.sleep(0.1)
    raise StepError(f"{place} is not {state} after {PATIENCE} s: {receipt}")


def is_listening(port: int) -> bool:
    """Tells whether a server on this machine accepts connections. Sends no request."""
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def wait_for_port(address: str) -> None:
    """Waits while another check on this machine uses a UDP address that a sample has stored."""
    host, port = address.split(":")
    until = time.monotonic() + PATIENCE
    while True:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            try:
                probe.bind((host, int(port)))
                return
            except OSError as error:
                if time.monotonic() > until:
                    raise StepError(f"another program uses UDP port {port}: {error}") from error
        time.sleep(0.2)


def free_port() -> int:
    """Reserves the ports of one network until the process ends, and returns the first.

    They are below the ephemeral range, so no connection takes a port before its server starts.
    """
    start = os.getpid() % len(BASE_PORTS)
    for base in BASE_PORTS[start:] + BASE_PORTS[:start]:
        with suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as lock:
            lock.bind(("127.0.0.1", base + NODES_MAX))
            for port in range(base, base + NODES_MAX):
                with socket.socket() as api, socket.socket(type=socket.SOCK_DGRAM) as peer:
                    api.bind(("127.0.0.1", port))
                    peer.bind(("127.0.0.1", port + 100))
            lock.detach()
            return base
    raise StepError(f"no ports from {BASE_PORTS[0]} are free; run fewer tests at once")
