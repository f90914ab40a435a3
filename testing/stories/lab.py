"""Lab: the machines of one story, with a clock that the story can move.

A lab has its own namespaces for network, mounts and processes. So sites use their default ports,
and all files and programs vanish with the story. Each action adds its line to the transcript.
"""

from __future__ import annotations

import ctypes
import http.client
import itertools
import json
import mmap
import os
import signal
import ssl
import subprocess
import time
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clock import PASSED, Clock
from program import PATIENCE, Answer, Ended, StepError, Weft
from service import Service
from transcript import Transcript

if TYPE_CHECKING:
    from collections.abc import Iterator

UNSHARE = ("unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child")
FUNCTIONS = Path(__file__).with_name("lab.sh")
FOLDER = Path("/run/lab")
SITE = "home/.local/share/weft/site"
# On a busy machine, the first query of a long stream can time out. A repeat continues its work.
QUERY_ATTEMPTS = 5
LOOPBACK = "127.0.0.1"
HTTP_PORT = 4880
HTTPS_PORT = 4883
MQTT_PORT = 1883
MQTTS_PORT = 8883
# The port of `phone` in lab.sh.
PHONE_PORT = 9000

CLONE_NEWNET = 0x4000_0000
LIBC = ctypes.CDLL(None, use_errno=True)
# The clock of a site can be days ahead of this process, and so can its certificate.
ANY_CERTIFICATE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
ANY_CERTIFICATE.check_hostname = False
ANY_CERTIFICATE.verify_mode = ssl.CERT_NONE

FEED_TYPES = ("text/event-stream", "application/x-ndjson")
FEED_WAIT_S = 0.2
# The longest program of a story is the import of a history.
IMPORT_S = 10 * PATIENCE
POLL_S = 0.1
# Sites wait up to 30 s for peers, so each poll also skips some time.
SKIP_PER_POLL_S = 0.4


class Lab:
    """Needs the namespaces of `UNSHARE`."""

    def __init__(self, program: Path) -> None:
        if os.getpid() != 1:
            raise StepError("a lab needs namespaces of its own; start it with run.sh")
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", str(FOLDER.parent)], check=True)
        (FOLDER / "bin").mkdir(parents=True)
        (FOLDER / "bin/weft").symlink_to(program)
        (FOLDER / "bin/phone.py").symlink_to(FUNCTIONS.with_name("phone.py"))
        # Debian installs `ip` in the last folder.
        os.environ["PATH"] = f"{FOLDER}/bin:{os.environ['PATH']}:/usr/sbin"
        os.chdir(FOLDER)
        for switch in ("switch", "island"):
            subprocess.run(["ip", "link", "add", switch, "up", "type", "bridge"], check=True)
        self.program = program
        self.clock = Clock(FOLDER)
        self.start_s = int(self.clock.now())
        self.transcript = Transcript(self.start_s)
        self.machines: dict[str, Machine] = {}
        self._addresses = (f"192.0.2.{number}" for number in itertools.count(1))

    def add_machine(self, name: str) -> Machine:
        """Connects a new machine to the switch."""
        self.machines[name] = Machine(self, name, next(self._addresses))
        return self.machines[name]

    def move(self, machine: Machine) -> None:
        """Gives a machine a new address."""
        machine.address = next(self._addresses)
        self.shell("address", machine.name, machine.address)

    def shell(self, *words: str) -> None:
        """Runs a program, or a function of `lab.sh`."""
        self.transcript.add(*words)
        subprocess.run(["bash", "-c", '. "$0" && "$@"', str(FUNCTIONS), *words], check=True)

    def now_ms(self) -> int:
        """Returns the time that the machines see."""
        return int(self.clock.now() * 1000)

    def pause(self, *, is_fast: bool) -> None:
        """Waits between two polls."""
        time.sleep(POLL_S)
        if is_fast:
            self.advance(SKIP_PER_POLL_S)

    def skip(self, seconds: int) -> None:
        """Lets time pass at once."""
        self.transcript.add("skip", str(seconds))
        self.advance(seconds)
        # Each link between sites has timed out.
        self.idle(2)

    def advance(self, seconds: float) -> None:
        """Moves all clocks, without a line in the transcript."""
        self.clock.advance(seconds)
        for machine in self.machines.values():
            if machine.own_clock:
                machine.own_clock[PASSED] += int(seconds * 1e9)

    def idle(self, seconds: int) -> None:
        """Lets the machines run for that long by their clock."""
        self.transcript.add("sleep", str(seconds))
        end = self.clock.now() + seconds
        while self.clock.now() < end:
            self.pause(is_fast=True)


