"""Payments in the console: each one is made once, whatever happens to its click or its answer."""

from __future__ import annotations

from pathlib import Path

from console_site import MARKUP, Site, Tab
from playwright.sync_api import Route, expect
from program import poll

PAYMENTS = "**/site/v1/payments"


def lose_answer(route: Route) -> None:
    """The site gets the request, and the page no answer."""
    route.fetch()
    route.abort()


def enter(tab: Tab, address: str, amount: int, reference: str = "") -> None:
    """Fills in the form, up to the confirmation."""
    tab.click("Pay")
    expect(tab.front().get_by_label("Reference")).to_be_visible()
    if tab.front().get_by_label("To", exact=True).count():
        tab.choose("To", "An address")
    tab.fill("Address", address)
    tab.fill("Amount (base units)", str(amount))
    tab.fill("Reference", reference)
    tab.click("Continue")


def balance(site: Site, address: str) -> int:
    """The balance on the ledger."""
    return int(site.call("GET", f"/v1/accounts/{address}")["balance"])


def new_address(site: Site, key: str) -> str:
    """Creates a key, and returns its address."""
    site.weft.run("key", "new", key).ok()
    return site.weft.run("address", "--key", key).ok().out.decode().split()[0]


def pay_address(tab: Tab, site: Site) -> str:
    """Pays with a double click, and finds the payment in the statement. Returns the receiver."""
    shop = new_address(site, "shop.key")
    with tab.job("pay an address"):
        tab.click("Money")
        enter(tab, shop, 100_000, MARKUP)
        tab.sees("This address has no account yet")
        tab.sees(shop)
        confirmation = tab.front().get_by_role("button", name="Pay 100,000 base units")
        # The second half of a double click on Continue confirms nothing.
        confirmation.dispatch_event("click", {"detail": 2})
        tab.look("payment")
        assert not any(url.endswith("/payments") for url in tab.requests)
        confirmation.dblclick()
        expect(tab.page.get_by_role("dialog", name="Paid")).to_be_visible()
        tab.click("Done")
    newest = tab.region("Statement").get_by_role("listitem").first
    expect(newest).to_contain_text(f"Reference: {MARKUP}")
    expect(newest).to_contain_text("-100,000")
    tab.look("money")
    assert balance(site, shop) == 100_000
    with tab.page.expect_download() as download:
        tab.click("Download CSV")
    assert Path(download.value.path()).read_text().count(shop) == 1
    return shop


def check_lost_payments(tab: Tab, site: Site, shop: str) -> None:
    """A lost answer or request pays once, after a retry or after a reload."""
    before = balance(site, shop)
    tab.page.route(PAYMENTS, lose_answer, times=1)
    enter(tab, shop, 1)
    tab.click("Pay 1 base unit")
    tab.sees("may have paid")
    tab.click("Pay 1 base unit")
    tab.sees("This one paid nothing")
    tab.click("Done")

    for fault, paid in ((lose_answer, 11), (lambda route: route.abort(), 11)):
        tab.page.route(PAYMENTS, fault, times=1)
        enter(tab, shop, 10)
        tab.click("Pay 10 base units")
        tab.sees("may have paid")
        assert balance(site, shop) == before + paid
        tab.page.reload()
        tab.sees("has no known result")
        # An owner who starts over gets the open payment, and no empty form.
        tab.click("Pay")
        expect(tab.page.get_by_role("dialog", name="Finish the payment")).to_be_visible()
        tab.click("Finish payment")
        expect(tab.page.get_by_role("dialog", name="Paid")).to_be_visible()
        tab.click("Done")
        expect(tab.front()).not_to_contain_text("has no known result")
    assert balance(site, shop) == before + 21


def check_refused_payments(tab: Tab, site: Site, shop: str) -> None:
    """A mistyped address stays in the form, and a refusal of the ledger leaves nothing open."""
    enter(tab, shop[:-1] + ("q" if shop[-1] != "q" else "p"), 5)
    expect(tab.front().get_by_role("alert")).to_contain_text("address")
    tab.click("Cancel")
    # A new account needs more than one unit.
    poor = new_address(site, "poor.key")
    enter(tab, poor, 1)
    tab.click("Pay 1 base unit")
    expect(tab.page.get_by_role("dialog", name="Not paid")).to_be_visible()
    tab.click("Done")
    expect(tab.front()).not_to_contain_text("has no known result")
    assert balance(site, poor) == 0


def pay_member(tab: Tab, site: Site, partner: Site, stranger: Site) -> None:
    """The first payment to a member that a partner has invited shows who that member is."""
    ticket = partner.call("POST", "tickets", {"name": "depot", "balance": 0})["code"]
    with stranger.start("--join", ticket):
        address = stranger.call("GET", "status")["owner"]
        poll("the member", lambda: len(site.call("GET", "members")) == 2)
        tab.open("money")
        for is_first in (True, False):
            tab.click("Pay")
            tab.choose("To", "depot")
            tab.fill("Amount (base units)", "100000")
            tab.look("pay")
            tab.click("Continue")
            tab.sees(address)
            assert tab.front().get_by_text("was invited by carrier").count() == is_first
            tab.look("payment-to-member" + "-first" * is_first)
            tab.click("Pay 100,000 base units")
            tab.click("Done")
        expect(tab.region("Statement")).to_contain_text("To depot")
        assert balance(site, address) == 200_000
