"""Rolling upgrade of sites: a released network gets this program, and then four validators.

    acme -> bolt  -> dairy            `former` was removed by acme, and `quitter` has left bolt.
                  -> eshop            Joins with the released program, after bolt's upgrade.
         -> cargo -> farm             Joins with this program, before cargo's upgrade.

Four sites pay a visitor throughout, with the commands of the released program.
"""

from __future__ import annotations

import json
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count, cycle
from threading import Event
from typing import Any

from local_site import LocalSite
from program import Ended, StepError, Weft, ask, poll

INVITERS = {
    "bolt": "acme",
    "cargo": "acme",
    "dairy": "bolt",
    "former": "acme",
    "quitter": "bolt",
    "eshop": "bolt",
    "farm": "cargo",
}
VALIDATORS = ("acme", "bolt", "cargo", "dairy")
MEMBERS = (*VALIDATORS, "eshop", "farm")
ENDED = ("former", "quitter")
FIRST_PORT = 28700
AMOUNT = 10_000
# A site dials again within 15 s.
REDIAL_S = 20


class Site(LocalSite):
    """A site, and the commands of its owner in both programs. It ends with `stack`."""

    def __init__(self, old: Weft, new: Weft, name: str, stack: ExitStack) -> None:
        folder = old.folder / name
        port = FIRST_PORT + 10 * ["acme", *INVITERS, "solo"].index(name)
        super().__init__(Weft(old.program, folder), f"--name={name}", "--host=127.0.0.1", port=port)
        self.name = name
        self.old = Weft(old.program, folder)
        self.new = Weft(new.program, folder)
        stack.enter_context(self)

    def upgrade(self) -> None:
        """Restarts the site with this program."""
        self.stop()
        self.weft.program = self.new.program
        self.resume()

    def commit(self) -> int:
        """Returns the index of the newest commit."""
        return int(self.get("/v1/status")["finality"]["committed"] or 0)

    def listed(self) -> set[str]:
        """Returns the names in `weft invite`."""
        return {it["name"] for it in self.weft.run("--json", "invite").ok().lines()}

    def pay(self, receiver: str) -> None:
        """Pays another site by its name."""
        self.weft.run("send", receiver, str(AMOUNT)).ok()


Sites = dict[str, Site]


def join(sites: Sites, name: str) -> None:
    """Lets a site use a ticket of its inviter, and waits for its starting balance."""
    site = sites[name]
    site.start("--join", sites[INVITERS[name]].weft.value("invite", name)["code"])
    poll(f"the balance of {name}", lambda: int(site.weft.value("balance")["balance"]))


def start_released(sites: Sites) -> None:
    """Starts six released sites, and ends one partnership from each side."""
    sites["acme"].start()
    for name in (*VALIDATORS[1:], *ENDED):
        join(sites, name)
    sites["acme"].old.run("invite", "former", "--end").ok()
    sites["quitter"].old.run("invite", "bolt", "--end").ok()


def pay_visitor(site: Site, visitor: str, invoice: int, *flags: str) -> Ended:
    """Makes or repeats a payment of the load."""
    return site.old.run("--json", "send", visitor, str(AMOUNT), f"--once={invoice}", *flags)


def load(sites: Sites, visitor: str, stop: Event) -> list[tuple[Site, int, bool]]:
    """Pays from four sites in turn until `stop` is set. Returns which payments were confirmed."""
    payments = []
    for name, invoice in zip(cycle(VALIDATORS), count()):
        ended = pay_visitor(sites[name], visitor, invoice, "--timeout=3")
        payments.append((sites[name], invoice, ended.code == 0))
        if stop.wait(0.3):
            break
    return payments


def check_load(sites: Sites, visitor: str, payments: list[tuple[Site, int, bool]]) -> None:
    """Repeats the unconfirmed payments, and requires that each one was made once."""
    paid = 0
    for site, invoice, is_confirmed in payments:
        if not is_confirmed:
            repeated = pay_visitor(site, visitor, invoice)
            # The released program gives up an id whose payment has met another change.
            if "seq_used" in repeated.err:
                continue
            repeated.ok()
        paid += 1
    for name in MEMBERS:
        require_balance(sites[name], visitor, paid * AMOUNT)
    confirmed = sum(is_confirmed for _, _, is_confirmed in payments)
    print(f"ok  {paid} payments of the load took effect once, {confirmed} at the first attempt")


def require_balance(site: Site, account: str, amount: int) -> None:
    """Waits until a site has this balance for an account."""
    path = f"/v1/accounts/{account}"
    poll(f"a balance of {amount} at {site.name}", lambda: int(site.get(path)["balance"]) == amount)


def pay_inviters(sites: Sites, names: tuple[str, ...]) -> None:
    """Each of these sites pays its inviter, and is paid by it."""
    for name in names:
        sites[name].pay(INVITERS[name])
        sites[INVITERS[name]].pay(name)


