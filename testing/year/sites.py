"""The year of a site: a farm with a private sensor, and a carrier that has joined and buys.

Both run in a network of their own, and commands find them as a user's commands do.
"""

from __future__ import annotations

import json
import subprocess
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import bills
from checks import compare
from clock import DAY, Clock
from daily_backups import DailyBackups
from incidents import Incidents
from local_site import LocalSite
from network import CLOCK_TOLERANCE
from plant import PATIENCE
from program import StepError, Weft, ask, poll
from scheduled_reports import MonthlyReports
from stamps import HourlyStamps
from top_ups import TopUps

if TYPE_CHECKING:
    from pathlib import Path

STREAM = "freezer/temp"
# The days of the checks. The ticket, the share and the reader token expire between two of them.
CHECK_DAYS = (0, 1.5, 20, 45, 200, 400)
TICKET_DAYS = 7
SHARE_DAYS = 30
TOKEN_DAYS = 90
PRICE = 2
# Exit code of a refused command.
REFUSED = 4


def user(program: Path, folder: Path, clock: Clock) -> Weft:
    """Returns the commands of a user with a new home."""
    folder.mkdir()
    weft = Weft(program, folder, PATIENCE)
    weft.environment |= clock.environment
    return weft


class Site(LocalSite):
    """A site with the name of its owner."""

    def __init__(self, weft: Weft, port: int | None = None) -> None:
        flags = ("--dir=site", "--host=127.0.0.1", f"--name={weft.folder.name}")
        super().__init__(weft, *flags, port=port)

    def call(self, method: str, path: str) -> Any:
        """Returns the JSON of an answer to the owner, which can be a problem."""
        self.service.require_running()
        return json.loads(self.request(self.login(), method, path).body)

    def mqtt(self, program: str, user_name: str, token: str, *args: str) -> str:
        """Runs a client of mosquitto, and returns its output."""
        login = ("-h", "127.0.0.1", "-p", str(self.ports["mqtt"]), "-u", user_name, "-P", token)
        return subprocess.check_output([program, *login, *args], text=True, timeout=PATIENCE)

    def settle(self, clock: Clock) -> None:
        """Waits until the site has a new commit with the time of the clock."""
        newest = self.call("GET", "/v1/status")["finality"]["committed"]

        def is_settled() -> bool:
            finality = self.call("GET", "/v1/status")["finality"]
            is_on_time = abs(finality["time"] / 1000 - clock.now()) < CLOCK_TOLERANCE
            return bool(is_on_time and finality["committed"] > newest)

        poll(f"a commit at {self.weft.folder.name}", is_settled, PATIENCE)


@dataclass
class Secrets:
    """The secrets that the farm has given out on the first day."""

    device_token: str
    reader_token: str
    # Nobody uses these two in time.
    ticket: str
    login_code: str
    link: str


