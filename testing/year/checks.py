"""The rules that hold after each stage.

A check returns its complaint, or None. Readings and payments are in flight when a stage ends, so a
check is repeated until it has no complaint, and fails with the last one.
"""

from __future__ import annotations

import time
from collections import Counter
from functools import partial
from typing import TYPE_CHECKING

from door import check_door
from first_day import SLEEPER_FUNDS
from plant import (
    BANK,
    COLLEAGUE,
    CUSTOMER,
    LOT,
    METER_DEPOSIT,
    OWNER,
    PRIVATE,
    PUBLIC,
    READING_PRICE,
    RETAINED,
    RETENTION_DAYS,
    SHOP,
    SOLD,
    Plant,
)
from program import StepError
from stopped_report import check_stopped_report
from web_buyer import KEY as WEB_KEY

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

# A saved agreement has no handovers, so its verifier needs the newest committee.
NEWEST_COMMITTEE = "net/committee.toml"


def check_all(plant: Plant, random: Random) -> None:
    """Fails unless all rules hold. Commands use a random node."""
    for node in plant.net.indices:
        require(plant, partial(check_public_readings, plant, node))
        require(plant, partial(check_series, plant, node))
        require(plant, partial(check_money, plant, node))
    require(plant, partial(check_commits, plant))
    node = random.choice(plant.net.indices)
    for check in (check_private_readings, check_retention, check_agreement, check_statements):
        require(plant, partial(check, plant, node))
    for other in (check_reader, check_buyer, check_web_buyer, check_subscriber, check_trace):
        require(plant, partial(other, plant))
    require(plant, partial(check_bills, plant))
    require(plant, partial(check_door, plant))
    check_stopped_report(plant)
    check_accounts(plant, random)


def require(plant: Plant, check: Callable[[], str | None]) -> None:
    """Waits until a check has no complaint."""
    end = time.monotonic() + plant.weft.patience
    while complaint := check():
        if time.monotonic() > end:
            raise StepError(complaint)
        time.sleep(0.2)


def compare(subject: str, found: list[str], wanted: list[str]) -> str | None:
    """Complains unless the texts are the wanted ones, each once and in order."""
    if found == wanted:
        return None
    missing = list(Counter(wanted) - Counter(found))
    extra = list(Counter(found) - Counter(wanted))
    return f"{subject}: missing {missing}, doubled or unknown {extra}, last {found[-3:]}"


def check_public_readings(plant: Plant, node: int) -> str | None:
    """Each reading became final once. A node has it, or says that its data begins later."""
    page = plant.net.get(node, f"/v1/readings?stream={PUBLIC}&final=1&issuer=all&limit=1000")
    if "readings" not in page:
        return f"node {node} answers {page}"
    final = plant.record.final
    for reading in page["readings"]:
        body, _ = final.setdefault(reading["text"], (reading["body"], reading["committed"]))
        if body != reading["body"]:
            raise StepError(f"{reading['text']} is final twice: in {body} and {reading['body']}")
    found = [reading["text"] for reading in page["readings"]]
    begin = page["pruned_before"] or 0
    pruned = {text for text, (_, committed) in final.items() if committed < begin} - set(found)
    wanted = [text for text in plant.record.sent[PUBLIC] if text not in pruned]
    return compare(f"{PUBLIC} at node {node}", found, wanted)


def check_series(plant: Plant, node: int) -> str | None:
    """The series index has the readings of the time index, through pruning, restores and syncs."""
    query = f"/v1/readings?stream={PUBLIC}&final=1&issuer=all&limit=1000"
    pages = [plant.net.get(node, query + selection) for selection in ("", "&per=series")]
    if any("readings" not in page for page in pages):
        return f"node {node} answers {pages}"
    wanted, found = ([reading["text"] for reading in page["readings"]] for page in pages)
    return compare(f"the series of {PUBLIC} at node {node}", found, wanted)


def require_bundle(plant: Plant) -> None:
    """Fails unless readings have shared a bundle, whose members differ in the end of their id."""
    bodies = [body for body, _ in plant.record.final.values()]
    if len({body[:-4] for body in bodies}) == len(bodies):
        raise StepError(f"none of {len(bodies)} public readings has shared a bundle")


