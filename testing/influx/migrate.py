"""Moves three years of values from InfluxDB into a site, and from there into a second site.

Arguments: PROGRAM [VALUES]. Both sites must answer as InfluxDB does, after an import that a kill
has interrupted and after its repeats. The costs are printed, and are no condition.
"""

from __future__ import annotations

import http.server
import json
import math
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode
from urllib.request import Request, urlopen

from local_site import port_flags
from program import free_port, poll

if TYPE_CHECKING:
    from collections.abc import Iterator

VALUES = 1_400_000
DATABASE = "home"
SECOND_NS = 10**9
DAY_NS = 86_400 * SECOND_NS
# 2022-01-01, and three years. A small run has fewer days, so that its days are as full.
START_NS = 1_640_995_200 * SECOND_NS
DAYS_MAX = 1_096
VALUES_PER_DAY = 1_275
# Two thermometers with two fields each, and a meter.
VALUES_PER_ROUND = 5
LINES_PER_REQUEST = 5_000
TICKS = os.sysconf("SC_CLK_TCK")


@dataclass
class Cost:
    """The resources of one step, for a server and its command together."""

    cpu_s: float
    wall_s: float
    server_mib: int
    command_mib: int

    def __str__(self) -> str:
        memory = f"{self.server_mib} MiB in the server and {self.command_mib} MiB in the command"
        return f"{self.cpu_s:.1f} s of CPU in {self.wall_s:.1f} s, peak {memory}"


