"""Steps that repeat a payment: without an id after a lost result, or with a corrected amount."""

from __future__ import annotations

import json
import shlex
from typing import TYPE_CHECKING

from check_lists import check_balances
from check_network import settle
from clock import HOUR
from model import VISITOR, Invoice
from rules import Rule, Violation
from steps_money import book, send_command
from story import Story, step

if TYPE_CHECKING:
    from program import Ended

# No invoice with an id has this amount.
AMOUNT = 15_000


def _new_payment(story: Story, payer: str) -> Invoice:
    return Invoice(f"order-{story.number()}", payer, VISITOR, AMOUNT, has_id=False)


def _answer(ended: Ended) -> str:
    """Returns `paid`, `continued`, or the result or the code of an error."""
    last = json.loads(ended.err.splitlines()[-1])
    if ended.code == 0:
        return "continued" if last.get("repeat") else "paid"
    return str(last["error"].get("result") or last["error"].get("code"))


def _require(story: Story, ended: Ended, *answers: str) -> None:
    if _answer(ended) not in answers:
        text = f"{ended.command} gives {_answer(ended)}, not {answers[0]}: {ended.err}"
        story.report(Violation(Rule.REPEAT, text))


@step("payments", 3)
def repeat_unanswered(story: Story) -> None:
    """A payment without an id loses its result. Its payer repeats it, and later pays the same."""
    world = story.world
    payer = story.pick_site(world.live() if not world.open_payments else [])
    user = story.pick("by", story.users(payer))
    is_applied = story.pick("loss", ["output", "timeout"]) == "output"
    may_wait = is_applied and len(world.companies) == 1
    is_late = story.pick("after", ["seconds", "hours"] if may_wait else ["seconds"]) == "hours"
    again = story.optional("again", "--again")
    command = send_command(story, _new_payment(story, payer.name))
    if is_applied:
        _require(story, user.run("sh", "-c", f"{shlex.join(command)} >/dev/full"), "applied")
    else:
        # The site signs the payment, and is never asked to send it.
        _require(story, user.run(*command, "--timeout", "0"), "open")
    if is_late:
        story.lab.skip(2 * HOUR)
        settle(story)
    if again:
        _require(story, user.run(*command, *again), "paid")
    repeat = user.run("sh", "-c", f"cd / && {shlex.join(command)}")
    _require(story, repeat, "repeated" if is_late else "continued")
    _require(story, user.run(*command), "paid")
    world.ledger.transfer(payer.name, VISITOR, (3 if again else 2) * AMOUNT)
    check_balances(story, payer)


@step("payments", 2)
def repeat_open(story: Story) -> None:
    """The owner tries twice to pay without an id while the ledger halts, and once more later."""
    world = story.world
    halted = [it for it in world.running() if it not in world.live() and not it.is_recovering]
    payer = story.pick_site(halted)
    payment = _new_payment(story, payer.name)
    host = story.host(payer)
    ended = host.run(*send_command(story, payment))
    if ended.code != 0:
        ended = host.run(*send_command(story, payment))
    book(story, payment, host, ended)


@step("payments", 2)
def correct_amount(story: Story) -> None:
    """A paid id comes again with a discount. It pays nothing, also if a restore has lost the id."""
    world = story.world
    payer = story.pick_site(world.live() if not world.open_payments else [])
    paid = [it for it in world.invoices if it.payer == payer.name and it in world.ledger.paid]
    invoice = story.pick("id", paid)
    user = story.pick("by", story.users(payer))
    corrected = Invoice(invoice.name, invoice.payer, invoice.receiver, invoice.amount * 98 // 100)
    codes = ["id_used"] if invoice.name in payer.folder.ids else ["unconfirmed", "id_used"]
    _require(story, user.run(*send_command(story, corrected)), *codes)
    check_balances(story, payer)
