"""A sale by pattern, whose streams are bought only after all nodes have pruned their batches."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from checks import compare, require
from plant import BUDGET, PATIENCE, READERS_PORT, READING_PRICE, Plant
from program import StepError, poll
from service import Service

if TYPE_CHECKING:
    from collections.abc import Iterator

DEVICE = "van"
PATTERN = f"{DEVICE}/#"
STREAMS = (f"{DEVICE}/air", f"{DEVICE}/oil")
# The seller posts the batches of different streams in one bundle only if they are ready together.
ROUNDS_MAX = 20


class PatternSale:
    """Two quiet accounts become the seller and the buyer of a private device."""

    def __init__(self, plant: Plant) -> None:
        self.plant = plant
        self.seller_key = plant.record.sleepers.pop()
        self.buyer_key = plant.record.sleepers.pop()
        self.seller = Service(plant.weft, "pattern-seller")
        self.sent: dict[str, list[str]] = {stream: [] for stream in STREAMS}

    def open(self) -> None:
        """Sells readings until two batches share a bundle, and stops the seller."""
        plant = self.plant
        flags = ("--claim", "--private", "--listen", plant.endpoint(READERS_PORT))
        device = plant.weft.value("device", "new", DEVICE, *flags, "--key", self.seller_key)
        plant.record.tokens[DEVICE] = device["token"]
        self.measure()
        # A seller looks for new streams only once a minute.
        poll("the streams of the sale", self.has_streams, PATIENCE)
        self.start_seller()
        for _ in range(ROUNDS_MAX):
            poll("the batches of the sale", self.is_published, PATIENCE)
            if self.has_bundle():
                self.seller.stop()
                return
            self.measure()
        raise StepError("the seller of a pattern has posted no bundle")

    def measure(self) -> None:
        """Sends one reading to each stream."""
        for stream, texts in self.sent.items():
            texts.append(f"{stream.replace('/', '-')}-{len(texts):04}")
            self.plant.upload(stream, texts[-1], texts[-1])

    def count(self) -> int:
        """Returns the number of readings in all streams."""
        return sum(map(len, self.sent.values()))

    def has_streams(self) -> bool:
        """Whether the owner can read each stream."""
        return all(self.plant.weft.run("read", it, "--key", self.seller_key).out for it in STREAMS)

    def start_seller(self) -> None:
        """Starts the seller, and waits for its first offer."""
        terms = ("--price", str(READING_PRICE), "--key", self.seller_key)
        place = ("--listen", "127.0.0.1:0", "--dir", self.seller.name)
        self.seller.start_until("open", "market", "sell", PATTERN, *terms, *place)

    def is_published(self) -> bool:
        """Whether each reading is for sale, as a chunk of its own."""
        self.seller.require_running()
        return len(self.seller.events("published")) == self.count()

    def has_bundle(self) -> bool:
        """Whether two batches share a bundle, whose members differ in the end of their id."""
        bodies = [event["batch"][:-4] for event in self.seller.events("published")]
        return len(set(bodies)) < len(bodies)

    def buy(self) -> None:
        """The restarted seller proves each batch, and the buyer pays for each reading once."""
        plant = self.plant
        funds = plant.funds(self.buyer_key, 0)
        self.start_seller()
        seller = ("--seller", plant.record.addresses[self.seller_key])
        terms = ("--budget", str(BUDGET), "--max-price", str(READING_PRICE), "--refund")
        period = ("--since", "500d", "--limit", str(self.count()))
        buyer = ("--dir", "pattern-buyer", "--key", self.buyer_key, *plant.trusted())
        command = ("market", "subscribe", PATTERN, *seller, *terms, *period, *buyer)
        rows = plant.weft.run("--json", *command).ok().lines()
        for stream, texts in self.sent.items():
            bought = [row["text"] for row in rows if "text" in row and row["stream"] == stream]
            if complaint := compare(f"the buyer of the pruned {stream}", bought, texts):
                raise StepError(complaint)

        def check_price() -> str | None:
            paid = funds - plant.funds(self.buyer_key, 0)
            is_right = paid == READING_PRICE * self.count()
            return None if is_right else f"{self.count()} pruned readings have cost {paid}"

        require(plant, check_price)


@contextmanager
def pattern_sale(plant: Plant) -> Iterator[None]:
    """Surrounds the pruning of all nodes, during which the seller is stopped."""
    sale = PatternSale(plant)
    try:
        sale.open()
        yield
        sale.buy()
    finally:
        sale.seller.kill()
