"""Browser checks of the page of an agreement: a trip on `weft dev`, altered steps, and links."""

from __future__ import annotations

import base64
import shlex
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from devices import VERIFIED, answer_with, wait_for_verdict
from playwright.sync_api import Route, expect
from program import Server, Weft, ask
from quiet import Screen, expect_text, press, rows

STEPS = "**/v1/agreements/*/steps?*"
PROOFS = "**/v1/proofs/objects/agreement/*"
DEV = "dev --nodes 1 --quiet --api-port 25265"
PROPOSE = (
    "agree new cold-chain --profile gdp-2-8 --allow 30m --tolerate 10m --pay 120000"
    " --arrival-by 3d --to {seller} --arbiter {lab} --sensor {box}/box-7/temp"
)
# More readings than the chart has points, and more steps than the time line lists at first.
LOGGED_READINGS = 2400
SINGLE_READINGS = 16
# A reading that would be markup, and that reverses the direction of the text after it.
HOSTILE = "<i>x</i>\u202e"


class Trip:
    """Shipment of the device `box`, which also measures its temperature."""

    def __init__(self, weft: Weft) -> None:
        self.weft = weft
        self.url = self.id = self.proposal = ""
        self.keys = {"box": "box.key"}
        self.addresses: dict[str, str] = {}

    def serve(self, readers: str) -> Server:
        """Starts the network, with this value of `api.readers`."""
        dev = self.weft.serve("ready", *DEV.split(), "--set", f"api.readers={readers}")
        self.url = dev.ready["nodes"][0]["api"]
        self.weft.use(self.url)
        for name, account in zip(("buyer", "seller", "lab"), dev.ready["accounts"]):
            self.keys[name], self.addresses[name] = account["key"], account["address"]
        return dev

    def run(self, line: str, name: str) -> list[Any]:
        """Runs a command with the key of an account. `{name}` is the address of an account."""
        words = shlex.split(line.format(id=self.id, **self.addresses))
        return self.weft.run("--json", *words, "--key", self.keys[name]).ok().lines()

    def propose(self) -> None:
        """Creates the agreement of the trip, and another that stays a proposal."""
        self.weft.run("key", "new", "box.key").ok()
        self.addresses["box"] = self.run("address", "box")[0]["address"]
        self.run("device claim --device-key box.key", "seller")
        # The first body of an account needs 1,024 times the work, so a small one goes first.
        self.run("post start --data 1", "buyer")
        self.id = self.run(PROPOSE + " --goods {box}", "buyer")[0]["agreement"]
        self.proposal = self.run(PROPOSE, "buyer")[0]["agreement"]

    def report(self) -> None:
        """Reports single readings, and then a log with one reading above the limit."""
        for value in [HOSTILE] + [f"4.{index % 10}" for index in range(SINGLE_READINGS)]:
            self.run(f"agree report {{id}} {value}", "box")
        now_ms = time.time_ns() // 1_000_000
        log = [f"{now_ms + at},{9.5 if at == 777 else 5}\n" for at in range(LOGGED_READINGS)]
        (self.weft.folder / "log.csv").write_text("time,temp\n" + "".join(log))
        self.run("agree report {id} --readings log.csv", "box")

    def proof(self, agreement: str) -> bytes:
        """Returns the state proof of an agreement. The node waits for a certificate."""
        path = f"/v1/proofs/objects/agreement/{agreement}"
        while (answer := ask(self.url, "GET", path)).status == 503:
            pass
        return answer.body


def check(program: Path, screens: Callable[[str], Iterator[Screen]]) -> None:
    """Follows a trip on one phone, and runs the other checks on each screen."""
    with tempfile.TemporaryDirectory(prefix="weft-browser-") as folder:
        trip = Trip(Weft(program, Path(folder)))
        with trip.serve("open"):
            trip.propose()
            for screen in screens(trip.url):
                if screen.name == "phone-light":
                    check_start(screen, trip)
            for screen in screens(trip.url):
                check_active(screen, trip)
                check_pruned(screen)
                check_links(screen, trip)
            for screen in screens(trip.url):
                if screen.name == "phone-light":
                    check_alerts(screen, trip)
                    check_end(screen, trip)
                    check_false_data(screen, trip)
                check_ended(screen, trip)
        with trip.serve("tokens"):
            for screen in screens(trip.url):
                if screen.name == "phone-light":
                    check_token(screen, trip)