class Year:
    """The parties, and the acknowledged readings."""

    def __init__(self, program: Path, folder: Path) -> None:
        self.clock = Clock(folder)
        self.started = self.clock.now()
        self.farm = Site(user(program, folder / "farm", self.clock))
        self.carrier = Site(user(program, folder / "carrier", self.clock))
        # The farmer's other machine, which reaches the site over HTTPS.
        self.laptop = user(program, folder / "laptop", self.clock)
        self.latecomer = user(program, folder / "latecomer", self.clock)
        self.sent: list[str] = []

    def day(self) -> float:
        """Returns the age of the farm's site in days."""
        return (self.clock.now() - self.started) / DAY

    def set_up(self) -> Secrets:
        """Leaves both sites running."""
        owner = self.farm.weft
        self.farm.start(*bills.CURRENCY_FLAGS)
        device_token = owner.value("device", "new", "freezer")["token"]
        for message in (("-m", "closed", "-r"), ("-m", "knock")):
            self.farm.mqtt(
                "mosquitto_pub", "freezer", device_token, "-t", "door", "-q", "1", *message
            )
        owner.run("alarm", "add", "odd", STREAM, "--is-not=freezer-0000", "--silence=1d").ok()
        self.carrier.start("--join", owner.value("invite", "carrier")["code"])
        owner.run("share", "freezer", "--with", "carrier", "--until", f"{SHARE_DAYS}d").ok()
        owner.run("market", "sell", "+/temp", "--price", str(PRICE), "--site").ok()
        code = owner.value("login", "--new", "laptop", "--role=owner")["code"]
        self.laptop.run("login", code).ok()
        scope = ("--read", "freezer/*", "--until", f"{TOKEN_DAYS}d", "--data-dir", "site/node")
        link = ("--link", "--commands", "--guest", "vet", "--until", f"{TOKEN_DAYS}d")
        return Secrets(
            device_token=device_token,
            reader_token=owner.value("token", "new", "dashboard", *scope)["token"],
            ticket=owner.value("invite", "latecomer", "--until", f"{TICKET_DAYS}d")["code"],
            login_code=owner.value("login", "--new", "phone", "--role=owner")["code"],
            link=owner.value("share", "freezer", *link)["url"].split("#")[1],
        )

    def pass_days(self, days: float, secrets: Secrets) -> None:
        """Lets days pass while a reading waits for its proof, and then sends another one."""
        self.send(secrets)
        self.clock.advance(days * DAY)
        self.farm.settle(self.clock)
        self.carrier.settle(self.clock)
        self.send(secrets)
        poll("the proofs", lambda: self.farm.call("POST", "/site/v1/flush") is None, PATIENCE)

    def send(self, secrets: Secrets) -> None:
        """Sends the next reading of the sensor."""
        text = f"freezer-{len(self.sent):04}"
        headers = {"Authorization": f"Bearer {secrets.device_token}"}
        answer = ask(self.farm.url, "POST", f"/up/{STREAM}", headers, text.encode())
        if answer.status not in (200, 201, 202):
            raise StepError(f"the farm refuses {text}: {answer}")
        self.sent.append(text)

    def check(self, secrets: Secrets) -> None:
        """Fails unless the owner has each reading, and each secret works exactly until its end."""
        committee = str(self.farm.weft.folder / "site/genesis.toml")
        self.require_readings(self.farm.weft, STREAM, "--committee", committee)
        rows = self.require_readings(self.laptop, STREAM, "--live")
        if not all(row["proved"] for row in rows):
            raise StepError(f"readings are not proved: {rows}")
        self.check_reports()
        self.check_share()
        self.check_sale()
        poll("only the alarm of the state", lambda: self.open_alarms() == ["state"], PATIENCE)
        headers = {"Authorization": f"Bearer {secrets.reader_token}"}
        answer = ask(self.farm.url, "GET", f"/v1/series?stream={STREAM}", headers)
        if answer.status != (200 if self.day() < TOKEN_DAYS else 401):
            raise StepError(f"the reader token gets {answer} on day {self.day():.0f}")
        headers = {"Authorization": f"Bearer {secrets.link}"}
        answer = ask(self.farm.url, "GET", "/site/v1/guest/share", headers)
        if answer.status != (200 if self.day() < TOKEN_DAYS else 401):
            raise StepError(f"the link gets {answer} on day {self.day():.0f}")
        if self.day() > 1:
            self.require_expired("login", secrets.login_code)
        if self.day() > TICKET_DAYS:
            self.require_expired("up", "--join", secrets.ticket)

    def check_reports(self) -> None:
        """A new report has each reading, and all earlier reports stay valid."""
        report = self.laptop.value("proof", STREAM, "--out", f"{len(self.sent)}.html")
        if not report["complete"] or report["figures"]["readings"] != len(self.sent):
            raise StepError(f"the report lacks readings: {report}")
        for file in self.laptop.folder.glob("*.html"):
            self.laptop.run("verify", file.name).ok()

    def check_retained(self) -> None:
        """A new subscriber gets the state of the first day, and not the event after it."""
        token = self.farm.weft.value("token", "new", "flows", "--read", "freezer/*")["token"]
        text = self.farm.mqtt("mosquitto_sub", "flows", token, "-t", "weft/freezer/#", "-C", "1")
        if text != "closed\n":
            raise StepError(f"the retained message is {text!r}")

    def open_alarms(self) -> list[str]:
        """Returns the causes of the open alarms of the farm's rule."""
        return [alarm["cause"] for alarm in self.farm.call("GET", "/site/v1/alarms")[0]["open"]]

    def check_share(self) -> None:
        """The carrier reads the sensor until the share ends, and stays a partner."""
        shared = f"farm/{STREAM}"
        is_shared = self.day() < SHARE_DAYS
        # The carrier also buys these readings, and its own copies must not answer.
        unbought = "--market-dir=nothing-bought"
        if is_shared:
            self.require_readings(self.carrier.weft, shared, unbought)
        else:
            read = self.carrier.weft.run("--json", "read", shared, "--since", "500d", unbought)
            if b"freezer-" in read.out:
                raise StepError(f"the carrier reads after the end of its share: {read.out!r}")

        def has_copy() -> bool:
            page = self.carrier.call("GET", "/site/v1/overview")
            streams = [it for device in page["devices"] for it in device["streams"]]
            newest = [it["values"][0]["text"] for it in streams if it["stream"] == shared]
            return newest == (self.sent[-1:] if is_shared else [])

        poll("the carrier's copy to follow the share", has_copy, PATIENCE)
        for site in (self.farm, self.carrier):
            shares = [it for it in site.call("GET", "/site/v1/shares") if not it["link"]]
            partners = site.call("GET", "/site/v1/partners")
            if bool(shares) != is_shared or not partners[0]["connected"]:
                raise StepError(f"{site.weft.folder.name} lists {shares} and {partners}")

    def check_sale(self) -> None:
        """The farm keeps its offer listed, and the carrier pays for each reading once."""
        earned = str(PRICE * len(self.sent))

        def is_bought() -> bool:
            if offer := self.laptop.value("market", "sales").get("offer"):
                self.carrier.weft.run("market", "buy", offer, "--since", "500d", "--max", "9000")
            return bool(self.laptop.value("market", "revenue")["total"] == earned)

        poll(f"a revenue of {earned}", is_bought, PATIENCE)

    def require_readings(self, weft: Weft, stream: str, *flags: str) -> list[Any]:
        """Waits until a user reads each acknowledged reading once, and returns the rows."""
        end = time.monotonic() + PATIENCE
        while True:
            read = weft.run("--json", "read", stream, "--since", "500d", *flags)
            rows = [row for row in read.lines() if "text" in row]
            subject = f"{read.command} as {weft.folder.name}"
            complaint = compare(subject, [row["text"] for row in rows], self.sent)
            if read.code == 0 and not complaint:
                return rows
            if time.monotonic() > end:
                raise StepError(f"{complaint or subject}; ended with {read.code}: {read.err}")
            time.sleep(0.2)

    def require_expired(self, *args: str) -> None:
        """Fails unless the farm refuses the code in a command of a stranger."""
        ended = self.latecomer.run(*args)
        if ended.code != REFUSED or "expired" not in ended.err:
            raise StepError(f"weft {args[0]} with an old code ended with {ended.code}: {ended.err}")


