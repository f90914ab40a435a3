"""The events of the year. A stage begins and ends with a running plant and a right clock."""

from __future__ import annotations

import json
import shutil
import time
from itertools import product
from typing import TYPE_CHECKING

from checks import (
    check_bills,
    check_buyer,
    check_public_readings,
    check_reader,
    check_trace,
    check_web_buyer,
    require,
)
from clock import DAY, HOUR, MINUTE
from network import CLOCK_TOLERANCE
from pattern_sale import pattern_sale
from plant import (
    BANK,
    CUSTOMER,
    GATEWAY_FILES,
    HEAT,
    LOT,
    METER,
    OWNER,
    PRIVATE,
    PUBLIC,
    RETAINED,
    Plant,
)
from program import StepError, ask, poll

if TYPE_CHECKING:
    from random import Random

# Files that the restore of a gateway must bring back.
GATEWAY_PATHS = ("queue", "gateway.key", "gateway.id", "trace-keys", "*.toml", "*.json")
# The first agreement ends within this many days unless the ledger halts.
TERM_DAYS = 365
# Halts extend deadlines by at most this many days, and a quarter of the ledger time.
HALT_ALLOWANCE_DAYS = 90


def pass_days(plant: Plant, random: Random, days: float) -> None:
    """Lets days pass, and then lets all sources work."""
    plant.clock.advance(days * DAY)
    plant.net.settle()
    plant.burst()
    plant.work(random.randint(1, 3))
    plant.send(HEAT)
    plant.send(METER)


def prune(plant: Plant, _random: Random) -> None:
    """Lets each node prune. A buyer then gets the earlier readings of a sale by pattern."""
    with pattern_sale(plant):
        _prune_nodes(plant)


def _prune_nodes(plant: Plant) -> None:
    """Runs until each node has deleted all that is there now, and has a later snapshot."""
    net = plant.net
    newest = net.finality(0)["committed"]
    bodies = [body for body, _ in plant.record.final.values()]
    paths = list(product(("proofs", "proofs/reading", "bodies"), bodies))
    stored = (net.get(0, f"/v1/bodies/{body}") for body in bodies)
    paths += [("transactions", answer["id"]) for answer in stored if "id" in answer]
    plant.clock.advance(8 * DAY)
    net.settle()
    net.run_rounds(BANK, lambda: all(net.finality(node)["lowest"] > newest for node in net.indices))
    # A node still has these bodies. No client must wait for their proofs, or send them again.
    for node, (route, name) in product(net.indices, paths):
        answer = net.get(node, f"/v1/{route}/{name}")
        if answer.get("code") != "pruned":
            raise StepError(f"node {node} answers {answer} at /v1/{route} for a pruned commit")


def replace_stores(plant: Plant, random: Random) -> None:
    """Replaces the store of each node, one at a time. The governors must then still govern."""
    net = plant.net
    for node in random.sample(net.indices, len(net.indices)):
        net.replace_store(node)
        _wait_for_signing(plant, node)
        if net.finality(node)["lowest"] <= 1:
            raise StepError(f"node {node} did not begin at a snapshot")
    epoch = net.finality(0)["epoch"]
    plant.weft.run("network", "set", "work_bits", "5", "--yes", *net.governors).ok()
    poll("the next epoch", lambda: net.finality(0)["epoch"] > epoch, plant.weft.patience)


def restore_validator(plant: Plant, random: Random) -> None:
    """Gives a validator an older copy of its store, after a payment and readings."""
    net = plant.net
    node = random.choice(net.validators)
    copy = plant.folder / "older-store"
    net.stop(node)
    shutil.copytree(net.store(node), copy)
    net.start(node)
    net.settle()
    plant.work(2)
    plant.weft.run("send", plant.record.addresses["net/faucet.key"], "5000", "--key", BANK).ok()
    net.settle()
    funds = plant.funds(BANK, node)
    net.replace_store(node, copy)
    _wait_for_signing(plant, node)
    if plant.funds(BANK, node) != funds:
        raise StepError(f"node {node} has lost a final payment")


