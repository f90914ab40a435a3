"""Real processes for the tests of weft-data: a network, servers, and sample readings."""

from __future__ import annotations

import csv
import io
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
from local_site import LocalSite
from program import Weft, free_port, is_listening, poll

ROOT = Path(__file__).resolve().parents[3]
WEFT = Path(os.environ.get("WEFT", ROOT / "target/debug/weft")).resolve()
WEFT_DATA = Path(os.environ.get("WEFT_DATA", ROOT / "target/debug/weft-data")).resolve()
DEADLINE_S = 120

# Names with each character that a target treats specially.
STREAMS = ["hall/room", "hall/senml", "odd name/a.b/#+*>/ä%/", "hall/raw"]


def until(what: str, condition: Callable[[], Any]) -> Any:
    """Poll until `condition` returns a true value."""
    return poll(what, condition, DEADLINE_S)


def until_above(what: str, count: Callable[[], int], limit: int) -> None:
    """Poll until `count` exceeds `limit`."""
    until(what, lambda: count() > limit)


def random_value(dice: random.Random, depth: int = 0) -> Any:
    """Return a JSON value of any kind."""
    scalars = [None, True, -0.0, 2**63 + 1, 1e-7, dice.uniform(-9, 9), "", "=1+1", 'ü,"\n', [1, {}]]
    if depth < 2 and dice.random() < 0.3:
        return {dice.choice("abc"): random_value(dice, depth + 1) for _ in range(2)}
    return dice.choice(scalars)


