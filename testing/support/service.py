"""Commands that run in the background, with their output in files."""

from __future__ import annotations

import json
import subprocess
from typing import Any

from program import StepError, Weft, poll


class Service:
    """A command that can be stopped and started again. Its output covers all of its runs."""

    def __init__(self, weft: Weft, name: str) -> None:
        self.weft = weft
        self.name = name
        self.process: subprocess.Popen[bytes] | None = None
        logs = weft.folder / "logs"
        logs.mkdir(exist_ok=True)
        self._out = logs / f"{name}.out"
        self._err = logs / f"{name}.err"
        self._out.touch()
        self._err.touch()

    def start(self, *args: str) -> None:
        """Starts the command, and does not wait."""
        self.spawn([str(self.weft.program), "--json", *args], {})

    def spawn(self, command: list[str], variables: dict[str, str]) -> None:
        """Starts any program, with further environment variables."""
        with self._out.open("ab") as out, self._err.open("ab") as err:
            self.process = subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=err,
                cwd=self.weft.folder,
                env=self.weft.environment | variables,
            )

    def start_until(self, event: str, *args: str) -> Any:
        """Starts the command, and returns its first event of that name."""
        earlier = len(self.events(event))
        self.start(*args)

        def find() -> list[Any]:
            self.require_running()
            return self.events(event)[earlier:]

        return poll(f"the event {event} of {self.name}", find, self.weft.patience)[0]

    def write(self, line: str) -> None:
        """Sends a line to standard input."""
        self.require_running()
        assert self.process is not None and self.process.stdin is not None
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

    def rows(self) -> list[Any]:
        """Returns the complete lines of standard output."""
        return [json.loads(line) for line in self._out.read_bytes().split(b"\n")[:-1]]

    def events(self, event: str) -> list[Any]:
        """Returns the rows that are events of that name."""
        return [row for row in self.rows() if row.get("event") == event]

    def texts(self) -> list[str]:
        """Returns the texts of the rows that are readings."""
        return [row["text"] for row in self.rows() if "text" in row]

    def notes(self) -> str:
        """Returns standard error."""
        return self._err.read_text(errors="replace")

    def is_running(self) -> bool:
        """Tells whether the command was started and has not ended."""
        return self.process is not None and self.process.poll() is None

    def require_running(self) -> None:
        """Fails with the last notes of a command that has ended."""
        if not self.is_running():
            code = self.process and self.process.returncode
            raise StepError(f"{self.name} ended with {code}: {self.notes()[-800:]}")

    def stop(self) -> None:
        """Asks a running command to end, and waits for its end."""
        if self.process is not None:
            self.process.terminate()
            poll(f"the end of {self.name}", lambda: not self.is_running(), self.weft.patience)
            self.kill()

    def kill(self) -> None:
        """Ends the command as a crash would."""
        if self.process is not None:
            self.process.kill()
            self.process.communicate()
            self.process = None
