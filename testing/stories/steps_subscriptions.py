"""A subscription to a stream whose sensor states early, late and repeated times."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from check_network import settle
from check_readings import EVER, Expectation, csv_rows, prove
from clock import HOUR, MINUTE
from model import VISITOR, Company, Device, Reading
from rules import Rule, Violation
from steps_access import confirmed
from steps_devices import new_reading, private_devices, sensor_command, store
from steps_money import BUDGET, CREDIT, PRICE
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

# Seconds from now, in the order of arrival. Each group is for sale before the next one is sent, so
# no chunk has readings from both sides of the start of the subscription.
AHEAD = (3 * HOUR,)
NEWEST_FIRST = (-2 * HOUR, -3 * HOUR, -4 * HOUR)
LATE_AND_REPEATED = (-10 * MINUTE, -20 * MINUTE, -10 * MINUTE)


@step("sales", 1.5)
def buy_subscription(story: Story) -> None:
    """The visitor subscribes from an hour ago on, and pays for exactly the readings since then."""
    world = story.world
    seller = story.pick_site([it for it in confirmed(story) if not it.is_on_island])
    sales = seller.folder.sales
    sold = [it for it in private_devices(seller) if it.name in sales]
    device = story.pick("device", [it for it in sold if sales[it.name].generation == it.generation])
    name = f"clock{story.number()}"
    stream = f"{device.name}/{name}"
    now_s = story.lab.now_ms() // 1000
    groups = []
    for offsets in (AHEAD, NEWEST_FIRST, LATE_AND_REPEATED):
        groups.append([_send(story, seller, device, name, now_s + it) for it in offsets])
        _await_sale(story, seller, stream)
    wanted = groups[0] + groups[2]

    if world.ledger.balances[VISITOR] < BUDGET:
        story.host(seller).weft("send", story.accounts[VISITOR], str(CREDIT)).ok()
        world.ledger.transfer(seller.name, VISITOR, CREDIT)
    settle(story)
    visitor = story.lab.machines[VISITOR]
    node = ("--node", story.get(seller, "/site/v1/status")["shop"])
    terms = ("--seller", story.accounts[seller.name], "--max-price", str(PRICE))
    limits = ("--budget", str(BUDGET), "--limit", str(len(wanted)), "--refund")
    start = ("--since", str(now_s - HOUR), "--dir", name)
    visitor.weft("market", "subscribe", stream, *terms, *limits, *start, *node).ok()
    world.ledger.transfer(VISITOR, seller.name, PRICE * len(wanted))
    exported = visitor.weft("export", stream, "--market-dir", name, *node).ok()
    expected = Expectation(f"{stream} as the visitor subscribes", wanted)
    story.check(lambda: expected.compare_rows(csv_rows(exported.out.decode())))


def _send(story: Story, company: Company, device: Device, stream: str, time_s: int) -> Reading:
    reading = new_reading(story, device, stream, -18)
    command = sensor_command(device, reading, "senml", time_s)
    story.host(company).run(*command).ok()
    if time_s * 1000 > reading.earliest:
        # The site replaces a time that is hours ahead.
        reading = replace(reading, latest=story.lab.now_ms())
    else:
        reading = replace(reading, earliest=time_s * 1000, latest=time_s * 1000)
    store(story, company, command, [reading])
    return reading


def _await_sale(story: Story, seller: Company, stream: str) -> None:
    """Waits until the offer has each reading of the stream."""
    prove(story, seller)
    host = story.host(seller)
    count = len(seller.folder.of_stream(stream))
    search = ("--stream", stream, "--seller", story.accounts[seller.name], "--json")

    def probe() -> Iterator[Violation]:
        listed = host.weft("market", "list", *search).ok()
        if listed.out:
            quote = ("--since", EVER, "--quote", "--dir", "quotes", "--json")
            ended = host.weft("market", "buy", host.keep(listed, "id"), *quote)
            if f'"readings":{count},' in ended.out.decode():
                return
        yield Violation(Rule.COMPLETE, f"{seller.name} does not offer {count} readings of {stream}")

    story.check(probe)