def check_private_readings(plant: Plant, node: int) -> str | None:
    """The owner gets each private reading, or a note of the gap. No node has one in the clear."""
    page = plant.net.get(node, f"/v1/readings?stream={PRIVATE}&issuer=all&limit=1000")
    if public := [reading["text"] for reading in page["readings"] if reading.get("text")]:
        raise StepError(f"private readings are on the ledger: {public}")
    place = ("--node", plant.net.url(node), *plant.trusted())
    read = plant.weft.run("--json", "grant", "read", PRIVATE, "--key", OWNER, *place)
    if read.code != 0:
        return f"{read.command}: ended with {read.code}: {read.err}"
    found = [row["text"] for row in read.lines() if "text" in row]
    return compare_with_gap(plant, PRIVATE, found, read.err)


def check_retention(plant: Plant, node: int) -> str | None:
    """Readings within the retention stay. Older ones are gone, and the owner gets a note."""
    place = ("--node", plant.net.url(node), *plant.trusted())
    read = plant.weft.run("--json", "grant", "read", RETAINED, "--key", OWNER, *place)
    if read.code != 0:
        return f"{read.command}: ended with {read.code}: {read.err}"
    found = {row["text"] for row in read.lines() if "text" in row}
    ages = {text: plant.day() - day for text, day in plant.record.days.items()}
    # The gateway deletes once per hour.
    old = {text for text, age in ages.items() if age > RETENTION_DAYS + 0.1}
    young = {text for text, age in ages.items() if age < RETENTION_DAYS - 0.1}
    lost = set(plant.record.lost)
    if (kept := old & found) | (missing := young - found - lost):
        return f"{RETAINED} has the expired {sorted(kept)}, and lacks {sorted(missing)}"
    if old - lost and "erased" not in read.err:
        return f"{RETAINED} has no note of its retention: {read.err[-400:]}"
    return None


def check_trace(plant: Plant) -> str | None:
    """The trace has each shipment or warns of the gap, and an inspector can verify it."""
    (plant.folder / "lot.trace").unlink(missing_ok=True)
    traced = plant.weft.run("--json", "trace", LOT, "--company", "packer", "--out", "lot.trace")
    if traced.code != 0:
        return f"{traced.command}: ended with {traced.code}: {traced.err}"
    verified = plant.weft.value("verify", "lot.trace", *plant.trusted())
    documents = [event["documents"][0]["id"] for event in verified["trace"]["events"]]
    found = sorted(document.rsplit(":", 1)[1] for document in documents)
    return compare_with_gap(plant, LOT, found, traced.out.decode() + traced.err)


def compare_with_gap(plant: Plant, stream: str, found: list[str], notes: str) -> str | None:
    """Only texts whose store was replaced can be missing, and then the notes must say so."""
    lost = set(plant.record.sent[stream]) & set(plant.record.lost) - set(found)
    if lost and "gap" not in notes:
        return f"{stream} lacks {sorted(lost)} without a note of the gap: {notes[-400:]}"
    return compare(stream, found, [text for text in plant.record.sent[stream] if text not in lost])


def check_reader(plant: Plant) -> str | None:
    """The colleague has followed all year, and so has each reading."""
    plant.reader.require_running()
    return compare("the reader", plant.reader.texts(), plant.record.sent[PRIVATE])


def check_buyer(plant: Plant) -> str | None:
    """The buyer has each reading, and has paid for no more."""
    plant.buyer.require_running()
    bought = plant.buyer.texts()
    if complaint := compare("the buyer", bought, plant.record.sent[SOLD]):
        return f"{complaint}; {plant.buyer.notes()[-400:]}"
    paid = plant.record.customer_funds - plant.bill() - plant.funds(CUSTOMER, 0)
    if not 0 <= paid <= READING_PRICE * len(bought):
        return f"the buyer paid {paid} for {len(bought)} readings"
    return None


def check_web_buyer(plant: Plant) -> str | None:
    """The buyer over HTTP has each reading, has paid for no more, and bills each payment."""
    if plant.web_buyer.process is None:
        return None
    plant.web_buyer.require_running()
    bought = plant.web_buyer.texts()
    if complaint := compare("the buyer over HTTP", bought, plant.record.sent[SOLD]):
        return f"{complaint}; {plant.web_buyer.notes()[-400:]}"
    paid = SLEEPER_FUNDS - 1 - plant.funds(WEB_KEY, 0)
    billed = plant.web_buyer.rows()[-1]["billed"] if bought else 0
    if not 0 <= paid <= billed <= READING_PRICE * len(bought):
        return f"the buyer over HTTP paid {paid}, and bills {billed} for {len(bought)} readings"
    return None


