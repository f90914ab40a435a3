"""Market folders of a released program continue, whichever side is upgraded first."""

from __future__ import annotations

from dataclasses import dataclass

from program import StepError, Weft, free_port

BUYER_KEY = ("--key", "net/demo0.key")
SELLER_KEY = ("--key", "net/demo1.key")
READINGS_PER_SALE = 3


@dataclass
class Sale:
    """One run of a seller and of its customer."""

    seller: Weft
    buyer: Weft
    price: int


def trade(name: str, sales: list[Sale]) -> None:
    """Runs the sales in one pair of folders. Each must deliver and charge only its own readings."""
    stream = f"continued/{name}"
    place = ("--dir", f"{name}.seller", "--listen", f"127.0.0.1:{free_port()}")
    folder = ("--dir", f"{name}.buyer", *BUYER_KEY)
    before = balance(sales[0].buyer)
    for number, sale in enumerate(sales):
        texts = [f"{number}.{index}" for index in range(READINGS_PER_SALE)]
        terms = (f"--price={sale.price}", "--sample=10")
        sell = ("market", "sell", stream, "-", *terms, *place, *SELLER_KEY)
        order = ["--max=5000", "--from=0", f"--limit={len(texts)}", *folder]
        # Until then, each program takes over an open channel.
        if sale is sales[-1]:
            order.append("--refund")
        with sale.seller.serve("open", *sell, stdin="\n".join(texts) + "\n") as server:
            rows = sale.buyer.run("--json", "market", "buy", server.ready["offer"], *order).ok()
        bought = [row["text"] for row in rows.lines()]
        if bought != texts:
            raise StepError(f"sale {number} of {stream} delivered {bought} instead of {texts}")
    paid = before - balance(sales[0].buyer)
    price = READINGS_PER_SALE * sum(sale.price for sale in sales)
    if paid != price:
        raise StepError(f"the buyer of {stream} has paid {paid} instead of {price}")


def balance(weft: Weft) -> int:
    """Returns the buyer's balance."""
    return int(weft.value("balance", *BUYER_KEY)["balance"])


def continue_folders(old: Weft, new: Weft) -> None:
    """Upgrades seller and buyer in both orders, and then changes the price."""
    for name, mixed in [("seller-first", Sale(new, old, 2)), ("buyer-first", Sale(old, new, 2))]:
        trade(name, [Sale(old, old, 2), mixed, Sale(new, new, 2), Sale(new, new, 3)])
    print("ok  released buyers and sellers trade with new ones, and their folders continue")
