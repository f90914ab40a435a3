"""Browser checks of the market: a visitor finds an offer, buys, and keeps its bill and its key."""

from __future__ import annotations

import csv
import re
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from playwright.sync_api import Page, expect
from program import Weft
from quiet import Screen, expect_text

DEV = "dev --nodes 1 --quiet --api-port 29265"
# A title that must stay text, and must not widen the page.
MARKUP = "<img src=x>" + "W" * 60
TEST_MONEY = 20_000
CURRENCY = ("--set", "currency.name=credits", "--set", f"currency.how_to_get={MARKUP}")
# Midnight before 1 January 2026, in the time zone of the screens.
START_S = 1_767_205_800


def check(program: Path, screens: Callable[[str], Iterator[Screen]]) -> None:
    """Runs all checks on each screen, each of which is a new visitor."""
    with tempfile.TemporaryDirectory(prefix="weft-browser-") as folder:
        weft = Weft(program, Path(folder))
        with weft.serve("ready", *DEV.split(), *CURRENCY) as dev:
            url = dev.ready["nodes"][0]["api"]
            weft.use(url)
            account = dev.ready["accounts"][1]
            sell = ("market", "sell", "roof/air", "-", "--price", "3", "--key", account["key"])
            terms = ("--title", MARKUP, "--description", MARKUP, "--place", "52.5,13.4")
            free = ("--sample", "10", "--sample-delay", "0")
            more = ("--listen", "127.0.0.1:0", "--licence", MARKUP)
            readings = "".join(f'{{"temp (°C)":{at * 7 % 5}}}\n' for at in range(20))
            rows = "".join(f"{START_S + hour * 3600},{hour}\n" for hour in range(72))
            (weft.folder / "well.csv").write_text(f"time,level\n{rows}")
            file = "market sell well --csv well.csv --time time --price 2 --listen 127.0.0.1:0"
            with (
                weft.serve("open", *sell, *terms, *free, *more, stdin=readings),
                weft.serve("open", *file.split(), "--key", account["key"]),
            ):
                for screen in screens(url):
                    check_purchase(screen)
                    check_period(screen)
                    check_file(screen)
                    check_bill(screen)
                    check_key(screen, Path(folder, account["key"]))
                    check_return(screen, account["address"])
                    check_new_price(screen, weft, account["key"])


def click(page: Page, name: str) -> None:
    """Presses the button with exactly this name."""
    page.get_by_role("button", name=name, exact=True).click()


def download(page: Page, button: str) -> Path:
    """Returns the file that a button saves."""
    with page.expect_download() as started:
        click(page, button)
    return Path(started.value.path())


def download_rows(page: Page) -> list[dict[str, str]]:
    """Returns the rows of the view's CSV file."""
    return list(csv.DictReader(download(page, "Download CSV").read_text().splitlines()))


def figure(page: Page, name: str) -> int:
    """Returns the spent amount, or the count of the bought readings."""
    return int(page.locator(f".trade .{name}").inner_text().replace(",", ""))


def await_readings(page: Page, count: int) -> None:
    """Waits until the page has so many readings."""
    while figure(page, "count") < count:
        page.wait_for_timeout(100)


def check_purchase(screen: Screen) -> None:
    """Four clicks lead to paid readings. A reload and a second tab pay for none of them again."""
    page = screen.page
    screen.open("")
    page.get_by_role("link", name="Market").click()
    expect(page.locator(".offer .trend")).to_have_count(5)
    screen.done("market-cards")
    page.get_by_role("link", name="Telemetry of this machine").click()
    click(page, "Buy")
    expect_text(page, "has 0 credits, and the minimum deposit is 1,000 credits")
    expect_text(page, f"How to get credits: {MARKUP}")
    click(page, "Get test money")
    expect(page.locator("main")).to_contain_text(f"Received {TEST_MONEY:,}")
    click(page, "Buy")
    await_readings(page, 3)
    screen.done("market-buying", (402,))
    page.reload()
    click(page, "Buy")
    await_readings(page, figure(page, "count") + 2)
    second = page.context.new_page()
    second.goto(page.url)
    click(second, "Buy")
    expect(page.locator("main")).to_contain_text("Another tab has taken over")
    await_readings(second, figure(second, "count") + 2)
    click(second, "Stop")
    expect(second.locator("main")).to_contain_text("have returned")
    times = [row["time"] for row in download_rows(second)]
    assert len(set(times)) == len(times) == figure(second, "spent"), times
    expect(second.locator(".trade")).to_contain_text(f"{TEST_MONEY - len(times):,}credits")
    second.close()
    page.reload()
    expect(page.locator(".trade .spent")).to_have_text(str(len(times)))
    screen.done("market-bought", (402,))