class NetworkTest(unittest.TestCase):
    """One validator in a temporary folder, shared by the tests of a class."""

    folder: Path
    env: dict[str, str]
    node: subprocess.Popen[str]
    init_flags = ""

    @classmethod
    def setUpClass(cls) -> None:
        """Start the node."""
        programs, port = cls.install(), free_port()
        cls.env = {
            "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
            "HOME": str(cls.folder),
            "WEFT_NODE": f"http://127.0.0.1:{port}",
            "WEFT_KEY": "net/demo0.key",
        }
        cls.weft(f"init --nodes 1 --out net --work-bits 2 --base-port {port} {cls.init_flags}")
        cls.start_node()

    @classmethod
    def install(cls) -> Path:
        """Create the folder of the class. Return its folder with both programs."""
        cls.folder = Path(tempfile.mkdtemp(prefix="weft-history-"))
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        programs = cls.folder / "bin"
        programs.mkdir()
        # `weft` prefers a program beside its own file.
        shutil.copy(WEFT, programs / "weft")
        (programs / "weft-data").symlink_to(WEFT_DATA)
        return programs

    @classmethod
    def start_node(cls) -> None:
        """Start the node on its files."""
        command = "weft node --config net/node0.toml"
        cls.node = cls.spawn(*command.split())
        cls.read_line(cls.node)

    @classmethod
    def start_site(cls, program: Path) -> LocalSite:
        """Start a site that ends with the class."""
        owner = Weft(program, cls.folder, DEADLINE_S)
        owner.environment = cls.env
        site = LocalSite(owner, "--name=acme")
        cls.addClassCleanup(site.kill)
        return site.start()

    def replace_store(self, source: str, target: str) -> None:
        """Copy the store while the node is stopped."""
        self.node.terminate()
        self.node.wait()
        shutil.rmtree(self.folder / target, ignore_errors=True)
        shutil.copytree(self.folder / source, self.folder / target)
        self.start_node()

    @classmethod
    def spawn(cls, *command: str, **env: str) -> subprocess.Popen[str]:
        """Start a process that ends with the class."""
        with (cls.folder / "errors.log").open("a") as log:
            process = subprocess.Popen(
                command,
                cwd=cls.folder,
                env=cls.env | env,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE if command[0] == "weft" else log,
                stderr=log,
                text=True,
            )
        cls.addClassCleanup(cls.kill, process)
        return process

    @staticmethod
    def kill(process: subprocess.Popen[str]) -> None:
        """End a process with SIGKILL."""
        process.kill()
        process.wait()
        if process.stdout:
            process.stdout.close()

    @classmethod
    def read_line(cls, process: subprocess.Popen[str]) -> str:
        """Return the next line of a process of `weft`."""
        assert process.stdout
        line = process.stdout.readline()
        assert line, (cls.folder / "errors.log").read_text()[-2000:]
        return line

    @classmethod
    def serve(cls, port: int, *command: str, **env: str) -> subprocess.Popen[str]:
        """Start a server, or skip the test if its program is missing."""
        if not shutil.which(command[0]):
            raise unittest.SkipTest(f"{command[0]} is not installed")
        server = cls.spawn(*command, **env)
        until(f"start of {command[0]}", lambda: is_listening(port))
        return server

    @classmethod
    def weft(cls, words: str, *more: str, code: int = 0, **env: Any) -> str:
        """Run `weft`. Return its output, or its errors if `code` is not 0."""
        out, errors = cls.run_weft(words, *more, code=code, **env)
        return errors if code else out

    @classmethod
    def notes(cls, words: str, *more: str, **env: Any) -> str:
        """Run `weft`, and return its notes."""
        return cls.run_weft(words, *more, **env)[1]

    @classmethod
    def run_weft(cls, words: str, *more: str, code: int = 0, **env: Any) -> tuple[str, str]:
        """Run `weft`, and return standard output and standard error."""
        environment = cls.env | env
        program = shutil.which("weft", path=environment["PATH"])
        assert program, "weft is not in PATH"
        weft = Weft(Path(program), cls.folder, DEADLINE_S)
        weft.environment = environment
        ended = weft.run(*words.split(), *more)
        assert ended.code == code, f"{ended.command}: {ended.code} {ended.err}"
        return ended.out.decode(), ended.err

    @classmethod
    def compare(cls, place: str, flags: str = "", **env: Any) -> dict[str, dict[str, Any]]:
        """Return the result of `weft export --check` for each table."""
        out, _ = cls.run_weft(f"export --to {place} --check --json {flags}", **env)
        events = [json.loads(line) for line in out.splitlines()]
        return {event["table"]: event for event in events if event["event"] == "checked"}

    @classmethod
    def post(cls, stream: str, lines: list[str], flags: str = "") -> None:
        """Post one reading per line."""
        (cls.folder / "lines").write_text("\n".join(lines) + "\n", encoding="utf-8")
        cls.weft(f"post --lines lines {flags}", stream)

    @classmethod
    def post_samples(cls) -> None:
        """Post readings of each kind to `STREAMS`. Times repeat, and include a clock change."""
        dice, start = random.Random(7), 1_761_436_800
        room = [
            {"at": start + dice.randrange(40) * 300, "temp": n / 4, "x": random_value(dice)}
            for n in range(300)
        ]
        cls.post(STREAMS[0], [json.dumps(one) for one in room], "--time at")
        pack = [
            {"bn": "dev:", "bt": start, "n": "t", "u": "Cel", "v": 21.5},
            {"n": "energy", "u": "kWh", "v": 1, "s": 9, "t": 1},
            {"n": "open", "vb": True},
        ]
        cls.weft("post --content-type senml-json --data", json.dumps(pack), STREAMS[1])
        for text in ["21.40", "-3", "open"]:
            cls.weft(f"post --content-type text --data={text}", STREAMS[2])
        (cls.folder / "raw").write_bytes(b"\xff\x00\x01")
        cls.weft("post --content-type raw --file raw", STREAMS[3])

    @classmethod
    def rows(cls, stream: str, flags: str = "") -> list[dict[str, str]]:
        """Return one row per value, from the node unless `flags` name a history."""
        text = cls.weft(f"export --long --raw --all-issuers {flags}", stream)
        return list(csv.DictReader(io.StringIO(text, newline="")))

    @classmethod
    def all_rows(cls) -> list[dict[str, str]]:
        """Return the rows of `STREAMS` at the node."""
        return [row for stream in STREAMS for row in cls.rows(stream)]


def row_id(row: dict[str, Any]) -> str:
    """Return the id of the message of a row."""
    return ".".join(str(row[column]) for column in ["commit", "leaf", "item", "part"])


def cells(row: dict[str, str]) -> list[Any]:
    """Return time in ms, name, value and text of a row."""
    moment = datetime.fromisoformat(row["time"].replace("Z", "+00:00"))
    value = float(row["value"]) if row["value"] else None
    return [round(moment.timestamp() * 1_000), row["name"], value, row["text"]]
