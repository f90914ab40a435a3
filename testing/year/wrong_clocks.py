"""Sites that start with a wrong clock, or after a long halt, on machines without a time service."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

from clock import DAY, HOUR, MINUTE, Clock
from daily_backups import receive
from forgery import require
from plant import PATIENCE
from program import ask, poll
from sites import REFUSED, Site, user

if TYPE_CHECKING:
    from pathlib import Path

YEAR = 365 * DAY
STREAM = "freezer/temp"
ALL_TIME = ("--since=2020-01-01", "--until=2100-01-01")


class Machine:
    """A site with a freezer. `clock` is the time of its machine, and `error` the lead of that."""

    def __init__(self, program: Path, folder: Path) -> None:
        folder.mkdir()
        self.clock = Clock(folder)
        self.clock.report(is_synchronised=False)
        self.weft = user(program, folder / folder.name, self.clock)
        self.site = Site(self.weft)
        self.error = 0.0
        self.token = ""
        self.sent: dict[str, float] = {}

    def set_error(self, error: float) -> None:
        """Steps the clock."""
        self.clock.step(error - self.error)
        self.error = error

    def restart(self, *, error: float = 0, halt: float = 0) -> None:
        """Kills the site, and starts it after the halt."""
        self.site.kill()
        self.clock.advance(halt)
        self.set_error(error)
        self.site.start()

    def send(self) -> None:
        """Sends a new value, and notes the true time."""
        value = str(len(self.sent))
        headers = {"Authorization": f"Bearer {self.token}"}
        answer = ask(self.site.url, "POST", f"/up/{STREAM}", headers, value.encode())
        require(answer.status < 300, f"the site refuses a reading: {answer}")
        self.sent[value] = self.clock.now() - self.error

    def is_in_doubt(self) -> bool:
        """Asks the site."""
        return bool(self.site.call("GET", "/v1/clock")["in_doubt"])

    def committed(self) -> int:
        """Returns the index of the newest commit."""
        return int(self.site.call("GET", "/v1/status")["finality"]["committed"])

    def await_empty_queue(self) -> None:
        """Returns once no reading waits for the ledger."""

        def is_empty() -> bool:
            self.site.call("POST", "/site/v1/flush")
            return bool(self.site.call("GET", "/site/v1/status")["waiting"] == 0)

        poll("an empty queue", is_empty, PATIENCE)

    def require_readings(self) -> None:
        """Each reading is proved, and has its true time."""

        def proved() -> list[Any]:
            rows = self.weft.run("--json", "read", STREAM, *ALL_TIME).lines()
            return rows if len(rows) >= len(self.sent) else []

        poll("the end of the doubt", lambda: not self.is_in_doubt(), PATIENCE)
        self.await_empty_queue()
        times = {row["text"]: row["time"] / 1000 for row in poll("the proofs", proved, PATIENCE)}
        require(times.keys() == self.sent.keys(), f"the site has {times}, and not {self.sent}")
        errors = {value: round(times[value] - sent) for value, sent in self.sent.items()}
        require(all(abs(it) < MINUTE for it in errors.values()), f"wrong times: {errors}")


class Farm(Machine):
    """A lone validator with much that ends by age."""

    def set_up(self) -> None:
        """Leaves one proved reading, one backup and one link."""
        self.site.start()
        self.token = self.weft.value("device", "new", "freezer")["token"]
        self.weft.run("device", "retention", "freezer", "90d", "--yes").ok()
        self.problems: list[Any] = []
        hook = receive("site", self.problems.append)
        self.weft.run("alarm", "add", "watched", STREAM, "--is=never", hook).ok()
        link = self.weft.value("share", "freezer", "--link", "--until=60d")
        self.link = link["url"].split("#")[1]
        self.send()
        self.weft.run("backup", "key", "backup.key").ok()
        self.weft.run("backup", "schedule", "backups", "--keep=1").ok()
        poll("the first backup", self.backups, PATIENCE)

    def backups(self) -> set[Path]:
        """Returns the files of the schedule."""
        return set((self.weft.folder / "backups").glob("*.backup"))

    def require_link(self) -> None:
        """The guest of the first day still gets in."""
        headers = {"Authorization": f"Bearer {self.link}"}

        def opens() -> bool:
            return ask(self.site.url, "GET", "/site/v1/guest/share", headers).status == 200

        poll("the link", opens, PATIENCE)


def start_a_year_ahead(farm: Farm) -> None:
    """The site records and tells its owner, and the correction leaves no damage."""
    backups = farm.backups()
    farm.send()
    farm.restart(error=YEAR)
    committed = farm.committed()
    farm.send()
    refused = farm.weft.run("device", "new", "other")
    require(refused.code == REFUSED and "weft clock accept" in refused.err, refused.err)
    require(b"clock is in doubt" in farm.weft.run("doctor").out, "the doctor has no warning")
    poll("the alarm", lambda: "clock is in doubt" in str(farm.problems), PATIENCE)
    poll("a backup in doubt", lambda: farm.backups() - backups, PATIENCE)
    # A change of the logins deletes the links that have ended.
    code = farm.weft.value("login", "--new", "phone", "--role=viewer")["code"]
    require(farm.committed() == committed, "the validator has committed a time in doubt")
    require(farm.backups() > backups, "a backup was deleted")

    farm.set_error(0)
    farm.require_readings()
    farm.require_link()
    starts = [it["start"] / 1000 for it in farm.site.call("GET", "/site/v1/incidents")["incidents"]]
    require(bool(starts), "the doubt is no incident")
    require(all(abs(it - farm.clock.now()) < HOUR for it in starts), f"misdated: {starts}")
    require(farm.weft.run("login", code).code == REFUSED, "a code of the wrong clock works")
    require(farm.weft.run("doctor").out.count(b"differ by") == 0, "the site shows a wrong date")

    farm.restart(error=YEAR)
    farm.send()
    farm.restart()
    farm.require_readings()


def start_after_a_halt(farm: Farm) -> None:
    """The owner or a time service ends the doubt."""
    farm.restart(halt=7 * DAY)
    farm.send()
    farm.restart()
    require(farm.is_in_doubt(), "a restart has ended the doubt")
    farm.weft.run("clock", "accept", "--yes").ok()
    farm.require_readings()

    farm.restart(halt=7 * DAY)
    require(farm.is_in_doubt(), "a halt has caused no doubt")
    farm.clock.report(is_synchronised=True)
    # Its proof shows that the site has compared its clock, and so trusts its time service.
    farm.send()
    farm.require_readings()

    # A machine without a battery starts with the time of its shutdown.
    farm.send()
    farm.clock.report(is_synchronised=False)
    farm.restart(halt=3 * DAY, error=-3 * DAY)
    farm.set_error(0)
    farm.clock.report(is_synchronised=True)
    farm.site.settle(farm.clock)
    farm.require_readings()
    farm.clock.report(is_synchronised=False)
    farm.require_link()


def start_with_a_member(farm: Farm, carrier: Machine) -> None:
    """A member dates its readings by the network, and its own clock is a witness."""
    carrier.clock.advance(farm.clock.now() - carrier.clock.now())
    carrier.site.start("--join", farm.weft.value("invite", "carrier")["code"])
    carrier.token = carrier.weft.value("device", "new", "freezer")["token"]
    carrier.send()
    carrier.restart(error=YEAR)
    carrier.send()
    carrier.await_empty_queue()
    require(carrier.is_in_doubt(), "the network has confirmed a wrong clock")
    carrier.set_error(0)
    carrier.require_readings()

    farm.site.kill()
    carrier.restart(halt=7 * DAY)
    farm.restart(halt=7 * DAY)
    farm.require_readings()
    carrier.require_readings()
    # The farm would wait for its member at each further start.
    farm.weft.run("invite", "carrier", "--end", "--yes").ok()
    carrier.site.kill()


def start_20_hours_ahead(farm: Farm) -> None:
    """Such a clock reaches the ledger. The report that it has sent early is sent again."""
    # The site has the time zone of this machine.
    hour = time.localtime(farm.clock.now()).tm_hour
    for _ in range(2):
        farm.clock.advance(((12 - hour) % 24) / 2 * HOUR)
        farm.site.settle(farm.clock)
    schedule = ("daily", STREAM, "--every=day", "--max=100", "--folder=reports")
    farm.weft.run("schedule", "add", *schedule).ok()
    farm.send()
    farm.require_readings()
    reports = farm.weft.folder / "reports"

    def await_reports(count: int) -> None:
        def are_written() -> bool:
            # The first reports wait for a while after a start.
            farm.clock.advance(1)
            time.sleep(0.1)
            return len(list(reports.glob("[!.]*/summary.txt"))) == count

        poll(f"{count} scheduled reports", are_written, PATIENCE)

    farm.restart(error=20 * HOUR)
    await_reports(1)
    farm.restart()
    farm.send()
    farm.require_readings()
    farm.weft.run("proof", STREAM, "--since=1h", "--out=now.html").ok()
    farm.clock.advance(21 * HOUR)
    await_reports(2)


def run_for_a_day_in_doubt(farm: Farm) -> None:
    """The ledger resumes, but nothing is deleted, also after a restart."""
    backups = farm.backups()
    farm.restart(error=YEAR)
    farm.clock.advance(DAY)
    farm.site.settle(farm.clock)
    farm.restart(error=YEAR)
    farm.site.settle(farm.clock)
    # A backup applies the retentions first.
    backups |= farm.backups()
    farm.clock.advance(DAY)
    poll("a backup in doubt", lambda: farm.backups() - backups, PATIENCE)
    require(farm.is_in_doubt() and farm.backups() > backups, "the doubt has ended")
    farm.restart()
    farm.require_readings()
    farm.restart(error=YEAR)
    require(farm.is_in_doubt(), "the ledger has vouched for the same wrong clock")


def run(program: Path, folder: Path) -> None:
    """Runs all cases on one site."""
    farm = Farm(program, folder / "farm")
    carrier = Machine(program, folder / "carrier")
    try:
        farm.set_up()
        for case in (start_a_year_ahead, start_after_a_halt, start_20_hours_ahead):
            case(farm)
            print(f"{case.__name__:<24} ok", flush=True)
        start_with_a_member(farm, carrier)
        run_for_a_day_in_doubt(farm)
    finally:
        farm.site.kill()
        carrier.site.kill()
    print("no wrong clock has destroyed anything")