def check_alerts(screen: Screen, trip: Trip) -> None:
    """Without any step, the page shows an open gap and a disabled sensor."""
    agreement = trip.run(PROPOSE + " --max-gap 4s", "buyer")[0]["agreement"]
    trip.run(f"agree accept {agreement} --yes", "seller")
    screen.open(f"agreement/{agreement}")
    alerts = screen.page.get_by_role("status", name="Alerts")
    expect(alerts).to_contain_text("no reading has counted for", timeout=30_000)
    trip.run("device off {box}", "seller")
    expect(alerts).to_contain_text("the device is disabled", timeout=30_000)
    screen.done("agreement-alerts", (503,))
    trip.run("device on {box}", "seller")
    for party in ("buyer", "seller"):
        trip.run(f"agree settle {agreement} --refund", party)
    expect(alerts).to_be_hidden(timeout=30_000)


def check_start(screen: Screen, trip: Trip) -> None:
    """The page follows acceptance, readings and a vote without a reload."""
    page = screen.page
    screen.open(f"agreement/{trip.id}")
    for text in (VERIFIED, "must accept", "from 2.0 to 8.0 °C", "120,000 to the seller"):
        expect_text(page, text)
    screen.done("agreement-proposed", (503,))
    trip.run("agree accept {id} --yes", "seller")
    expect(page.locator(".outcome")).to_contain_text("Active")
    trip.report()
    trip.run("agree settle {id} --pay 0:1:60000", "buyer")
    expect(rows(page, "Votes")).to_contain_text(["pay 60,000 from buyer to seller"])
    screen.done("agreement-followed", (503,))


def check_active(screen: Screen, trip: Trip) -> None:
    """The page shows all parts of the agreement."""
    page = screen.page
    trip.proof(trip.id)
    screen.open(f"agreement/{trip.id}")
    wait_for_verdict(screen, "agreement page")
    count = LOGGED_READINGS + SINGLE_READINGS
    for text in (VERIFIED, f"{count:,} readings, lowest 4, highest 9.5", "latest reading"):
        expect_text(page, text)
    expect(page.locator(".chart .line")).to_have_count(1)
    expect(page.locator(".chart .limit")).to_have_count(2)
    expect(rows(page, "Parties")).to_contain_text(["120,000", "accepted"])
    expect(rows(page, "Devices")).to_contain_text(["locked"])
    expect(rows(page, "Arbiters")).to_have_count(1)
    expect(rows(page, "Sources")).to_contain_text(["box-7/temp"])
    press(page, "Show older")
    expect(rows(page, "Time line").last).to_contain_text("buyer proposes")
    press(page, "Without plain readings")
    events = ["votes to settle", "excursion: 9.5 °C", "<i>x</i>\ufffd", "starts", "accepts"]
    expect(rows(page, "Time line")).to_contain_text(events)
    screen.done("agreement-active", (503,))


def check_pruned(screen: Screen) -> None:
    """Without early steps, the page has the state only. This node is too new to prune steps."""
    page = screen.page
    page.route(STEPS, lambda route: route.fulfill(status=404, json={"code": "pruned"}))
    page.reload()
    for text in (VERIFIED, "lacks early steps", "120,000 to the seller", "latest reading"):
        expect_text(page, text)
    expect(page.get_by_role("heading", name="Time line")).to_have_count(0)
    expect(page.get_by_role("button", name="Download proof")).to_have_count(0)
    screen.done("agreement-pruned", (404, 503))
    page.unroute(STEPS)


