"""Browser checks of a report: as a file without a network, in print, and on the proof page."""

from __future__ import annotations

import math
import re
from pathlib import Path

from playwright.sync_api import Page, expect
from program import Weft
from quiet import Screen, rows

MARKUP = "</title><img src=x>"
# 1 December 2025, and the steps of ten minutes that are missing or warm.
START_S = 1_764_547_200
HOLE = range(9 * 144 + 49, 9 * 144 + 84)
THAW = range(19 * 144 + 84, 19 * 144 + 90)
FINDINGS = (
    "6 h without a reading, from 2025-12-10 08:00 to 14:00",
    "1 h outside the limits, from 2025-12-20 14:00 to 15:00, reaching -6.5 °C",
)
PAGES_MAX = 2


def write(weft: Weft, key: str) -> Path:
    """Imports a month, and returns its report. A forged copy and a bare proof lie beside it."""
    lines = ["time,temp"]
    for step in range(31 * 144):
        if step not in HOLE:
            value = -6.5 if step in THAW else -18 + math.sin(step / 20)
            lines.append(f"{START_S + step * 600},{value:.1f}")
    (weft.folder / "month.csv").write_text("\n".join(lines))
    stream = ("cellar/temp", "--key", key)
    weft.run("post", *stream, "--csv=month.csv", "--time=time", "--batch", "--counted").ok()
    weft.run("proof", *stream, "--out=month.range").ok()
    choices = ("--since=2025-12-01", "--until=2026-01-01", "--max=-15", "--unit=°C")
    weft.run("proof", *stream, *choices, "--title", MARKUP, "--out=month.html").ok()
    file = weft.folder / "month.html"
    file.with_stem("forged").write_text(file.read_text().replace("<dd>-6.5", "<dd>-16.5"))
    return file


def check_file(screen: Screen, file: Path) -> None:
    """The first screen has the findings, with and without scripts, and a change turns it red."""
    browser = screen.page.context.browser
    assert browser
    for has_scripts in (True, False):
        with browser.new_context(
            viewport=screen.page.viewport_size, offline=True, java_script_enabled=has_scripts
        ) as context:
            page = context.new_page()
            page.goto(file.as_uri())
            status = page.get_by_role("status")
            expect(status).to_contain_text("passed" if has_scripts else "has not run")
            for finding in FINDINGS:
                expect(page.locator(".result")).to_contain_text(finding)
            if has_scripts:
                check_layout(page)
                page.goto(file.with_stem("forged").as_uri())
                expect(status).to_contain_text("FAILED")


def check_layout(page: Page) -> None:
    """Result and chart need no scrolling, markup is text, and the printout is short."""
    for part in (".result", ".chart"):
        expect(page.locator(part)).to_be_in_viewport(ratio=0.99)
    expect(page.locator("header")).to_contain_text(MARKUP)
    assert page.evaluate("() => document.documentElement.scrollWidth <= innerWidth")
    for paper in ("A4", "Letter"):
        assert 0 < len(re.findall(rb"/Type /Page\b", page.pdf(format=paper))) <= PAGES_MAX


def check_page(screen: Screen, file: Path) -> None:
    """The proof page shows the same gap for report and bare proof, and refuses the forgery."""
    page = screen.page
    screen.open("range")
    chooser = page.locator("input[type=file]").first
    chooser.set_input_files(file.with_suffix(".range"))
    expect(page.locator(".result")).to_contain_text(FINDINGS[0])
    chooser.set_input_files(file)
    for text in (MARKUP, *FINDINGS):
        expect(page.locator(".report")).to_contain_text(text)
    screen.done("report")
    chooser.set_input_files(file.with_stem("forged"))
    expect(page.locator(".verdict.bad")).to_contain_text("The report was changed")
    expect(rows(page, "Proven readings")).to_have_count(0)
    screen.done("report-forged")