def upgrade_one_by_one(sites: Sites) -> None:
    """Upgrades all sites but eshop, while two further ones join."""
    sites["bolt"].upgrade()
    join(sites, "eshop")
    sites["farm"].weft.program = sites["farm"].new.program
    join(sites, "farm")
    pay_inviters(sites, MEMBERS[1:])
    print("ok  a released site joins an upgraded one, and a new site joins a released one")
    for name in ("former", "acme", "dairy", "quitter", "cargo"):
        sites[name].upgrade()
        pay_inviters(sites, MEMBERS[1:])
    print("ok  all partners pay each other after each upgrade")


def require_members(sites: Sites, names: set[str]) -> None:
    """Waits until these sites list each other. An inviter may list its other partners too."""

    def agrees(site: Site) -> bool:
        # Nobody has told bolt that quitter has left.
        own = {it for it, inviter in INVITERS.items() if inviter == site.name and it != "former"}
        return names - {site.name} <= site.listed() <= names | own

    poll(f"the members {sorted(names)}", lambda: all(agrees(sites[name]) for name in names))


def add_validators(sites: Sites) -> None:
    """Adds three validators by their names, with one command each and the approvals."""
    for present, name in enumerate(VALIDATORS[1:], 1):
        flags = ("--yes", "--no-wait")
        proposal = sites["acme"].new.value("committee", "add", name, *flags)["proposal"]
        for voter in VALIDATORS[1:present]:
            approve(sites[voter], proposal)
        require_validators(sites, present + 1)
    print("ok  four validators, without a further ticket")


def approve(site: Site, proposal: str) -> None:
    """Approves a proposal as soon as the site has it."""
    listed = ("--json", "network", "proposals")
    poll(f"the proposal at {site.name}", lambda: proposal.encode() in site.new.run(*listed).out)
    site.new.run("committee", "approve", proposal, "--yes", "--no-wait").ok()


def require_validators(sites: Sites, number: int) -> None:
    """Waits until each member has a committee of this size."""

    def sizes() -> set[int]:
        return {len(sites[name].get("/v1/network")["config"]["committee"]) for name in MEMBERS}

    poll(f"{number} validators", lambda: sizes() == {number})


def pay_without_founder(sites: Sites) -> None:
    """Stops the founder, and lets sites pay that have no link to each other."""
    sites["acme"].stop()
    sites["eshop"].pay("bolt")
    sites["eshop"].upgrade()
    sites["farm"].pay("dairy")
    poll("eshop at farm", lambda: "eshop" in sites["farm"].listed())
    sites["farm"].pay("eshop")
    sites["eshop"].pay("cargo")
    sites["acme"].resume()
    print("ok  the members pay each other by name while the founder is off")


def repeat_by_http(site: Site, visitor: str) -> Any:
    """Repeats the first invoice as a caller that has no record of it. `None` while it must wait."""
    payment = json.dumps({"id": "0", "to": visitor, "amount": AMOUNT}).encode()
    headers = {"Authorization": f"Bearer {site.login()}", "Content-Type": "application/json"}
    answer = ask(site.url, "POST", "/site/v1/payments", headers, payment).value()["body"]
    code = answer.get("code")
    return None if code in ("stalled", "behind") else code or answer


def check_released_ids(old: Weft, new: Weft) -> None:
    """An id of the released program pays once for other logins, also after its machine is lost."""
    with ExitStack() as stack:
        site = Site(old, new, "solo", stack)
        site.start()
        visitor = site.old.value("address", "--key=../visitor.key")["address"]
        pay_visitor(site, visitor, 0).ok()
        site.old.run("backup", "site", "released.backup").ok()
        site.upgrade()
        answer = poll("a repeat after the upgrade", lambda: repeat_by_http(site, visitor))
        if not isinstance(answer, dict) or not answer["repeat"]:
            raise StepError(f"the upgraded site does not know the released id: {answer}")
        site.stop()
        shutil.rmtree(site.new.folder / "home")
        site.new.run("restore", "released.backup").ok()
        site.resume()
        answer = poll("a repeat after the restore", lambda: repeat_by_http(site, visitor))
        if not isinstance(answer, dict) or not answer["repeat"]:
            raise StepError(f"the restored site does not know the released id: {answer}")
        require_balance(site, visitor, AMOUNT)
    print("ok  a released id pays once after an upgrade, and after a restore on a new machine")


def check(old: Weft, new: Weft) -> None:
    """Runs all steps."""
    old.run("key", "new", "visitor.key").ok()
    check_released_ids(old, new)
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        sites = {name: Site(old, new, name, stack) for name in ("acme", *INVITERS)}
        start_released(sites)
        visitor = sites["acme"].old.value("address", "--key=../visitor.key")["address"]
        stop = Event()
        payments = pool.submit(load, sites, visitor, stop)
        last_commit = max(site.commit() for site in sites.values() if site.ready)
        try:
            upgrade_one_by_one(sites)
            require_members(sites, set(MEMBERS))
            add_validators(sites)
            pay_without_founder(sites)
        finally:
            stop.set()
        check_load(sites, visitor, payments.result())
        time.sleep(REDIAL_S)
        require_members(sites, set(MEMBERS))
        for name in ENDED:
            if sites[name].commit() > last_commit:
                raise StepError(f"the ended partnership of {name} has come back")
        print("ok  all members list each other, and no ended partnership has come back")
