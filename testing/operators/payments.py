"""A site pays each id exactly once: under load and kills, and after a restore that lacks ids.

payments.sh starts this program, with `weft` and an empty folder as its arguments.
"""

from __future__ import annotations

import json
import shutil
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

from local_site import LocalSite
from program import Ended, StepError, Weft, poll

IDS = 1_000
LOGINS = 3
# Each login pays each such id, at about the same moment.
SHARED_EVERY = 10
KILLS = 10
AMOUNT = 1_000
# A site counts at most 32 streams of a device.
HUBS = 4
TOPICS = 120
STORED_READINGS = 6_000
LOAD_S = 1_800
PAUSE_S = 0.2


class Site(LocalSite):
    """A running site, with the commands of its owner."""

    def __init__(self, program: Path, folder: Path, port: int, *flags: str) -> None:
        super().__init__(Weft(program, folder, patience=200), port=port)
        self.start(f"--name={folder.name}", "--host=127.0.0.1", *flags)

    def log_in(self, name: str) -> Weft:
        """Returns a user with a home and a login of its own."""
        user = Weft(self.weft.program, self.weft.folder.with_name(name), patience=200)
        user.folder.mkdir()
        user.run("login", self.weft.value("login", "--new", name, "--role=owner")["code"]).ok()
        return user

    def send(self, path: str, token: str, text: str) -> bool:
        """Returns whether the site has taken the message of a sensor."""
        with suppress(StepError):
            return self.request(token, "POST", path, text).status < 300
        return False

    def references(self, account: str) -> Counter[str]:
        """Returns how often the ledger has paid each invoice to an account."""
        entries = self.weft.run("--json", "statement", account).ok().lines()
        return Counter(it["reference"] for it in entries if it.get("reference"))


def pay(user: Weft, receiver: str, invoice: str, *flags: str) -> Ended:
    """Makes or repeats a payment, whose reference is its id."""
    names = (f"--once={invoice}", f"--reference={invoice}")
    return user.run("--json", "send", receiver, str(AMOUNT), *names, *flags)


def error_of(ended: Ended) -> Any:
    """Returns the error of a failed command."""
    return json.loads(ended.err.splitlines()[-1])["error"] if ended.code else {}


def pay_error(user: Weft, receiver: str, invoice: str) -> str | None:
    """Returns the code with which a payment fails."""
    return error_of(pay(user, receiver, invoice)).get("code") or None


def require(subject: str, found: object, expected: object) -> None:
    """Fails unless the two values are equal."""
    if found != expected:
        raise StepError(f"{subject}: found {found}, expected {expected}")


class Load:
    """Payments of several logins, which repeat a payment that a kill has interrupted."""

    def __init__(self, receiver: str) -> None:
        self.receiver = receiver
        self.bodies: dict[str, str] = {}
        self.interrupted: list[str] = []
        self.end = time.monotonic() + LOAD_S

    def run(self, user: Weft, number: int) -> None:
        """Pays the ids of one login."""
        for index in range(IDS):
            if index % LOGINS == number or index % SHARED_EVERY == 0:
                invoice = f"invoice-{index}"
                body = self.pay(user, invoice)
                require(f"the body of {invoice}", self.bodies.setdefault(invoice, body), body)

    def pay(self, user: Weft, invoice: str) -> str:
        """Returns the body that has paid an invoice."""
        while (ended := pay(user, self.receiver, invoice)).code != 0:
            error = error_of(ended)
            is_of_kill = ended.code == 3 or error.get("code") == "late"
            if not is_of_kill or time.monotonic() > self.end:
                self.end = 0
                raise StepError(f"{invoice} fails with exit code {ended.code}: {error}")
            self.interrupted.append(invoice)
            time.sleep(PAUSE_S)
        return str(ended.lines()[0]["body"])

    def await_count(self, count: int) -> None:
        """Waits until so many ids are paid, or the load has failed."""
        while len(self.bodies) < count and time.monotonic() < self.end:
            time.sleep(PAUSE_S)