def check_links(screen: Screen, trip: Trip) -> None:
    """Device, account, transaction and search lead to the agreement."""
    page = screen.page
    link, heading = page.locator(f'a[href="#/agreement/{trip.id}"]'), page.locator("h1")
    screen.open(f"device/{trip.addresses['box']}")
    expect(link).to_have_count(2)
    expect(page.get_by_role("button", name="Sell")).to_have_count(0)
    screen.done("agreement-device", (503,))
    screen.open(f"account/{trip.addresses['lab']}")
    expect(rows(page, "Agreements")).to_contain_text(["arbiter"] * 2)
    screen.done("agreement-account")
    link.click()
    for event, content in (("votes to", "vote to settle"), ("reading of", "readings of box-7/")):
        rows(page, "Time line").filter(has_text=event).first.get_by_role("link").click()
        press(page, "Verify in this browser")
        expect(page.locator(".verdict.good")).to_contain_text(content)
        screen.done("agreement-transaction", (503,))
        link.click()
    screen.open(f"agreement/{'ab' * 32}")
    expect_text(page, "No agreement")
    page.get_by_role("searchbox").fill(trip.proposal.upper())
    page.get_by_role("searchbox").press("Enter")
    expect_text(page, "must accept")
    expect(heading).to_have_text("Cold chain")
    screen.done("agreement-search", (404, 503))


def check_end(screen: Screen, trip: Trip) -> None:
    """The page outlasts an outage, follows the end, and saves the file of `weft agree save`."""
    page = screen.page
    screen.open(f"agreement/{trip.id}")
    expect_text(page, VERIFIED)
    page.route(PROOFS, lambda route: route.fulfill(status=502))
    expect(page.get_by_role("alert")).to_contain_text("shows the state of")
    trip.run("agree say {id} arrived", "buyer")
    page.unroute(PROOFS)
    expect_text(page, "Final state")
    with page.expect_download() as started:
        press(page, "Download proof")
    saved = str(started.value.path())
    verdict = trip.weft.value("verify", saved, "--committee", "weft-dev/genesis.toml")
    expect_text(page, f"got the same result (calls: {verdict['invocations']}).")
    screen.done("agreement-end", (502, 503))


def check_false_data(screen: Screen, trip: Trip) -> None:
    """One altered byte in a step or in the state proof gives an error and no data."""
    page, proof = screen.page, trip.proof(trip.id)
    altered = proof[:-99] + bytes([proof[-99] ^ 1]) + proof[-98:]
    cases = [
        (PROOFS, answer_with(altered), "invalid proof"),
        (PROOFS, answer_with(trip.proof(trip.proposal)), "the proof lacks"),
        # No module reads the commit of a step, so only the digest over all steps differs.
        (STEPS, alter_step(lambda _: 0), "a step is missing or altered"),
        (STEPS, alter_step(lambda step: step.index(b"4.0") + 2), "gives another answer"),
        (STEPS, alter_step(lambda step: step.index(b"4.0") + 3), "fuel, not"),
    ]
    for path, handler, cause in cases:
        page.route(path, handler)
        page.reload()
        expect(page.get_by_role("alert")).to_contain_text(cause)
        expect(page.locator("main")).not_to_contain_text("120,000")
        page.unroute(path)
    screen.done("agreement-altered")
    press(page, "Verify again")
    expect_text(page, "Final state")


def alter_step(find: Callable[[bytes], int]) -> Callable[[Route], None]:
    """Returns a handler that changes one bit of step 5, which has the reading 4.0."""

    def handle(route: Route) -> None:
        answer = route.fetch().json()
        for step in answer["steps"]:
            if step["number"] == 5:
                encoded = bytearray(base64.b64decode(step["bytes"]))
                encoded[find(bytes(encoded))] ^= 1
                step["bytes"] = base64.b64encode(encoded).decode()
        route.fulfill(json=answer)

    return handle


def check_ended(screen: Screen, trip: Trip) -> None:
    """An ended agreement has its result, its payments, and the terms from step 0."""
    page = screen.page
    screen.open(f"agreement/{trip.id}")
    for text in ("Final state", "Fulfilled", "120,000 to the seller", "released"):
        expect_text(page, text)
    last = rows(page, "Time line").first
    for text in ("states arrived", "pay 120,000 from buyer to seller", "transfer device 0"):
        expect(last).to_contain_text(text)
    expect(rows(page, "Parties").locator("[data-label=Received]")).to_have_text(["0", "120,000"])
    screen.done("agreement-ended")


def check_token(screen: Screen, trip: Trip) -> None:
    """A node with reader tokens asks for one."""
    screen.open(f"agreement/{trip.id}")
    expect_text(screen.page, "requires a reader token")
    screen.done("agreement-token", (401,))