def run(program: Path, folder: Path) -> None:
    """Runs both sites without a stop until the last day, and then restarts them."""
    start = time.monotonic()
    year = Year(program, folder)
    sites = (year.farm, year.carrier)

    def check(name: str, days: float) -> None:
        year.pass_days(days, secrets)
        year.check(secrets)
        backups.check(days)
        stamps.check(year.day())
        reports.check()
        incidents.check(days)
        top_ups.check(year.day())
        seconds = time.monotonic() - start
        print(f"day {year.day():3.0f}  {name:<18} ok  {seconds:4.0f} s", flush=True)

    try:
        secrets = year.set_up()
        incidents = Incidents(year.farm.weft, STREAM)
        backups = DailyBackups(year.farm.weft, STREAM)
        stamps = HourlyStamps(year.farm.weft, year.clock, STREAM)
        top_ups = TopUps(year.farm.weft, year.farm.url, year.latecomer)
        year.send(secrets)
        reports = MonthlyReports(year.farm.weft, STREAM, year.clock)
        for day in CHECK_DAYS:
            check("sites", max(day - year.day(), 0))
        for site in sites:
            site.service.stop()
        for site in sites:
            site.start()
        check("restart", 1)
        year.check_retained()
        backups.remove_disk()
        year.pass_days(1, secrets)
        backups.check_failure()
        print(bills.run(year), flush=True)
    finally:
        for site in sites:
            site.kill()
    print(f"the year of two sites passed: {len(year.sent)} readings")