def report_topics(site: Site, tokens: list[str], load: Load) -> None:
    """The site starts a count for each new topic, with the owner's key."""
    for topic in range(TOPICS):
        load.await_count(topic * IDS // TOPICS)
        path = f"/up/hub{topic % HUBS}/room{topic}"
        while not site.send(path, tokens[topic % HUBS], "21.5") and time.monotonic() < load.end:
            time.sleep(PAUSE_S)


def counted_topics(site: Site) -> list[str]:
    """Returns the stream of each count, without the journals of the site."""
    streams = [it["stream"] for it in site.weft.run("--json", "count", "list").lines()]
    return [it for it in streams if not it.startswith("$journal/")]


def check_load(site: Site, receiver: str) -> None:
    """Pays beside new topics, a new sale and kills."""
    users = [site.log_in(f"pc{number}") for number in range(LOGINS)]
    tokens = [site.weft.value("device", "new", f"hub{number}")["token"] for number in range(HUBS)]
    now = int(time.time())
    lines = [f"air temp={age % 7} {now - 900 * age}" for age in range(STORED_READINGS, 0, -1)]
    dock = site.weft.value("device", "new", "dock")["token"]
    require("the import", site.send("/write?precision=s", dock, "\n".join(lines)), True)

    load = Load(receiver)
    start = time.monotonic()
    with ThreadPoolExecutor(LOGINS + 1) as pool:
        tasks = [pool.submit(load.run, user, number) for number, user in enumerate(users)]
        tasks.append(pool.submit(report_topics, site, tokens, load))
        load.await_count(IDS // 20)
        site.weft.run("market", "sell", "dock/#", "--price=2", "--site").ok()
        for kill in range(1, KILLS + 1):
            load.await_count(kill * IDS // (KILLS + 1))
            site.kill()
            site.resume()
            seconds = time.monotonic() - start
            print(f"    kill {kill} after {len(load.bodies)} ids and {seconds:.0f} s", flush=True)
        site.weft.run("backup", "site", "under-load.backup", "--unencrypted").ok()
        for task in tasks:
            task.result()
    seconds = time.monotonic() - start

    paid = site.references(receiver)
    require("invoices without exactly one payment", [it for it in load.bodies if paid[it] != 1], [])
    require("the balance", int(site.weft.value("balance", receiver)["balance"]), IDS * AMOUNT)
    require("offers", len(site.weft.run("--json", "market", "list").ok().lines()), 1)
    poll("the counts", lambda: len(counted_topics(site)) == TOPICS + 1)
    print(
        f"ok  {len(load.bodies)} ids from {LOGINS} logins are paid once in {seconds:.0f} s, beside "
        f"{TOPICS} new topics, a sale and {KILLS} kills, which failed {len(load.interrupted)} "
        "calls; none failed with seq_used",
        flush=True,
    )


def check_restore(site: Site, receiver: str) -> None:
    """The backup lacks three ids. One user still has a record, and the other machine is lost."""
    ticket = site.weft.value("invite", "bolt")["code"]
    partner = Site(site.weft.program, site.weft.folder.with_name("bolt"), 20_100, "--join", ticket)
    laptop = site.log_in("laptop")
    site.weft.run("backup", "site", "site.backup", "--unencrypted").ok()
    pay(laptop, receiver, "remembered").ok()
    pay(site.weft, receiver, "confirmed").ok()
    pay(site.weft, receiver, "lost").ok()
    poll("the partner's ledger", lambda: partner.references(receiver)["lost"])
    site.kill()
    shutil.rmtree(site.weft.folder / "home")
    site.weft.run("restore", "site.backup").ok()
    site.resume()

    # The validator first waits for its partner, and then begins a new epoch.
    poll("a new commit", lambda: pay_error(site.weft, receiver, "lost") != "stalled")
    require("a known id", pay(site.weft, receiver, "invoice-7").ok().lines()[0]["repeat"], True)
    for invoice in ("lost", "remembered", "confirmed"):
        require(f"the code for {invoice}", pay_error(site.weft, receiver, invoice), "unconfirmed")
    corrected = site.weft.run("--json", "send", receiver, str(AMOUNT - 1), "--once=lost")
    require("the code of another amount", error_of(corrected).get("code"), "unconfirmed")
    pay(site.weft, receiver, "new").ok()
    key_file = f"--key={site.weft.folder}/home/.local/share/weft/site/owner.key"
    asked = error_of(pay(site.weft, receiver, "lost", key_file))
    require("the code with the key file", asked.get("code"), "unconfirmed")
    laptop.run("login", site.weft.value("login", "--new", "laptop", "--role=owner")["code"]).ok()
    for user in (laptop, site.weft):
        require("a repeat", pay(user, receiver, "remembered").ok().lines()[0]["repeat"], True)
    for key in ([key_file], [key_file], []):
        pay(site.weft, receiver, "confirmed", "--confirm-unpaid", *key).ok()
    site.weft.run("send", receiver, str(AMOUNT + 1), "--once=another amount").ok()
    reused = site.weft.run("--json", "send", receiver, str(AMOUNT + 1), "--once=new")
    require("the code of a reused id", error_of(reused).get("code"), "id_used")
    paid = site.references(receiver)
    counts = [paid[it] for it in ("lost", "remembered", "new", "confirmed")]
    require("the payments", counts, [1, 1, 1, 2])
    print("ok  a restored site asks before it repeats a payment that its backup lacks", flush=True)


def main(program: Path, top: Path) -> None:
    """Pays a visitor from one site."""
    site = Site(program, top / "acme", 20_000)
    site.weft.run("key", "new", "visitor.key").ok()
    receiver = site.weft.value("address", "--key=visitor.key")["address"]
    check_load(site, receiver)
    check_restore(site, receiver)


try:
    main(Path(sys.argv[1]), Path(sys.argv[2]))
except StepError as error:
    sys.exit(f"BROKEN  {error}")
