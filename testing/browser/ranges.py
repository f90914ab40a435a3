"""Browser checks of a counted stream: its range proof, a dropped file, a bundle and a member."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import reports
from playwright.sync_api import expect
from program import Weft, ask, poll
from quiet import Screen, expect_text, press, rows

DEV = "dev --nodes 1 --quiet --api-port 28265"
# A reading that must stay text, and must not widen the page.
MARKUP = "<img src=x>" + "W" * 60
READINGS = [MARKUP, *(f"-18.{at % 7}" for at in range(58)), "4.5"]
VERIFIED = f"{len(READINGS)} readings verified in this browser"
DROP = """([name, bytes]) => {
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File([new Uint8Array(bytes)], name));
  const event = new DragEvent("drop", { dataTransfer, bubbles: true });
  document.querySelector("h1").dispatchEvent(event);
}"""


def check(program: Path, screens: Callable[[str], Iterator[Screen]]) -> None:
    """Counts a stream of the gateway, then runs all checks on each screen."""
    with tempfile.TemporaryDirectory(prefix="weft-browser-") as folder:
        weft = Weft(program, Path(folder))
        with weft.serve("ready", *DEV.split()) as dev:
            url = dev.ready["nodes"][0]["api"]
            weft.use(url)
            key = dev.ready["accounts"][0]["key"]
            member = upload(weft, key, dev.ready["gateway"]["http"], url)
            digests = post_digests(weft, key)
            report = reports.write(weft, key)
            for screen in screens(url):
                check_file(screen, check_stream(screen))
                reports.check_file(screen, report)
                reports.check_page(screen, report)
                check_bundle(screen, member)
                check_content(screen, weft.folder / "report.txt", digests)


def upload(weft: Weft, key: str, gateway: str, url: str) -> str:
    """Sends the readings so quickly that the gateway bundles them. Returns the id of a member."""
    [device] = weft.run("--json", "device", "new", "freezer").ok().lines()
    weft.run("count", "start", "freezer/temp", "--key", key).ok()
    headers = {"Authorization": f"Bearer {device['token']}"}

    def send(text: str) -> bool:
        return ask(gateway, "POST", "/up/freezer/temp", headers, text.encode()).status < 300

    poll("the new device", lambda: send(READINGS[0]))
    assert all(map(send, READINGS[1:]))

    def ids() -> list[str]:
        answer = ask(url, "GET", "/v1/readings?stream=freezer/temp&final=1&limit=100")
        return [reading["id"] for reading in json.loads(answer.body).get("readings", [])]

    poll("the final readings", lambda: len(ids()) == len(READINGS))
    return ids()[-2]


def post_digests(weft: Weft, key: str) -> list[str]:
    """Posts a plain and a blinded digest of one file, and returns the ids."""
    (weft.folder / "report.txt").write_text("passed")
    post = ("post", "reports", "--key", key, "--digest", "report.txt")
    return [weft.value(*post, *flags)["id"] for flags in (("--no-blind",), ())]


def check_content(screen: Screen, file: Path, digests: list[str]) -> None:
    """The page of a digest accepts its file, with its salt if it is blinded, and no other."""
    page = screen.page
    for number, digest in enumerate(digests):
        screen.open(f"tx/{digest}")
        press(page, "Verify in this browser")
        page.locator("input[name=content]").set_input_files(file)
        if number == 1:
            expect_text(page, "Select the salt of the file, too.")
            page.locator("input[name=salt]").set_input_files(f"{file}.salt")
        expect_text(page, "✓ The proof has the digest of this file")
        screen.done(f"digest-{number}")
        page.locator("input[name=content]").set_input_files(file.parent / "report.txt.salt")
        expect_text(page, "✗ The proof has no digest of this file")


def check_stream(screen: Screen) -> bytes:
    """The page of the stream proves all readings. Returns the downloaded file."""
    page = screen.page
    screen.open("stream/freezer%2Ftemp")
    press(page, "Prove the selected range")
    expect(page.locator(".verdict")).to_contain_text(VERIFIED)
    expect(rows(page, "Proven readings").first).to_contain_text(MARKUP)
    expect(page.locator(".report .figures dd")).to_contain_text(["-18.6", "4.5"])
    screen.done("range-of-stream", statuses=(503,))
    with page.expect_download() as download:
        page.get_by_role("button", name="Download proof").click()
    return Path(download.value.path()).read_bytes()


def check_file(screen: Screen, file: bytes) -> None:
    """A dropped file shows its readings, and a file with a changed reading shows none."""
    page = screen.page
    screen.open("range")
    expect_text(page, "No range proof")
    page.evaluate(DROP, ["freezer.range", list(file)])
    expect(page.locator(".verdict")).to_contain_text(VERIFIED)
    press(page, "Later")
    press(page, "Later")
    expect(rows(page, "Proven readings").last).to_contain_text("4.5")
    screen.done("range-file")
    page.evaluate(DROP, ["changed.range", list(file.replace(b"\x03\x004.5", b"\x03\x00-19"))])
    expect(page.locator(".verdict.bad")).to_contain_text("missing, added or altered")
    expect(rows(page, "Proven readings")).to_have_count(0)
    screen.done("range-file-changed")


def check_bundle(screen: Screen, member: str) -> None:
    """A member and its bundle have pages and proofs."""
    page = screen.page
    screen.open(f"tx/{member}")
    press(page, "Verify in this browser")
    expect(page.locator(".verdict.good")).to_contain_text("no other member of the bundle")
    screen.done("member")
    page.locator("dd", has_text=", member").get_by_role("link").click()
    expect(rows(page, "Members").first).to_contain_text("freezer/temp")
    press(page, "Verify in this browser")
    expect(page.locator(".verdict.good")).to_contain_text("a bundle of")
    screen.done("bundle")