class Server:
    """A process that answers `/query` on a port of this machine."""

    def __init__(self, stack: ExitStack, home: Path, command: list[str], port: int) -> None:
        self.stack = stack
        self.home = home
        self.command = command
        self.port = port
        self.token = ""
        self.env = {"HOME": str(home), "PATH": os.environ["PATH"], "WEFT_SITE": f"{home}/site"}

    def start(self) -> None:
        """Starts the server, and waits for its port."""
        with (self.home / "log").open("a") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log, env=self.env)
        self.stack.enter_context(self.process)
        self.stack.callback(self.process.terminate)
        poll(self.command[0], self._is_up)

    def _is_up(self) -> bool:
        try:
            self.ask("/ping")
        except OSError:
            return False
        return True

    def ask(self, path: str, body: bytes | None = None, token: str = "") -> bytes:
        """Sends a request, and returns the content of its successful answer."""
        request = Request(f"http://127.0.0.1:{self.port}{path}", body)
        if token:
            request.add_header("Authorization", f"Token {token}")
        with urlopen(request, timeout=120) as answer:
            content: bytes = answer.read()
        return content

    def query(self, statement: str, epoch: str = "ms") -> list[Any]:
        """Returns the tags and the rows of each series."""
        path = "/query?" + urlencode({"db": DATABASE, "epoch": epoch, "q": statement})
        [result] = json.loads(self.ask(path, b"", self.token))["results"]
        assert "error" not in result, (statement, result)
        return [[it.get("tags"), it["values"]] for it in result.get("series", [])]

    def cpu_s(self) -> float:
        """The CPU time of the server so far."""
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / TICKS

    def peak_mib(self) -> int:
        """The peak of the server's memory so far."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.partition("VmHWM:")[2].split()[0]) // 1024

    def spawn(self, *command: object) -> subprocess.Popen[bytes]:
        """Starts a command of the server's user, with its output in the file `out`."""
        with (self.home / "out").open("w") as out, (self.home / "err").open("w") as err:
            words = [str(word) for word in command]
            return subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=out, stderr=err, env=self.env
            )

    def measure(self, *command: object) -> Cost:
        """Runs a command. The cost includes the work that the server does after its end."""
        before = self.cpu_s()
        began = time.monotonic()
        process = self.spawn(*command)
        _, process.returncode, usage = os.wait4(process.pid, 0)
        wall_s = time.monotonic() - began
        assert process.returncode == 0, (command, (self.home / "err").read_text())
        cpu_s = self._cpu_when_idle() - before + usage.ru_utime + usage.ru_stime
        return Cost(cpu_s, wall_s, self.peak_mib(), usage.ru_maxrss // 1024)

    def _cpu_when_idle(self) -> float:
        while True:
            before = self.cpu_s()
            time.sleep(2)
            if self.cpu_s() - before < 0.2:
                return before


class Site(Server):
    """A site with the default settings, and a private device with the name of the database."""

    def __init__(self, stack: ExitStack, home: Path, program: str) -> None:
        home.mkdir()
        port = free_port()
        command = [program, "up", f"--name={home.name}", "--host=127.0.0.1", *port_flags(port)]
        super().__init__(stack, home, command, port)
        self.program = program
        self.start()
        self.device_token = self.weft("device", "new", DATABASE)["token"]
        self.token = self.weft("token", "new", "grafana", "--read", f"{DATABASE}/*")["token"]

    def start(self) -> None:
        """Starts the site, and waits until commands find it."""
        super().start()
        poll("the site", lambda: self.spawn(self.program, "device", "list").wait() == 0)

    def weft(self, *args: object) -> Any:
        """Runs a command, and returns its result."""
        code = self.spawn(self.program, *args, "--json").wait()
        assert code == 0, (args, (self.home / "err").read_text())
        return self.result()

    def result(self) -> Any:
        """The JSON of the last command."""
        return json.loads((self.home / "out").read_text().splitlines()[0])


class Receiver(http.server.HTTPServer):
    """Collects the messages of alarms."""

    def __init__(self, stack: ExitStack) -> None:
        messages: list[str] = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                messages.append(json.loads(body)["message"])
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.messages = messages
        threading.Thread(target=self.serve_forever, daemon=True).start()
        stack.callback(self.shutdown)

    def alarms(self) -> list[str]:
        """The reports about limits. Several reports can share a message."""
        return [line for text in self.messages for line in text.splitlines() if "above" in line]


def start_influx(stack: ExitStack, home: Path) -> Server:
    """Starts InfluxDB with an empty database. Its import cannot create a second policy."""
    home.mkdir()
    port = free_port()
    (home / "influx.toml").write_text(
        f"reporting-enabled = false\nreporting-disabled = true\n"
        f'bind-address = "127.0.0.1:{free_port()}"\n'
        f'[meta]\ndir = "{home}/meta"\n'
        f'[data]\ndir = "{home}/data"\nwal-dir = "{home}/wal"\n'
        f"[ifql]\nenabled = false\n[monitor]\nstore-enabled = false\n"
        f'[http]\nbind-address = "127.0.0.1:{port}"\nlog-enabled = false\n'
    )
    server = Server(stack, home, ["influxd", "-config", f"{home}/influx.toml"], port)
    server.start()
    server.query(f"CREATE DATABASE {DATABASE}")
    server.query(f"CREATE RETENTION POLICY hourly ON {DATABASE} DURATION INF REPLICATION 1")
    return server


def points(values: int, days: int) -> Iterator[str]:
    """A freezer that defrosts, a cellar and a meter, at times with nanoseconds."""
    random = Random(1)
    rounds = values // VALUES_PER_ROUND
    for number in range(rounds):
        at = START_NS + days * DAY_NS * number // rounds + random.randrange(10**6)
        freezer = -3 if number % 64 == 0 else -18
        for room, degrees in (("freezer", freezer), ("wine\\ cellar", 12)):
            t = round(degrees + random.random(), 2)
            yield f"air,room={room} t={t},h={random.randrange(100)}i {at}"
        yield f"meter kwh={number / 8} {at}"


def fill(influx: Server, values: int, days: int) -> None:
    """Writes the values, a text, and a mean in a second retention policy."""
    lines = [f'door note="left \\"open\\",\ntwice",open=true {START_NS}']
    for line in points(values, days):
        lines.append(line)
        if len(lines) == LINES_PER_REQUEST:
            influx.ask(f"/write?db={DATABASE}", "\n".join(lines).encode())
            lines.clear()
    influx.ask(f"/write?db={DATABASE}", "\n".join(lines).encode())
    time_ns = next(points(values, days)).split()[-1]
    influx.ask(f"/write?db={DATABASE}&rp=hourly", f"air,room=freezer t=-11 {time_ns}".encode())


def statements(days: int) -> list[str]:
    """Queries that together cover each value, and show some of them exactly."""
    end = START_NS + days * DAY_NS
    whole = f"time >= {START_NS} AND time < {end}"
    middle = START_NS + days // 2 * DAY_NS
    hour = f"time >= {middle} AND time < {middle + DAY_NS // 24}"
    figures = "count(t), sum(t), min(t), max(t), count(h), sum(h)"
    return [
        f"SELECT {figures} FROM air WHERE {whole} GROUP BY time(7d), room",
        f"SELECT count(kwh), sum(kwh), last(kwh) FROM meter WHERE {whole} GROUP BY time(7d)",
        f"SELECT t, h FROM air WHERE {hour} GROUP BY room",
        f"SELECT kwh FROM meter WHERE {hour}",
        f"SELECT note FROM door WHERE {whole}",
        f"SELECT t FROM hourly.air WHERE {whole}",
    ]


def is_same(answer: Any, wanted: Any) -> bool:
    """Sums can differ in their last digits. Times cannot."""
    if isinstance(answer, list) and isinstance(wanted, list):
        return len(answer) == len(wanted) and all(map(is_same, answer, wanted))
    if isinstance(answer, float) and isinstance(wanted, (int, float)):
        return math.isclose(answer, wanted, rel_tol=1e-9)
    return bool(answer == wanted)


def compare(site: Site, influx: Server, days: int) -> None:
    """Requires the answers of InfluxDB."""
    for statement in statements(days):
        wanted = influx.query(statement)
        answer = site.query(statement)
        assert wanted, statement
        assert is_same(answer, wanted), f"{statement}\n{answer!s:.999}\n{wanted!s:.999}"
    # The queries of a site give milliseconds, and its exports the times as sent.
    until = START_NS + DAY_NS
    [[_, rows]] = influx.query(f"SELECT kwh FROM meter WHERE time < {until}", "ns")
    span = [f"--since={START_NS // SECOND_NS}", f"--until={until // SECOND_NS}"]
    site.spawn(site.program, "export", f"{DATABASE}/meter", "--line-protocol", *span).wait()
    lines = [line for line in (site.home / "out").read_text().splitlines() if line[0] != "#"]
    assert [int(line.split()[-1]) for line in lines] == [time_ns for time_ns, _ in rows]
    print(f"influx: the site {site.home.name} answers as InfluxDB does")


def interrupt(site: Site, dump: Path, receiver: Receiver) -> None:
    """Begins an import, lets a freezer thaw meanwhile, and then kills the site."""
    url = f"http://127.0.0.1:{receiver.server_port}/topic"
    site.weft("alarm", "add", "thaw", f"{DATABASE}/air", "--field=t", "--above=-15", "--ntfy", url)
    command = site.spawn(site.program, "import", dump)
    first_day = f"SELECT count(kwh) FROM meter WHERE time < {START_NS + DAY_NS}"
    while not site.query(first_day):
        assert command.poll() is None, (site.home / "err").read_text()
        time.sleep(0.05)
    site.ask("/write", b"air,room=freezer t=5", site.device_token)
    assert site.query("SELECT last(t) FROM air WHERE time > now() - 1h")
    poll("the alarm", receiver.alarms)
    site.process.send_signal(signal.SIGKILL)
    site.process.wait()
    assert command.wait() != 0, "the import has ended before the kill; use more values"
    site.start()


def main(program: str, values: int, folder: Path, stack: ExitStack) -> None:
    """Runs the migration."""
    days = min(DAYS_MAX, math.ceil(values / VALUES_PER_DAY))
    dump = folder / "dump.gz"
    influx = start_influx(stack, folder / "influx")
    fill(influx, values, days)
    influx.process.terminate()
    influx.process.wait()
    stores = [f"-datadir={influx.home}/data", f"-waldir={influx.home}/wal"]
    export = ["influx_inspect", "export", *stores, "-compress", f"-out={dump}"]
    subprocess.run(export, check=True, stdout=subprocess.DEVNULL)

    with ExitStack() as trial:
        rival = start_influx(trial, folder / "rival")
        address = ["-host=127.0.0.1", f"-port={rival.port}"]
        theirs = rival.measure("influx", *address, "-import", "-compressed", f"-path={dump}")
    print(f"influx: InfluxDB imports {values} values: {theirs}")
    with ExitStack() as trial:
        site = Site(trial, folder / "measured", program)
        ours = site.measure(program, "import", dump, "--json")
        readings = site.result()["stored"]
    print(f"influx: a site imports them: {ours}; {ours.cpu_s / theirs.cpu_s:.1f} times InfluxDB")

    # The answers come from the source, because InfluxDB's own import doubles line ends in texts.
    influx.start()
    with ExitStack() as trial:
        receiver = Receiver(trial)
        first = Site(trial, folder / "first", program)
        interrupt(first, dump, receiver)
        rest = first.weft("import", dump)
        assert rest["repeated"] > 0, rest
        assert rest["stored"] + rest["repeated"] == readings, rest
        print(f"influx: after the kill, {rest['stored']} of {readings} readings were missing")
        again = first.measure(program, "import", dump, "--json")
        assert first.result()["stored"] == 0, first.result()
        print(f"influx: a further repeat stores nothing: {again}")
        compare(first, influx, days)
        assert {" 5 is above" in text for text in receiver.alarms()} == {True}, receiver.messages
        print(f"influx: only the live reading has raised an alarm: {receiver.alarms()[0]}")
        exported = folder / "site.lp"
        cost = first.measure(program, "export", "#", "--line-protocol", "--out", exported)
        print(f"influx: the site exports them: {cost}")

    second = Site(stack, folder / "second", program)
    print(f"influx: a second site imports that: {second.measure(program, 'import', exported)}")
    compare(second, influx, days)


if __name__ == "__main__":
    count = int(sys.argv[2]) if len(sys.argv) > 2 else VALUES
    with tempfile.TemporaryDirectory() as name, ExitStack() as servers:
        main(str(Path(sys.argv[1]).resolve()), count, Path(name), servers)
