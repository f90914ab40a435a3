"""Two months of trade between two sites: a stored sale, a subscription, and a new price."""

from __future__ import annotations

import csv
from collections import Counter
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING

from clock import HOUR
from plant import PATIENCE
from program import StepError, ask, poll
from service import Service

if TYPE_CHECKING:
    from program import Weft
    from sites import Year

CURRENCY = "credits"
HOW_TO_GET = "Ask the farmer"
CURRENCY_FLAGS = (
    f"--set=node.currency.name={CURRENCY}",
    f"--set=node.currency.how_to_get={HOW_TO_GET}",
)
PATTERN = "silo/#"
STREAMS = ("silo/level", "silo/weight")


class Trade:
    """The farm sells the streams of a silo, and the carrier subscribes to them."""

    def __init__(self, year: Year) -> None:
        self.year = year
        self.seller = year.farm.weft
        self.buyer = year.carrier.weft
        self.subscription = Service(self.buyer, "subscription")
        self.token = self.seller.value("device", "new", "silo")["token"]
        self.sent = 0
        # Quantities by month, stream and price.
        self.expected: Counter[tuple[str, str, int]] = Counter()

    def now(self) -> datetime:
        """Returns the time of the moved clock."""
        return datetime.fromtimestamp(self.year.clock.now(), timezone.utc)

    def pass_time(self, span: float) -> None:
        """Moves the clock, and waits for both sites."""
        self.year.clock.advance(span)
        self.year.farm.settle(self.year.clock)
        self.year.carrier.settle(self.year.clock)

    def sell(self, price: int) -> None:
        """Stores the sale, or its new price."""
        self.seller.run("market", "sell", PATTERN, "--price", str(price), "--site").ok()

    def subscribe(self) -> None:
        """Starts or continues the subscription."""
        terms = ("--seller=farm", "--budget=20000", "--max-price=9", "--since=1h", "--refund")
        self.subscription.start("market", "subscribe", PATTERN, *terms)

    def measure(self, count: int) -> None:
        """Sends readings to each stream, and waits for their proofs."""
        farm = self.year.farm
        headers = {"Authorization": f"Bearer {self.token}"}
        for stream in STREAMS * count:
            self.sent += 1
            ask(farm.url, "POST", f"/up/{stream}", headers, f"silo-{self.sent}".encode())
        poll("the proofs", lambda: farm.call("POST", "/site/v1/flush") is None, PATIENCE)

    def receive(self, count: int, price: int) -> None:
        """Waits for all readings, of which each stream has `count` new ones at `price`."""

        def has_all() -> bool:
            self.subscription.require_running()
            return len(set(self.subscription.texts())) == self.sent

        poll(f"{self.sent} readings of the subscription", has_all, PATIENCE)
        self.expected.update({(f"{self.now():%Y-%m}", stream, price): count for stream in STREAMS})
        self.require_bill(self.year.laptop, "sold", "carrier")
        self.require_bill(self.buyer, "bought", "farm")

    def require_bill(self, weft: Weft, side: str, partner: str) -> list[dict[str, str]]:
        """Fails unless the bill of a user has the expected quantities. Returns its rows."""
        table = weft.run("market", "bill", "--partner", partner, "--csv", "-").ok().out.decode()
        rows = [row for row in csv.DictReader(table.splitlines()) if row["stream"] in STREAMS]
        found = [
            ((row["month"], row["stream"], int(row["unit_price"])), int(row["quantity"]))
            for row in rows
        ]
        names = {(row["side"], row["partner_name"], row["currency"]) for row in rows}
        if found != sorted(self.expected.items()) or names != {(side, partner, CURRENCY)}:
            raise StepError(f"{weft.folder.name} expects {self.expected}, and has\n{table}")
        return rows

    def require_statement(self, weft: Weft, side: str, partner: str, kind: str) -> int:
        """Fails unless the ledger has moved exactly the amount of a bill. Returns that amount."""
        rows = self.require_bill(weft, side, partner)
        billed = sum(int(row["amount"]) for row in rows)
        rests = {row[name] for row in rows for name in ("undelivered", "lapsed", "unconfirmed")}
        entries = weft.run("--json", "statement", "--cause=channel", "--since=4h").ok().lines()
        moved = sum(int(entry["amount"]) for entry in entries if entry.get("kind") == kind)
        if billed != moved or rests != {"0"}:
            raise StepError(f"the statement of {weft.folder.name} has {moved}, its bill {rows}")
        return billed

    def require_folder(self) -> None:
        """The buyer reads a stream by its full name, and can back up its subscription."""
        table = self.buyer.run("export", f"farm/{STREAMS[-1]}").ok().out.decode()
        if f"silo-{self.sent}" not in table:
            raise StepError(f"the export lacks the last bought reading:\n{table}")
        self.buyer.run("backup", "market", "market.backup", "--unencrypted").ok()

    def require_currency(self) -> None:
        """The carrier's node has the texts of the farm from its ticket."""
        offers = self.buyer.run("market", "list", "--pattern", PATTERN).ok().out.decode()
        refusal = self.buyer.run("send", "farm", "900000000").err
        if f"3 {CURRENCY} per" not in offers or HOW_TO_GET not in refusal:
            raise StepError(f"the carrier does not learn the currency: {offers} {refusal}")


def run(year: Year) -> str:
    """Trades around the next turn of a month, and returns a summary."""
    trade = Trade(year)
    later = trade.now() + timedelta(days=32)
    turn = later.replace(day=1, hour=0, minute=0, second=0)
    trade.pass_time((turn - trade.now()).total_seconds() - HOUR)
    try:
        trade.measure(3)
        trade.sell(3)
        trade.subscribe()
        trade.require_currency()
        trade.receive(3, price=3)

        # These readings are measured in the first month, and delivered in the second.
        trade.subscription.kill()
        trade.measure(2)
        trade.pass_time(2 * HOUR)
        year.farm.kill()
        year.farm.start()
        trade.subscribe()
        trade.receive(2, price=3)

        trade.sell(5)
        trade.measure(4)
        trade.receive(4, price=5)
        trade.subscription.stop()
    finally:
        trade.subscription.kill()
    trade.require_folder()
    trade.require_statement(trade.seller, "sold", "carrier", "credit")
    total = trade.require_statement(trade.buyer, "bought", "farm", "debit")
    return f"both bills and both statements agree: {total} {CURRENCY} in {len(trade.expected)} rows"
