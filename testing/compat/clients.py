"""Builds and runs programs that users wrote against the C header, the Python and the Rust API."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import sample
from program import StepError, Weft, ask

HERE = Path(__file__).resolve().parent
CLIENTS = HERE / "clients"
STRICT = ["cc", "-std=c99", "-Wall", "-Wextra", "-pedantic", "-Werror"]


@dataclass
class Built:
    """What the build of the repository made for client programs."""

    # The static library of the tiny client.
    library: Path
    # The program of clients/rust.
    rust: Path
    # The top folder of the repository whose header and Python package are checked.
    root: Path


def run(command: list[str], folder: Path, **environment: str) -> None:
    """Runs a program that must end with 0."""
    ended = subprocess.run(
        command,
        cwd=folder,
        env={"PATH": os.environ.get("PATH", ""), **environment},
        capture_output=True,
        text=True,
        check=False,
    )
    if ended.returncode != 0:
        said = (ended.stdout + ended.stderr).strip()
        raise StepError(f"{' '.join(command)}: ended with {ended.returncode}:\n{said}")


def c(weft: Weft, url: str, built: Built) -> None:
    """Builds the program in C with the old and with the present header, and hands over its work."""
    folder = weft.folder / "c"
    folder.mkdir()
    tips = json.loads(ask(url, "GET", "/v1/tips").body)
    parents = (["0" * 64] + tips["tips"])[-2:]
    source = str(CLIENTS / "c/device.c")
    headers = {"old": CLIENTS / "c", "new": built.root / "client/c/include"}
    for name, header in headers.items():
        link = [str(built.library), "-lpthread", "-o", name]
        run([*STRICT, f"-I{header}", source, *link], folder)
    place = [tips["network"], "".join(parents), tips["anchor"], str(tips["work_bits"])]
    run(["./old", *place, str(folder)], folder)
    for name, path in [
        ("registration", "/v1/bodies?wait=committed"),
        ("reading", "/v1/bodies?wait=committed"),
        ("transaction", "/v1/transactions"),
    ]:
        answer = ask(url, "POST", path, body=(folder / name).read_bytes())
        if answer.status != 201:
            raise StepError(f"the node refused the {name} of a device in C: {answer.body!r}")


def python(weft: Weft, url: str, built: Built) -> None:
    """Installs the Python package as its wheel has it, and posts with it to a gateway."""
    site = weft.folder / "python"
    assemble = built.root / "testing/python/assemble.sh"
    run(["sh", str(assemble), str(weft.program.parent), str(site)], weft.folder)
    token = weft.value("device", "new", "python")["token"]
    network = json.loads(ask(url, "GET", "/v1/tips").body)["network"]
    own = ("--node", url, "--data-dir", "python-queue")
    with weft.serve("ready", *sample.GATEWAY, *own) as server:
        program = [sys.executable, str(CLIENTS / "python/device.py")]
        arguments = [server.ready["http"], "python", token, network]
        run([*program, *arguments], weft.folder, PYTHONPATH=str(site))


def rust(weft: Weft, url: str, built: Built) -> None:
    """Runs the program in Rust."""
    run([str(built.rust), url, str(weft.folder)], weft.folder, HOME=str(weft.folder))


PROGRAMS = {"C": c, "Python": python, "Rust": rust}