def restore_gateway(plant: Plant, random: Random) -> None:
    """Backs up the running gateway, loses its disk a day later, and restores the backup."""
    plant.work(2)
    # The backup has readings that wait for a bundle, and the lost run posts them.
    plant.burst()
    plant.weft.run("backup", "gateway", "gateway.backup", "--unencrypted", *GATEWAY_FILES).ok()
    kept = {stream: len(plant.record.sent[stream]) for stream in (PRIVATE, RETAINED, LOT)}
    pass_days(plant, random, 1)
    require(plant, lambda: check_reader(plant) or check_trace(plant))
    require(plant, lambda: check_public_readings(plant, 0))
    plant.gateway.kill()
    _delete(plant, *GATEWAY_PATHS)
    for stream, count in kept.items():
        plant.record.lost += plant.record.sent[stream][count:]
    plant.weft.run("restore", "gateway.backup").ok()
    plant.start_gateway()


def restore_seller(plant: Plant, random: Random) -> None:
    """Backs up the running seller, loses its disk after more sales, and restores the backup."""
    key = "--backup-key=backup.key"
    if not (plant.weft.folder / "backup.key").exists():
        plant.weft.run("backup", "key", "backup.key", "--no-site").ok()
    plant.weft.run("backup", "market", "seller.backup", "--dir", "seller", key).ok()
    plant.work(random.randint(2, 4))
    require(plant, lambda: check_buyer(plant) or check_web_buyer(plant))
    plant.seller.kill()
    _delete(plant, "seller")
    plant.weft.run("restore", "seller.backup", key).ok()
    if plant.start_seller() != plant.record.offer:
        raise StepError("the restored seller has listed a second offer")
    plant.work(1)
    # Only a returning buyer can tell the seller of the payments after the backup. The clock must
    # not skip the days in which the buyers reconnect.
    require(plant, lambda: check_buyer(plant) or check_web_buyer(plant) or check_bills(plant))
    if "was restored" not in str(plant.weft.value("market", "bill", "--dir", "seller")["warnings"]):
        raise StepError("the bill of the restored seller has no warning")
    chunks = [event["chunk"] for event in plant.seller.events("published")]
    if len(set(chunks)) != len(chunks):
        raise StepError(
            f"the seller has used the number of a chunk, and so its key, twice: {chunks}"
        )