class Machine:
    """A host with one user, who may run a site."""

    def __init__(self, lab: Lab, name: str, address: str) -> None:
        lab.shell("machine", name, address)
        self.name = name
        self.address = address
        self.folder = FOLDER / name
        self._lab = lab
        self._transcript = lab.transcript
        self._weft = Weft(lab.program, self.folder, 2 * PATIENCE)
        self._weft.environment |= lab.clock.environment
        self.site = Service(self._weft, "site")
        # The offsets of a machine that has left the clock of the lab.
        self.own_clock: memoryview | None = None

    def weft(self, *args: str) -> Ended:
        """Runs a command of the program under test."""
        self._transcript.add("at", self.name, "weft", *args)
        with self._entered():
            return self._weft.run(*args)

    def keep(self, ended: Ended, field: str) -> str:
        """Returns a field of the last command's JSON, which later commands will use."""
        value = str(ended.lines()[0][field])
        self._transcript.bind(field, value, f"jq -r .{field}")
        return value

    def extract(self, name: str, path: str, pattern: str) -> str:
        """Returns the text in a file that matches, which later commands will use."""
        self._transcript.add("cat", f"{self.name}/{path}")
        found = subprocess.check_output(["grep", "-o", pattern, self.folder / path], text=True)
        self._transcript.bind(name, found.strip(), f"grep -o '{pattern}'")
        return found.strip()

    def spawn(self, *command: str) -> subprocess.Popen[str]:
        """Starts any program, with its output and its errors in one pipe."""
        self._transcript.add("at", self.name, *command)
        with self._entered():
            return subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                cwd=self.folder,
                env=self._weft.environment,
                text=True,
            )

    def run(self, *command: str) -> Ended:
        """Runs any program to its end."""
        return finish(self.spawn(*command))

    def up(self, *flags: str, waits: bool = True) -> None:
        """Starts the site, and waits until it is ready."""
        self._transcript.add("up", self.name, *flags)
        with self._entered():
            if waits:
                self.site.start_until("ready", "up", *flags)
            else:
                self._transcript.lines[-1] += " & sleep 1"
                self.site.start("up", *flags)

    def down(self, name: str) -> None:
        """Ends the site with the signal `TERM` or `KILL`."""
        self._transcript.add("down", self.name, name)
        if name == "KILL":
            self.site.kill()
        else:
            self.site.stop()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Holds the site at its present instruction."""
        process = self.site.process
        assert process
        process.send_signal(signal.SIGSTOP)
        yield
        process.send_signal(signal.SIGCONT)

    def set_clock(self, error_s: int, *, is_synchronised: bool = True) -> None:
        """Sets the error of this machine's clock. The first call needs a stopped site."""
        state = "synchronised" if is_synchronised and not error_s else "free"
        self._lab.shell("set_clock", self.name, str(error_s), state)
        if not self.own_clock:
            path = FOLDER / f"{self.name}.clock"
            with path.open("r+b") as file:
                self.own_clock = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
            self._weft.environment["TEST_CLOCK"] = str(path)

    def start_phone(self) -> None:
        """Starts the webhook of this machine, unless it runs."""
        if not (FOLDER / f"{self.name}.phone").exists():
            self._lab.shell("phone", self.name)

    def phone_reports(self) -> list[Any]:
        """Returns all reports that the webhook has got."""
        self._transcript.add("cat", f"{self.name}.phone")
        file = FOLDER / f"{self.name}.phone"
        lines = file.read_text().split("\n")[:-1] if file.exists() else []
        return [json.loads(line) for line in lines]

    def move_thread(self) -> None:
        """Makes the calling thread a program of this machine, for good."""
        with Path("/run/netns", self.name).open() as own:
            _enter(own.fileno())

    def ask_own_site(self, method: str, path: str, body: str | None = None) -> Answer:
        """Sends a request with the login in the site's folder."""
        file = f"{self.name}/{SITE}/local.token"
        token = (FOLDER / file).read_text().strip()
        lines = self._transcript.lines
        for _ in range(QUERY_ATTEMPTS):
            answer = self.ask(LOOPBACK, token, method, path, body)
            lines[-1] = lines[-1].replace(token, f"$(cat {file})")
            if b"timeout: the query has read for" not in answer.body:
                break
        return answer

    def ask(self, host: str, token: str, method: str, path: str, body: str | None = None) -> Answer:
        """Sends a request over HTTPS, or over plain HTTP to loopback. Reads the start of a feed."""
        url = f"http://{host}:{HTTP_PORT}" if host == LOOPBACK else f"https://{host}:{HTTPS_PORT}"
        headers = {}
        curl = [
            "curl",
            "-ksS",
            "-m9",
            "-w",
            r"\n%{stderr}status %{http_code}\n",
            f"-X{method}",
            url + path,
        ]
        if token:
            headers["Authorization"] = f"Bearer {token}"
            curl += ["--oauth2-bearer", token]
        if body is not None:
            headers["Content-Type"] = "application/json"
            curl += ["--json", body]
        self._transcript.add("at", self.name, *curl)
        try:
            with self._entered(), closing(_connect(host)) as connection:
                connection.request(method, path, body, headers)
                return _read(connection)
        except (OSError, http.client.HTTPException) as error:
            raise StepError(f"{method} {url}{path} at {self.name}: {error!r}") from error

    @contextmanager
    def _entered(self) -> Iterator[None]:
        """Sockets and processes that are created meanwhile belong to this machine."""
        with Path("/proc/self/ns/net").open() as outer, Path("/run/netns", self.name).open() as own:
            _enter(own.fileno())
            try:
                yield
            finally:
                _enter(outer.fileno())