def check_period(screen: Screen) -> None:
    """A search finds the offer, whose text stays text, and a period states its price first."""
    page = screen.page
    page.get_by_role("link", name="All offers").click()
    expect(page.locator(".own a")).to_have_text("telemetry/paid")
    page.get_by_label("Words").fill("temperature")
    page.get_by_label("Near").fill("52.4, 13.1")
    click(page, "Search")
    expect(page.locator(".offer")).to_have_count(1)
    page.get_by_role("link", name=MARKUP).click()
    page.get_by_role("combobox").select_option(label="Last hour")
    expect(page.locator("main")).to_contain_text("20 readings cost 60 credits")
    click(page, "Buy")
    expect(page.locator("main")).to_contain_text("Bought.")
    assert (figure(page, "count"), figure(page, "spent")) == (20, 60)
    assert page.locator("main img").count() == 0
    screen.done("market-period", (402,))


def check_file(screen: Screen) -> None:
    """A finished file is offered whole, and a range of dates has the days of the browser."""
    page = screen.page
    page.get_by_role("link", name="All offers").click()
    page.get_by_role("link", name="well").click()
    expect_text(page, "2 credits per reading")
    expect_text(page, "72 readings cost 144 credits")
    page.get_by_role("combobox").select_option(label="Range of dates")
    expect(page.get_by_label("Last day", exact=True)).to_have_value("2026-01-03")
    page.get_by_label("First day").fill("2026-01-04")
    expect_text(page, "The last day is before the first")
    page.get_by_label("First day").fill("2026-01-02")
    page.get_by_label("Last day", exact=True).fill("2026-01-02")
    expect(page.locator("main")).to_contain_text(re.compile(r"[23]\d readings cost \d+ credits"))
    click(page, "Buy")
    expect_text(page, "Bought.")
    assert figure(page, "count") == 24
    assert [int(row["level"]) for row in download_rows(page)] == list(range(24, 48))
    page.get_by_text("Name this seller").click()
    page.get_by_label("Name in this browser").fill("Waterworks")
    click(page, "Save name")
    screen.done("market-dates", (402,))
    page.reload()
    click(page, "Buy")
    expect_text(page, "Bought.")
    assert (figure(page, "count"), figure(page, "spent")) == (72, 144)


def check_bill(screen: Screen) -> None:
    """The bill names each purchase, and explains the balance."""
    page = screen.page
    page.get_by_role("link", name="Your bill").click()
    expect(page.get_by_role("region", name="Bill")).to_contain_text("Waterworks")
    rows = download_rows(page)
    names = ("partner_name", "stream", "quantity", "unit_price", "currency")
    assert "Waterworks well 72 2 credits" in [" ".join(row[name] for name in names) for row in rows]
    total = sum(int(row["amount"]) for row in rows)
    expect_text(page, f"Total: {total:,} credits.")
    expect(page.locator(".readout b")).to_have_text(f"{TEST_MONEY - total:,}")
    screen.done("market-bill")


def check_key(screen: Screen, main_key: Path) -> None:
    """A saved key brings the money back after an eviction, and replaces no unsaved one."""
    page = screen.page
    balance = page.locator(".readout b")
    before = balance.inner_text()
    expect_text(page, "Save your key now")
    saved = download(page, "Save key")
    expect(page.get_by_text("Save your key now")).to_be_hidden()
    page.evaluate("localStorage.clear()")
    page.reload()
    expect(balance).to_have_text("0")
    page.set_input_files("[type=file]", main_key)
    expect_text(page, "This file is not from Save key")
    click(page, "Get test money")
    expect_text(page, "Received")
    page.set_input_files("[type=file]", saved)
    expect_text(page, "Press Save key first")
    download(page, "Save key")
    page.once("dialog", lambda question: question.accept())
    page.set_input_files("[type=file]", saved)
    expect(balance).to_have_text(before)
    screen.done("market-key")


def check_new_price(screen: Screen, weft: Weft, key: str) -> None:
    """An open page and a reloaded one lead to the offer with the new price."""
    page = screen.page
    sell = ("market", "sell", "pond", "-", "--listen", "127.0.0.1:0", "--key", key)
    with weft.serve("open", *sell, "--price", "2", stdin="1\n") as first:
        page.evaluate("id => { location.hash = `#/market/${id}`; }", first.ready["offer"])
        expect_text(page, "A purchase locks a deposit")
    with weft.serve("open", *sell, "--price", "3", stdin="2\n"):
        page.get_by_role("combobox").select_option(label="Last hour")
        expect_text(page, "now asks 3 credits per chunk")
        page.reload()
        page.get_by_role("link", name="Open the new offer").click()
        expect_text(page, "A purchase locks a deposit")
        screen.done("market-new-price", (402, 404))
    weft.run("market", "end", "pond", "--key", key).ok()


def check_return(screen: Screen, address: str) -> None:
    """The visitor takes the rest back, and the statement ends with nothing."""
    page = screen.page
    page.get_by_label("Send the balance").fill(address)
    page.once("dialog", lambda question: question.dismiss())
    page.get_by_label("Send the balance").press("Enter")
    expect(page.locator("main")).to_contain_text("Nothing was sent.")
    page.once("dialog", lambda question: question.accept())
    click(page, "Send all")
    expect(page.locator("main")).to_contain_text("Sent ")
    page.locator(".trade header a").click()
    expect(page.locator("main")).to_contain_text("Opening balance 0. Closing balance 0.")
    screen.done("market-statement")
