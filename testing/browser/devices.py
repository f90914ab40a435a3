"""Browser checks of the label page: verified state, altered proofs, Grants, receipts and a sale."""

from __future__ import annotations

import shlex
import struct
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from playwright.sync_api import Page, Route, expect
from program import Weft, ask
from quiet import Screen, expect_text, press, rows
from quiet_network import QuietNetwork

VERIFIED = "verified in this page against the committee"
PROOFS = "**/v1/proofs/objects/device/*"
GOVERNOR = "net/node0/node"


class Fleet:
    """Network for members. Acme made the devices, and Ann owns them."""

    def __init__(self, weft: Weft) -> None:
        self.weft, self.network = weft, QuietNetwork(weft)
        self.addresses: dict[str, str] = {}

    def run(self, line: str, key: str) -> dict[str, str]:
        """Runs a command. `{name}` is the address of an account."""
        words = shlex.split(line.format(**self.addresses))
        return dict(self.weft.value(*words, "--key", f"{key}.key"))

    def fill(self) -> None:
        """Creates the accounts, two devices, a Grant between them, and two receipt roots."""
        self.run("post start --data 1", "net/faucet")
        self.run("network upgrade --yes", GOVERNOR)
        self.addresses["plant"] = self.run("address", "net/faucet")["address"]
        for name in ("acme", "lock", "pump"):
            self.weft.run("key", "new", f"{name}.key").ok()
        for name in ("acme", "lock", "pump", "ann", "eve"):
            self.addresses[name] = self.run("address", name)["address"]
        for name, role in (("acme", "manufacturer/Acme"), ("ann", "owner"), ("eve", "lab")):
            self.run(f"send {{{name}}} 500000", "net/faucet")
            self.run(f"org add {{{name}}} --role {role}", "net/faucet")
        self.run("org add {acme} --role manufacturer/False", "eve")
        self.run("network set members {plant} --yes", GOVERNOR)
        (self.weft.folder / "batch.csv").write_text(self.addresses["lock"])
        self.run("device batch batch.csv --model acme/t100 --out proofs.csv", "acme")
        self.run("device claim --device-key lock.key --proof proofs.csv", "ann")
        self.run("device claim --device-key pump.key", "ann")
        self.run("grant create {lock} --to {pump} --command 'open/*' --until 30d", "ann")
        for first, count, root, previous in ((0, 3, 0xAB, 0), (3, 1, 0x41, 0x42)):
            record = struct.pack("<QI", first, count) + bytes([root] * 32 + [previous] * 32)
            (self.weft.folder / "root").write_bytes(record)
            self.run("post access --file root --content-type 65002", "ann")

    def proof(self, name: str) -> bytes:
        """Returns the state proof of a device, once the node has one."""
        path = f"/v1/proofs/objects/device/{self.addresses[name]}"
        while (answer := ask(self.network.url, "GET", path)).status == 503:
            time.sleep(0.25)
        return answer.body

    def run_shown(self, page: Page, start: str, key: str, **values: str) -> None:
        """Runs the command that the page shows, with values for its placeholders."""
        words = shlex.split(page.locator("pre", has_text=f"weft {start}").inner_text())
        self.weft.run(*(values.get(word, word) for word in words[1:]), "--key", f"{key}.key").ok()


def check(program: Path, screens: Callable[[str], Iterator[Screen]]) -> None:
    """Runs the checks on each screen, and the story of a sale on one phone."""
    with tempfile.TemporaryDirectory(prefix="weft-browser-") as folder:
        fleet = Fleet(Weft(program, Path(folder)))
        with fleet.network.serve("open"):
            fleet.fill()
            for screen in screens(fleet.network.url):
                check_label(screen, fleet)
                check_access(screen)
                check_false_proofs(screen, fleet)
                check_links(screen, fleet)
            for screen in screens(fleet.network.url):
                if screen.name == "phone-light":
                    check_story(screen, fleet)
        with fleet.network.serve("tokens"):
            for screen in screens(fleet.network.url):
                screen.open(f"device/{fleet.addresses['lock']}")
                for text in ("Not verified", "Owner number 2", "requires a reader token"):
                    expect_text(screen.page, text)
                screen.done("device-token", (401,))