def halt(plant: Plant, random: Random) -> None:
    """Stops half of the validators or more for two days, while devices send."""
    net = plant.net
    count = len(net.validators)
    stopped = random.sample(net.validators, random.randint((count + 1) // 2, count))
    for node in stopped:
        net.nodes[node].kill()
    for _ in range(4):
        plant.clock.advance(12 * HOUR)
        plant.send(PUBLIC)
        plant.send(PRIVATE)
    require(plant, lambda: _check_backlog_report(plant))
    net.start(*stopped)
    net.settle()


def correct_clock(plant: Plant, _random: Random) -> None:
    """Steps the clock as after a suspend, and back by a minute. Readings get the new time."""
    for span in (8 * HOUR, -MINUTE):
        plant.clock.step(span)
        plant.net.settle()
        plant.send(PUBLIC)

        def check_time() -> str | None:
            page = plant.net.get(0, f"/v1/readings?stream={PUBLIC}&since=10m")
            texts = [reading["text"] for reading in page["readings"]]
            is_found = plant.record.sent[PUBLIC][-1] in texts
            return None if is_found else f"the new reading is not among the recent ones: {texts}"

        require(plant, check_time)
        # Readings with earlier times than their predecessors would be listed before them.
        plant.clock.advance(2 * MINUTE)
        plant.net.settle()


def wrong_clock(plant: Plant, random: Random) -> None:
    """Steps the clock by years, and takes the step back. Nothing may expire meanwhile."""
    span = random.randint(2, 20) * 365 * DAY
    _step_beyond_bound(plant, span)
    plant.send(PUBLIC)
    plant.send(PRIVATE)
    plant.sell()
    plant.clock.step(-span)
    plant.net.settle()
    require(plant, lambda: check_buyer(plant))
    times = [row["time"] / 1000 for row in [*plant.buyer.rows(), *plant.reader.rows()]]
    if max(times) > plant.clock.now() + CLOCK_TOLERANCE:
        raise StepError(f"a reading has the time of the wrong clock: {max(times):.0f} s")


def accept_clock(plant: Plant, _random: Random) -> None:
    """Steps the clock by three days, which the operators confirm. The gateway follows them."""
    _step_beyond_bound(plant, 3 * DAY)
    for node in plant.net.indices:
        plant.weft.run("clock", "accept", "--config", plant.net.config(node), "--yes").ok()
    plant.net.settle()
    require(plant, lambda: _check_gateway_time(plant))


def outlive_terms(plant: Plant, _random: Random) -> None:
    """Passes the first expiry of the offer, which stays, and replaces the agreement."""
    record = plant.record
    plant.clock.advance((367 - plant.day()) * DAY)
    plant.net.settle()

    def check_renewal() -> str | None:
        offer = plant.net.get(0, f"/v1/market/offers/{record.offer}")
        is_renewed = offer.get("expiry", 0) / 1000 > plant.clock.now() + 150 * DAY
        return None if is_renewed else f"the seller has not renewed its offer: {offer}"

    require(plant, check_renewal)
    # Each jump of the clock is a halt, which extends the agreement. Its parties may have to end it.
    shown = plant.net.get(0, f"/v1/agreements/{record.agreement}")
    extension = (shown["end"] - shown["start"]) / 1000 / DAY - TERM_DAYS
    if not 0 < extension <= HALT_ALLOWANCE_DAYS + plant.day() / 4:
        raise StepError(f"halts have extended the agreement by {extension:.0f} days")
    for key in (CUSTOMER, OWNER) if shown["status"] == "active" else ():
        plant.weft.run("agree", "settle", record.agreement, "--refund", "--key", key).ok()
    show = ("agree", "show", record.agreement)
    poll("the end of the agreement", lambda: plant.weft.value(*show)["status"] == "ended")
    record.customer_funds -= plant.bill()
    plant.start_billing()


def _check_backlog_report(plant: Plant) -> str | None:
    doctor = plant.weft.run("doctor", "--gateway", plant.gateway_url)
    is_reported = doctor.code == 1 and b"has waited" in doctor.out
    return None if is_reported else f"weft doctor misses the waiting readings: {doctor.out!r}"


def _check_gateway_time(plant: Plant) -> str | None:
    device = PUBLIC.split("/", maxsplit=1)[0]
    headers = {"Authorization": f"Bearer {plant.record.tokens[device]}"}
    answer = json.loads(ask(plant.gateway_url, "GET", f"/time/{device}", headers).body)
    is_on_time = abs(answer.get("time", 0) / 1000 - plant.clock.now()) < CLOCK_TOLERANCE
    return None if is_on_time else f"the gateway has not followed the step: {answer}"


def _wait_for_signing(plant: Plant, node: int) -> None:
    """A validator without signing memory waits for 64 rounds, which the test shortens."""
    net = plant.net
    end = time.monotonic() + plant.weft.patience
    while net.failed_checks(node) and time.monotonic() < end:
        if net.finality(node)["signing"] == "observer" and net.finality(node)["committed"]:
            plant.clock.advance(1)
        time.sleep(0.1)
    net.settle()


def _step_beyond_bound(plant: Plant, span: float) -> None:
    """Each validator must report the step, and keep the ledger time where it is."""
    net = plant.net
    before = plant.clock.now()
    plant.clock.step(span)
    for node in net.validators:

        def check_report(node: int = node) -> str | None:
            is_reported = any("clock" in str(check) for check in net.failed_checks(node))
            return None if is_reported else f"node {node} reports no step of its clock"

        require(plant, check_report)
    committed = net.finality(0)["committed"]
    net.run_rounds(BANK, lambda: net.finality(0)["committed"] > committed + 20)
    moved = net.finality(0)["time"] / 1000 - before
    if moved > plant.clock.now() - span - before + CLOCK_TOLERANCE:
        raise StepError(f"the ledger time has followed the step by {moved:.0f} s")


def _delete(plant: Plant, *patterns: str) -> None:
    for path in [path for pattern in patterns for path in plant.folder.glob(pattern)]:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
