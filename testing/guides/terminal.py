"""One bash in a fresh folder, which takes commands one by one like a terminal."""

from __future__ import annotations

import contextlib
import os
import select
import shlex
import signal
import subprocess
from pathlib import Path

from page import Command, PageError

# Time limit of a command, and of the wait for stated output.
TIMEOUT_S = 120.0
# The trap also sees failures inside of lists and loops.
SETUP = "set -o pipefail; shopt -s expand_aliases; trap '_failed=$?' ERR"
# Exit codes of background commands that a page ends with `kill`.
KILLED = (128 + signal.SIGKILL, 128 + signal.SIGTERM)


class Terminal:
    """A shell with its own process group. `close` ends all its processes."""

    def __init__(
        self, folder: Path, programs: Path, timeout_s: float = TIMEOUT_S, namespace: str = ""
    ) -> None:
        """A shell in the network namespace `dairy` has the variable `DAIRY=dairy.test`."""
        self.timeout_s = timeout_s
        # Background commands that may still run, by process id.
        self._jobs: dict[str, tuple[Command, Path]] = {}
        self.last_job = ""
        for name in ("home", "work"):
            (folder / name).mkdir(parents=True, exist_ok=True)
        host = ["ip", "netns", "exec", namespace, "env", f"{namespace.upper()}={namespace}.test"]
        self._bash = subprocess.Popen(
            [*(host if namespace else []), "bash", "--norc"],
            bufsize=0,
            cwd=folder / "work",
            env=_environment(folder / "home", programs),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        self._ask(0, f"{SETUP}; echo ready")

    def run(self, command: Command, log: Path) -> None:
        """Runs a command with its output appended to `log`, and checks its exit code."""
        run = f"eval {shlex.quote(command.text)} </dev/null >>{shlex.quote(str(log))} 2>&1"
        answer = self._ask(command.line, f'_failed=0; {run}; echo "$_failed:$!"')
        code, job = answer.split(":")
        is_job = job != self.last_job
        if is_job:
            self.last_job = job
            self._jobs[job] = (command, log)
        if int(code) != command.exit_code and not (is_job and code == "0"):
            raise PageError(command.line, _wrong_code(command, code))

    def check_jobs(self) -> None:
        """Checks the exit codes of background commands that have ended."""
        for job, (command, log) in list(self._jobs.items()):
            ask = f"if kill -0 {job}; then echo running; else wait {job}; echo $?; fi"
            code = self._ask(command.line, ask)
            if code == "running":
                continue
            del self._jobs[job]
            if int(code) not in (command.exit_code, *KILLED):
                output = log.read_text(errors="replace")
                raise PageError(command.line, f"{_wrong_code(command, code)}\n{output}")

    def close(self) -> None:
        """Kills the shell and all processes that the shell started."""
        with self._bash, contextlib.suppress(ProcessLookupError):
            os.killpg(self._bash.pid, signal.SIGKILL)

    def _ask(self, line: int, script: str) -> str:
        assert self._bash.stdin and self._bash.stdout
        self._bash.stdin.write(f"{script}\n".encode())
        if not select.select([self._bash.stdout], [], [], self.timeout_s)[0]:
            raise PageError(line, f"the command did not end within {self.timeout_s:g} s")
        answer: bytes = self._bash.stdout.readline()
        if not answer:
            raise PageError(line, "the command ended the shell")
        return answer.decode().strip()


def _wrong_code(command: Command, code: str) -> str:
    return f"exit code {code} instead of {command.exit_code}: {command.text.strip()}"


def _environment(home: Path, programs: Path) -> dict[str, str]:
    """Passes on the toolchain only: WEFT_NODE or a proxy would lead to other nodes."""
    return {
        "HOME": str(home),
        "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}",
        "LANG": "C.UTF-8",
        "TZ": "UTC",
        "CARGO_HOME": os.environ.get("CARGO_HOME", str(Path.home() / ".cargo")),
        "RUSTUP_HOME": os.environ.get("RUSTUP_HOME", str(Path.home() / ".rustup")),
        "CARGO_NET_OFFLINE": "true",
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": str(Path(__file__).resolve().parents[2] / "target/tools/wheels"),
    }
