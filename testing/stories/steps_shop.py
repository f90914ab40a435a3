"""Steps of a shop: a payment provider reports top-ups, and the owner decides and replays them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from check_lists import check_balances
from check_network import settle
from lab import HTTP_PORT, LOOPBACK, finish
from model import HOUR_MS, VISITOR, Company, Invoice
from rules import Rule, Violation
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from program import Answer

ROUTE = "/site/v1/credits"
LIMIT = 100_000
# Time for which new top-ups of the hook wait after a restore on a new machine.
REPEAT_MS = 72 * HOUR_MS
# Two of the first three fit the limit. One id is also that of an invoice of `weft send --once`.
AMOUNTS = {"invoice-1": 31_000, "pay-2": 42_000, "pay-3": 53_000, "pay-4": 124_000}
STATUSES = {"credited": 200, "waiting": 202, "declined": 202}
KILL_DELAYS_S = ("0.01", "0.03", "0.1")


def _shops(story: Story) -> list[Company]:
    return [] if story.world.open_payments else story.world.live()


def _pick_payment(story: Story) -> tuple[Company, Invoice]:
    company = story.pick_site(it for it in _shops(story) if it.folder.hook)
    name = story.pick("id", AMOUNTS)
    return company, Invoice(name, company.name, VISITOR, AMOUNTS[name])


def _body(story: Story, payment: Invoice, extra: int = 0) -> str:
    fields = {"id": payment.name, "to": story.accounts[VISITOR], "amount": payment.amount + extra}
    return json.dumps(fields)


def _curl(story: Story, company: Company, payment: Invoice) -> list[str]:
    url = f"http://{LOOPBACK}:{HTTP_PORT}{ROUTE}"
    token = company.folder.hook
    return ["curl", "-sS", "--oauth2-bearer", token, "--json", _body(story, payment), url]


def _ask(story: Story, company: Company, token: str, body: str) -> Answer:
    return story.host(company).ask(LOOPBACK, token, "POST", ROUTE, body)


def _book(story: Story, company: Company, payment: Invoice, *, is_limited: bool) -> str:
    """Tells the model of a reported payment, and returns the state that it must then have."""
    world = story.world
    folder = company.folder
    if payment not in world.top_ups:
        world.top_ups.append(payment)
    if payment in world.ledger.credited:
        folder.held.pop(payment.name, None)
        return "credited"
    if payment in world.ledger.declined:
        folder.held[payment.name] = "declined"
    if is_limited and payment.name not in folder.held:
        now = story.lab.now_ms()
        recent = {name: at for name, at in folder.counted.items() if now - at < 24 * HOUR_MS}
        may_be_declined = now - folder.declines_lost_at < REPEAT_MS
        if may_be_declined or sum(AMOUNTS[name] for name in {*recent, payment.name}) > LIMIT:
            folder.held[payment.name] = "waiting"
            folder.counted.pop(payment.name, None)
        else:
            folder.counted = recent | {payment.name: now}
    if payment.name in folder.held:
        return folder.held[payment.name]
    world.ledger.credit(payment)
    return "credited"


def _compare(story: Story, answer: Any, state: str) -> None:
    if answer.get("state") != state:
        story.report(Violation(Rule.TOP_UPS, f"a top-up must be {state}, and is {answer}"))


def _report(story: Story, company: Company, payment: Invoice) -> None:
    answer = _ask(story, company, company.folder.hook, _body(story, payment))
    state = _book(story, company, payment, is_limited=True)
    _compare(story, json.loads(answer.body), state)
    if answer.status != STATUSES[state]:
        story.report(Violation(Rule.TOP_UPS, f"a {state} top-up has the status {answer.status}"))


def check_credits(story: Story, company: Company) -> None:
    """The site lists the held top-ups, warns of waiting ones, and refuses each ended token."""
    if not company.hooks:
        return

    def probe() -> Iterator[Violation]:
        listed = {it["id"]: it["state"] for it in story.get(company, ROUTE)["held"]}
        if listed != company.folder.held:
            yield Violation(Rule.LISTS, f"{company.name} holds {listed}, not {company.folder.held}")
        warnings = story.get(company, "/site/v1/status")["warnings"]
        if any("top-up" in it for it in warnings) != ("waiting" in listed.values()):
            yield Violation(Rule.TOP_UPS, f"{company.name} holds {listed}, and warns of {warnings}")
        for token in company.hooks:
            if token != company.folder.hook and _ask(story, company, token, "{}").status != 401:
                yield Violation(Rule.ENDED, f"an ended hook of {company.name} is admitted")

    story.check(probe)


@step("shop", 3)
def set_hook(story: Story) -> None:
    """The owner creates or renews the token of the hook, which opens nothing else."""
    company = story.pick_site(story.world.running())
    host = story.host(company)
    ended = host.weft("market", "hook", "--limit", str(LIMIT), "--renew", "--json").ok()
    token = company.folder.hook = host.keep(ended, "token")
    company.hooks.append(token)
    for route in (f"GET {ROUTE}", f"POST {ROUTE}/decisions", "POST /site/v1/payments"):
        method, path = route.split()
        if host.ask(LOOPBACK, token, method, path).status != 401:
            story.report(Violation(Rule.CLOSED, f"the token of the hook opens {route}"))


@step("shop", 0.5)
def end_hook(story: Story) -> None:
    """The owner ends the token."""
    company = story.pick_site(it for it in story.world.running() if it.folder.hook)
    story.host(company).weft("market", "hook", "--end").ok()
    company.folder.hook = ""


@step("shop", 5)
def top_up(story: Story) -> None:
    """The provider reports a payment, for the first time or again, and then with a wrong amount."""
    company, payment = _pick_payment(story)
    _report(story, company, payment)
    answer = _ask(story, company, company.folder.hook, _body(story, payment, extra=1))
    if json.loads(answer.body).get("code") != "id_used":
        story.report(Violation(Rule.TOP_UPS, f"{payment.name} takes another amount: {answer}"))


@step("shop", 2)
def top_up_at_once(story: Story) -> None:
    """The provider reports one payment three times at the same moment."""
    company, payment = _pick_payment(story)
    requests = [story.host(company).spawn(*_curl(story, company, payment)) for _ in range(3)]
    state = _book(story, company, payment, is_limited=True)
    for request in requests:
        _compare(story, json.loads(finish(request).out), state)


@step("shop", 2)
def kill_during_top_up(story: Story) -> None:
    """The site dies during a report, which the provider then repeats."""
    company, payment = _pick_payment(story)
    delay = story.pick("after", KILL_DELAYS_S)
    host = story.host(company)
    request = host.spawn(*_curl(story, company, payment))
    story.lab.shell("sleep", delay)
    host.down("KILL")
    finish(request)
    host.up()
    settle(story)
    _report(story, company, payment)


@step("shop", 3)
def decide_top_up(story: Story) -> None:
    """The owner or a login approves or declines a held top-up."""
    company = story.pick_site(it for it in _shops(story) if it.folder.held)
    name = story.pick("id", company.folder.held)
    action = story.pick("action", ["approve", "decline"])
    payment = Invoice(name, company.name, VISITOR, AMOUNTS[name])
    story.pick("by", story.users(company)).weft("market", "credits", action, name).ok()
    if action == "approve":
        story.world.ledger.credit(payment)
        del company.folder.held[name]
    else:
        story.world.ledger.declined.add(payment)
        company.folder.held[name] = "declined"


@step("shop", 3)
def replay_top_ups(story: Story) -> None:
    """The owner replays all that the provider has ever reported, as after a restore."""
    world = story.world
    payers = {it.payer for it in world.top_ups}
    company = story.pick_site(it for it in _shops(story) if it.name in payers)
    payments = [it for it in world.top_ups if it.payer == company.name]
    rows = [f"{it.name},{story.accounts[VISITOR]},{it.amount}" for it in payments]
    host = story.host(company)
    host.run("sh", "-c", 'printf "%s\\n" "$@" > payments.csv', "sh", "id,to,amount", *rows).ok()
    ended = host.weft("market", "credits", "replay", "payments.csv", "--yes", "--json")
    states = [_book(story, company, it, is_limited=False) for it in payments]
    found = [it["state"] for it in ended.lines()]
    if found != states or (ended.code != 0) != ("waiting" in states):
        text = f"the replay gives {found} with {ended.code}, not {states}: {ended.err}"
        story.report(Violation(Rule.TOP_UPS, text))
    check_balances(story, company)