def finish(process: subprocess.Popen[str]) -> Ended:
    """Waits for a program of `Machine.spawn`."""
    try:
        output, _ = process.communicate(timeout=IMPORT_S)
    except subprocess.TimeoutExpired as error:
        raise StepError(str(error)) from error
    assert isinstance(process.args, tuple)
    return Ended(" ".join(process.args), process.returncode, output.encode(), output)


def _enter(namespace: int) -> None:
    if LIBC.setns(namespace, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter the network namespace")


def _connect(host: str) -> http.client.HTTPConnection:
    if host == LOOPBACK:
        return http.client.HTTPConnection(host, HTTP_PORT, PATIENCE)
    return http.client.HTTPSConnection(host, HTTPS_PORT, timeout=PATIENCE, context=ANY_CERTIFICATE)


def _read(connection: http.client.HTTPConnection) -> Answer:
    link = connection.sock
    answer = connection.getresponse()
    headers = {name.lower(): value for name, value in answer.getheaders()}
    if not headers.get("content-type", "").startswith(FEED_TYPES):
        return Answer(answer.status, headers, answer.read())
    body = b""
    link.settimeout(FEED_WAIT_S)
    end = time.monotonic() + FEED_WAIT_S
    with suppress(OSError):
        while time.monotonic() < end and (part := answer.read1()):
            body += part
    return Answer(answer.status, headers, body)
