"""Steps that move money: payments with ids, sales and purchases."""

from __future__ import annotations

import json
from collections import Counter
from typing import TYPE_CHECKING

from check_lists import check_balances, check_offers
from check_network import settle
from check_readings import EVER, ROWS_MAX, Expectation, csv_rows, prove
from lab import Machine, finish
from model import VISITOR, Company, Invoice, Right
from rules import Rule, Violation
from steps_access import confirmed
from steps_devices import private_devices
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from program import Ended

# Powers of two, so that a wrong balance tells which payment is missing or doubled.
AMOUNTS = {f"invoice-{number}": 10_000 << number for number in range(1, 7)}
PRICE = 2
BUDGET = 10_000
# The seller sends this to a visitor who wants to buy.
CREDIT = 50_000
# The exit codes for invalid input and for an unknown object.
UNKNOWN_NAME_CODES = (2, 5)


def _pick_new_invoice(story: Story, payer: Company, label: str) -> Invoice:
    used = [it.name for it in story.world.invoices if it.payer == payer.name]
    name = story.pick(label, [it for it in AMOUNTS if it not in used])
    members = [it.name for it in story.world.members() if it is not payer]
    return Invoice(name, payer.name, story.pick("to", [VISITOR, *members]), AMOUNTS[name])


def send_command(story: Story, invoice: Invoice, receiver: str = "") -> list[str]:
    """Returns the command that pays an invoice, to the address unless `receiver` is a name."""
    receiver = receiver or story.accounts[invoice.receiver]
    name = ("--once" if invoice.has_id else "--reference", invoice.name)
    command = ["weft", "send", receiver, str(invoice.amount), *name, "--json"]
    is_live = story.world.companies[invoice.payer] in story.world.live()
    return command if is_live else [*command, "--timeout", "1"]


def book(story: Story, invoice: Invoice, user: Machine, ended: Ended) -> None:
    """Tells the model the result that a payer was given."""
    world = story.world
    payer = world.companies[invoice.payer]
    if invoice.has_id and invoice not in world.invoices:
        world.invoices.append(invoice)
    if ended.code == 0:
        payer.folder.ids.add(invoice.name)
        world.ledger.pay(invoice)
    elif payer not in world.live():
        payer.folder.ids.add(invoice.name)
        world.open_payments[invoice] = user.name
    else:
        error = json.loads(ended.err.splitlines()[-1])["error"]
        if error.get("code") == "repeated" and "it took effect" in error["cause"]:
            # Over an hour has passed since the last try without an id.
            world.ledger.pay(invoice)
            return
        if error.get("code") == "former_member" and all(
            it.name != invoice.receiver for it in world.members()
        ):
            return
        # A restored site asks before it pays an id that it lacks, if the ledger has that payment.
        is_lost = invoice in world.ledger.paid and invoice.name not in payer.folder.ids
        if not is_lost or error.get("code") != "unconfirmed":
            text = f"{invoice.name} fails at {user.name}: {error['cause']}"
            story.report(Violation(Rule.PAYS, text))


def repeat_open_payments(story: Story) -> None:
    """Each payer with an open result asks again as soon as the ledger goes on."""
    world = story.world
    for invoice, name in list(world.open_payments.items()):
        if world.companies[invoice.payer] in world.live():
            del world.open_payments[invoice]
            user = story.lab.machines[name]
            book(story, invoice, user, user.run(*send_command(story, invoice)))


@step("payments", 3)
def pay(story: Story) -> None:
    """The owner or a login pays a new invoice, to a member by its name or to the visitor."""
    world = story.world
    payer = story.pick_site(world.running())
    invoice = _pick_new_invoice(story, payer, "id")
    is_live = payer in world.live()
    user = story.pick("by", story.users(payer) if is_live else [story.host(payer)])
    name = ""
    if is_live and invoice.receiver != VISITOR:
        name = story.name_at(payer, invoice.receiver)
        payer.folder.reserve(invoice.receiver, name)
    ended = user.run(*send_command(story, invoice, name))
    if name and ended.code in UNKNOWN_NAME_CODES and name in ended.err:
        # The repeat would use the address.
        ended.ok()
    book(story, invoice, user, ended)


@step("payments", 3)
def pay_again(story: Story) -> None:
    """The owner or a login is unsure about an invoice, and repeats it with its id."""
    world = story.world
    payer = story.pick_site(world.live() if not world.open_payments else [])
    invoice = story.pick("id", [it for it in world.invoices if it.payer == payer.name])
    user = story.pick("by", story.users(payer))
    book(story, invoice, user, user.run(*send_command(story, invoice)))
    check_balances(story, payer)


@step("payments", 3)
def pay_at_once(story: Story) -> None:
    """Two logins pay at the same moment, two invoices or the same one."""
    payer = story.pick_site(story.world.live() if not story.world.open_payments else [])
    first = story.pick("by", story.users(payer))
    users = [first, story.pick("and", [it for it in story.users(payer) if it is not first])]
    invoices = [_pick_new_invoice(story, payer, label) for label in ("id", "other")]
    transcript = story.lab.transcript
    with transcript.aside() as lines:
        processes = [user.spawn(*send_command(story, it)) for user, it in zip(users, invoices)]
    transcript.lines.append(f"({' & '.join(lines)}; wait)")
    results = [finish(process) for process in processes]
    for invoice, user, ended in zip(invoices, users, results):
        book(story, invoice, user, ended)
    check_balances(story, payer)