def check_label(screen: Screen, fleet: Fleet) -> None:
    """The page shows state, history, Grants and roots."""
    page = screen.page
    fleet.proof("lock")
    screen.open(f"device/{fleet.addresses['lock']}")
    wait_for_verdict(screen, "label page")
    for text in (VERIFIED, "acme/t100", "Acme, tweft1", "not for sale", "No requests", page.url):
        expect_text(page, text)
    expect(page.get_by_role("img", name="QR code")).to_be_visible()
    expect(rows(page, "History")).to_contain_text(["claim device"])
    expect(rows(page, "Grants")).to_contain_text(["command open/*"])
    expect(rows(page, "Receipt roots")).to_contain_text(["41414141…414141", "0 to 2"])
    screen.done("device", (503,))
    page.emulate_media(media="print")
    expect(page.locator("body")).to_have_text(page.url, use_inner_text=True)
    page.emulate_media(media="screen")


def wait_for_verdict(screen: Screen, name: str) -> None:
    """Prints the time from the navigation to a verified state, in ms."""
    shown = "() => document.querySelector('.verdict.good') && performance.now()"
    took_ms = screen.page.wait_for_function(shown).json_value()
    print(f"       {screen.name:<12} {name} verified after {took_ms:.0f} ms")


def check_access(screen: Screen) -> None:
    """The browser runs the access check on a state proof."""
    page = screen.page
    press(page, "Check")
    for scope, result in (("close", "✗ Denied"), ("open/door", "✓ Allowed")):
        page.get_by_label("Stream or command").fill(scope)
        press(page, "Check access")
        expect(page.locator(".result")).to_contain_text(result)
    screen.done("device-access", (503,))


def check_false_proofs(screen: Screen, fleet: Fleet) -> None:
    """A proof with one altered byte, or of another device, gives an error and no state."""
    page, proof = screen.page, fleet.proof("lock")
    places = (20, len(proof) // 2, proof.index(b"acme/t100"), len(proof) - 1)
    altered = [proof[:at] + bytes([proof[at] ^ 1]) + proof[at + 1 :] for at in places]
    cases = [(body, "invalid proof") for body in altered]
    for body, cause in [(fleet.proof("pump"), "proof of another device"), *cases]:
        page.route(PROOFS, answer_with(body))
        page.reload()
        expect(page.get_by_role("alert")).to_contain_text(cause)
        expect(page.locator("main")).not_to_contain_text("acme/")
        page.unroute(PROOFS)
    screen.done("device-altered")


def answer_with(body: bytes) -> Callable[[Route], None]:
    """Returns a handler that replaces the answer of the node."""
    return lambda route: route.fulfill(body=body)


def check_links(screen: Screen, fleet: Fleet) -> None:
    """The owner's page leads to a device, and its history to the transaction with its summary."""
    page, pump = screen.page, fleet.addresses["pump"]
    screen.open(f"account/{fleet.addresses['ann']}")
    expect(rows(page, "History").first).to_be_visible()
    expect_text(page, "claim device tweft1")
    screen.done("device-owner")
    rows(page, "Devices").locator(f'a[href$="{pump}"]').click()
    expect_text(page, VERIFIED)
    rows(page, "History").locator('a[href^="#/tx/"]').click()
    press(page, "Verify in this browser")
    expect(page.locator(".verdict.good")).to_contain_text(f"claim device {pump}")
    expect(page.locator(".facts").first).to_contain_text(f"claim device {pump}")
    screen.done("device-transaction", (503,))
    screen.open(f"device/{fleet.addresses['eve']}")
    expect_text(page, "is not claimed")
    screen.done("device-unknown", (404,))


def check_story(screen: Screen, fleet: Fleet) -> None:
    """Eve requests access, Ann approves, and Eve buys the device: by the commands of the page."""
    page = screen.page
    screen.open(f"device/{fleet.addresses['lock']}")
    fleet.run_shown(page, "grant request", "eve")
    page.reload()
    press(page, "Approve")
    screen.done("device-request", (503,))
    fleet.run_shown(page, "grant approve", "ann")
    page.reload()
    rows(page, "Grants").filter(has_text="read *").get_by_role("button", name="Check").click()
    press(page, "Check access")
    expect(page.locator(".result")).to_contain_text("only a node can check")
    press(page, "Sell")
    fleet.run_shown(page, "device sell", "ann", AMOUNT="5000")
    expect_text(page, "5,000 base units, for anyone")
    press(page, "Buy")
    screen.done("device-for-sale", (503,))
    fleet.run_shown(page, "device buy", "eve")
    for text in ("Owner number 2", "No grants"):
        expect_text(page, text)
    press(page, "Disable")
    fleet.run_shown(page, "device off", "eve")
    expect_text(page, "disabled: maintenance")
    page.clock.set_fixed_time(time.time() + 3600)
    expect_text(page, "the device may have changed")
    screen.done("device-sold", (503,))