def check_bills(plant: Plant) -> str | None:
    """The bills of both sides have each bought reading since the first day, also over HTTP."""
    sold = plant.weft.value("market", "bill", "--dir", "seller")["rows"]
    bought = plant.weft.value("market", "bill", "--dir", "buyer")["rows"]
    addresses = plant.record.addresses
    bills = [(bought, addresses[OWNER]), (sold, addresses[CUSTOMER])]
    if plant.web_buyer.process is not None:
        bills.append((sold, addresses[WEB_KEY]))
    due = READING_PRICE * len(plant.record.sent[SOLD])
    for rows, partner in bills:
        if sum(int(row["amount"]) for row in rows if row["partner"] == partner) != due:
            return f"the bill for {partner} does not add up to {due}: {rows}"
    return None


def check_statements(plant: Plant, node: int) -> str | None:
    """The opening balance and the entries of each account give its balance."""
    for key, address in plant.record.addresses.items():
        path = f"/v1/accounts/{address}"
        page = plant.net.get(node, f"{path}/statement")
        if "entries" not in page:
            return f"node {node} answers {page}"
        balance = int(page["opening"]) + sum(int(entry["change"]) for entry in page["entries"])
        while page["next"]:
            page = plant.net.get(node, f"{path}/statement?after={page['next']}")
            balance += sum(int(entry["change"]) for entry in page["entries"])
        if not balance == int(page["closing"]) == int(plant.net.get(node, path)["balance"]):
            return f"the statement of {key} adds up to {balance}: {page}"
    return None


def check_subscriber(plant: Plant) -> str | None:
    """The application of the node that buys has each reading, and the node has paid for no more."""
    if plant.subscriber is None:
        return None
    bought = list(plant.subscriber.texts)
    if complaint := compare("the node that buys", bought, plant.record.sent[SOLD]):
        return f"{complaint}; {plant.subscriber.problem}"
    paid = SLEEPER_FUNDS - 1 - plant.funds(SHOP, 0)
    return None if 0 <= paid <= READING_PRICE * len(bought) else f"the node paid {paid}"


def check_agreement(plant: Plant, node: int) -> str | None:
    """The supplier has the price of each kWh, and both parties can prove the agreement."""
    which = (plant.record.agreement, "--node", plant.net.url(node))
    shown = plant.weft.value("agree", "show", *which)
    paid = METER_DEPOSIT - int(shown["parties"][0]["remaining"])
    if (shown["status"], paid) != ("active", plant.bill()):
        return f"the agreement is {shown['status']} and has paid {paid} of {plant.bill()}"
    plant.weft.run("agree", "show", *which, "--steps").ok()
    (plant.folder / "bill.proof").unlink(missing_ok=True)
    plant.weft.run("agree", "save", *which, "bill.proof").ok()
    plant.weft.run("committee", "save", NEWEST_COMMITTEE).ok()
    plant.weft.run("verify", "bill.proof", "--committee", NEWEST_COMMITTEE).ok()
    return None


def check_money(plant: Plant, node: int) -> str | None:
    """Balances, bonds and deposits add up to the money of the genesis."""
    total = sum(plant.funds(key, node) for key in plant.record.addresses)
    return None if total == plant.record.supply else f"node {node} counts {total} units"


def check_commits(plant: Plant) -> str | None:
    """All nodes have one chain, and no validator has signed a round twice."""
    net = plant.net
    index = min(net.finality(node)["committed"] for node in net.indices)
    ids = {net.get(node, f"/v1/commits/{index}").get("id") for node in net.indices}
    evidence = [found for node in net.indices if (found := net.get(node, "/v1/evidence"))]
    return f"commit {index} has the ids {ids}; {evidence}" if len(ids) > 1 or evidence else None


def check_accounts(plant: Plant, random: Random) -> None:
    """Each active account can act, and so can one that was quiet since the first day."""

    def at_any_node() -> tuple[str, str]:
        return "--node", plant.net.url(random.choice(plant.net.indices))

    receiver = plant.record.addresses["net/faucet.key"]
    for key in (OWNER, CUSTOMER, BANK, plant.record.sleepers.pop()):
        plant.weft.run("send", receiver, "1", "--key", key, *at_any_node()).ok()
    plant.record.customer_funds -= 1
    if not plant.pay_first_invoice(*at_any_node()):
        raise StepError("the invoice of the first day was paid again")
    plant.weft.run("post", "notes", "--data", "1", "--key", COLLEAGUE, *at_any_node()).ok()