@step("sales", 4)
def sell(story: Story) -> None:
    """The owner offers all streams of a device."""
    company = story.pick_site(confirmed(story))
    sales = company.folder.sales
    device = story.pick("device", [it for it in private_devices(company) if it.name not in sales])
    pattern = f"{device.name}/#"
    terms = ("--price", str(PRICE), "--site", "--relist", pattern)
    story.pick("by", story.users(company)).weft("market", "sell", pattern, *terms).ok()
    sales[device.name] = Right(device.name, device.generation)
    company.has_sold = True


@step("sales", 1.5)
def change_sale(story: Story) -> None:
    """The owner hides the fields of a sale and gives it a licence, and later repeats the sale."""
    company = story.pick_site(confirmed(story))
    sold = [it.name for it in private_devices(company) if it.name in company.folder.sales]
    pattern = story.pick("device", sold) + "/#"
    user = story.pick("by", story.users(company))
    reset = story.optional("reset", "--reset")
    named = (*story.optional("price", f"--price={PRICE}"), *story.optional("title", "--title=Air"))
    licence = f"licence{story.number()}"
    user.weft("market", "sell", pattern, "--site", "--no-describe", f"--licence={licence}").ok()
    user.weft("market", "sell", pattern, "--site", *named, *reset).ok()

    def probe() -> Iterator[Violation]:
        sales = story.get(company, "/site/v1/sales")
        [streams] = [it["streams"] for it in sales if it["terms"]["stream"] == pattern]
        for offer in [it["offer"] for it in streams if it["offer"]]:
            listed = story.get(company, f"/v1/market/offers/{offer}")
            profile = listed.get("profile", {})
            is_kept = profile.get("licence") == licence and "fields" not in profile
            is_right = "licence" not in profile if reset else is_kept
            if not is_right or listed["sample_readings"] or int(listed["price"]) != PRICE:
                yield Violation(Rule.TERMS, f"{company.name} offers {listed}")

    story.check(probe)


@step("sales", 0.7)
def end_sale(story: Story) -> None:
    """The owner takes a device off the market."""
    company = story.pick_site(story.world.live())
    device = story.pick("device", company.folder.sales)
    story.pick("by", story.users(company)).weft("market", "end", f"{device}/#").ok()
    del company.folder.sales[device]
    prove(story, company)
    check_offers(story, company)


@step("sales", 4)
def buy(story: Story) -> None:
    """A member or the visitor buys a whole stream, and pays for the readings that it lacked."""
    world = story.world
    seller = story.pick_site(confirmed(story))
    folder = seller.folder
    streams = sorted({reading.stream for reading in folder.sold()})
    stream = story.pick("stream", [it for it in streams if len(folder.of_stream(it)) <= ROWS_MAX])
    buyers = [it.name for it in world.live() if it is not seller]
    if not seller.is_on_island:
        buyers.append(VISITOR)
    buyer = story.lab.machines[story.pick("by", buyers)]
    # The records belong to the account, so the current folder makes no difference.
    weft = ("env", "-C", story.pick("folder", [".", "home"]), "weft")
    prove(story, seller)
    check_offers(story, seller)
    host = story.host(seller)
    search = ("--stream", stream, "--seller", story.accounts[seller.name], "--json")
    listed = host.weft("market", "list", *search).ok()
    sold = [reading for reading in folder.sold() if reading.stream == stream]
    if not listed.out and not any(reading.is_certain for reading in sold):
        return
    command = ["market", "buy", host.keep(listed, "id"), "--since", EVER, "--max", str(BUDGET)]
    if world.ledger.balances[buyer.name] < BUDGET:
        host.weft("send", story.accounts[buyer.name], str(CREDIT)).ok()
        world.ledger.transfer(seller.name, buyer.name, CREDIT)
    settle(story)
    if buyer.name == VISITOR:
        command += ["--node", story.get(seller, "/site/v1/status")["shop"]]

    bought = world.bought.setdefault(buyer.name, Counter())
    is_damaged = stream in folder.damaged
    offered = [it.optional() if is_damaged or it.value in folder.unsealed else it for it in sold]
    kept = [world.sent[value].optional() for value in bought]
    expected = Expectation(f"{stream} as {buyer.name} buys it", kept + offered)
    file = buyer.folder / f"bought{story.number()}.csv"
    command += ["--csv", str(file)]

    def probe() -> Iterator[Violation]:
        file.unlink(missing_ok=True)
        ended = buyer.run(*weft, *command)
        rows = csv_rows(file.read_text()) if file.exists() else []
        new = Counter(row.value for row in rows) - bought
        world.ledger.transfer(buyer.name, seller.name, PRICE * sum(new.values()))
        bought.update(new)
        if any(reading.is_certain for reading in offered):
            ended.ok()
        yield from expected.compare_rows(rows)

    story.check(probe)
    story.lab.transcript.add("at", buyer.name, *weft, *command)
