"""Browser checks of the trace page: a valid file, a changed file, and other files."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from playwright.sync_api import Locator, Page, expect
from program import Weft
from quiet import Screen, expect_text, press, rows

DEV = "dev --nodes 1 --quiet --api-port 27265"
HEADER = "time,step,gtin,lot,quantity,unit,container,location,to,process,logger,text"
CROP, PUNNETS = "09521321100022,FIELD7", "09521321100015,B1217"
PALLET = "095213210000000032"
# A place whose name must stay text, and must not widen the page.
MARKUP = "<img src=x>" + "W" * 60
# With the 7 other events of the lot, the trace has 200.
SALES = 193


def check(program: Path, screens: Callable[[str], Iterator[Screen]]) -> None:
    """Saves the trace of three companies, then runs all checks on each screen."""
    with tempfile.TemporaryDirectory(prefix="weft-browser-") as folder:
        weft = Weft(program, Path(folder))
        with weft.serve("ready", *DEV.split()) as dev:
            url, owner = dev.ready["nodes"][0]["api"], dev.ready["accounts"][0]
            weft.use(url)
            save_files(weft, owner, dev.ready["gateway"]["http"])
            for screen in screens(url):
                check_valid(screen, weft.folder)
                check_changed(screen, weft.folder)
                check_other_files(screen, weft.folder)


def spreadsheets(issuer: str) -> dict[str, list[str]]:
    """Returns the rows of each company."""
    sales = [
        f"2025-12-18 {8 + at // 60:02}:{at % 60:02},retail_selling,{PUNNETS},1,,,Till {at},,,,"
        for at in range(SALES)
    ]
    return {
        "farm": [f"2025-12-17 06:40,commissioning,{CROP},480,KGM,,{MARKUP},,,,"],
        "packer": [
            ",describe,09521321100015,,,,,,,,,raspberries 125 g",
            f"2025-12-17 10:00,installing,,,,,{PALLET},,,,weft:{issuer}/logger-7/temp,",
            f"2025-12-17 11:00,input,{CROP},30,KGM,,Packhouse,,run-41,,",
            f"2025-12-17 11:05,output,{PUNNETS},240,,,Packhouse,,run-41,,",
            f"2025-12-17 12:10,packing,{PUNNETS},200,,{PALLET},,,,,",
            f"2025-12-17 12:20,packing,,Nuts 3,10,,{PALLET},,,,,",
            f"2025-12-17 14:00,shipping,,,,,{PALLET},,Shop North,,,",
        ],
        "north": [
            f"2025-12-17 16:10,receiving,,,,,{PALLET},Shop North,,,,",
            f"2025-12-17 17:00,unpacking,,,,,{PALLET},Shop North,,,,",
            *sales,
        ],
    }


def save_files(weft: Weft, owner: dict[str, str], gateway: str) -> None:
    """Writes the trace file of the shop, a changed copy and a cut copy."""
    sheets, key = spreadsheets(owner["address"]), ("--key", owner["key"])
    for company in sheets:
        weft.run("device", "new", company, "--company", "--gateway", gateway, *key).ok()
    for company, lines in sheets.items():
        capture = ["trace", "capture", "-", "--zone", "UTC", "--company", company]
        if company != "north":
            weft.run("trace", "share", company, "north", *key).ok()
            capture += ["--share", "north"]
        weft.run(*capture, stdin="\n".join([HEADER, *lines])).ok()
    weft.run("trace", "B1217", "--company=north", "--contact", "--sensors", "--out=lot.trace").ok()
    text = (weft.folder / "lot.trace").read_text()
    changed = text.replace("Till%20150", "Moon").replace('"notes": [', '"notes": ["all is well"')
    (weft.folder / "changed.trace").write_text(changed)
    (weft.folder / "cut.trace").write_text(text[: len(text) // 2])


def events(page: Page, company: str) -> Locator:
    """Returns the entries in the timeline of a company."""
    return page.get_by_role("list", name=f"Events of {company}").locator("summary")


def check_valid(screen: Screen, folder: Path) -> None:
    """Each event is verified and shown under its company, and no request contains the file."""
    page = screen.page
    screen.open("trace")
    expect_text(page, "No trace file")
    screen.done("trace-empty")
    requests: list[str] = []
    page.on("request", lambda sent: requests.append(f"{sent.method} {sent.url.split('/', 3)[3]}"))
    page.get_by_label("Trace file").set_input_files(folder / "lot.trace")
    expect_text(page, "200 events verified in this browser")
    expect(page.get_by_role("heading", name="raspberries 125 g")).to_be_visible()
    expect(events(page, "farm")).to_contain_text([f"480 KGM of FIELD7 at {MARKUP}"])
    expect(events(page, "packer").last).to_contain_text("200 to Shop North")
    expect(rows(page, "Loggers")).to_contain_text(["logger-7/temp"])
    expect(rows(page, "Contacts")).to_contain_text(["Nuts 3"])
    events(page, "packer").last.click()
    expect(page.locator("details[open] pre")).to_contain_text('"bizStep": "shipping"')
    screen.done("trace-200-events-verified")
    press(page, "Show 183 more")
    expect(page.locator(".journey .proved")).to_have_count(200)
    allowed = ("GET explorer/", "GET layout.js", "GET v1/genesis")
    assert all(line.startswith(allowed) and "?" not in line for line in requests), requests


def check_changed(screen: Screen, folder: Path) -> None:
    """A changed event is marked, also beyond the first rows, and an added note has no proof."""
    page = screen.page
    page.get_by_label("Trace file").set_input_files(folder / "changed.trace")
    expect(page.locator(".verdict.bad")).to_contain_text("199 of 200 events")
    expect(events(page, "north").filter(has_text="not proved")).to_contain_text(["1 at Moon"])
    expect(page.locator(".panel", has_text="all is well")).to_contain_text("not covered by proofs")
    screen.done("trace-changed-event-marked")


def check_other_files(screen: Screen, folder: Path) -> None:
    """An unreadable file gives its reason, and removes the earlier trace."""
    page = screen.page
    for file, text in (("cut.trace", "damaged"), ("weft-dev/genesis.toml", "not a trace file")):
        page.get_by_label("Trace file").set_input_files(folder / file)
        expect(page.locator(".verdict.bad")).to_contain_text(text)
        expect(page.locator(".journey")).to_have_count(0)
    screen.done("trace-other-file")
