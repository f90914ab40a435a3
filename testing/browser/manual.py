"""Takes the pictures of the manual, at a real site with made-up readings.

PYTHONPATH=testing/support target/playwright/bin/python testing/browser/manual.py PROGRAM FOLDER

Reduce the pictures to a palette before you commit them to docs/pictures.
"""

from __future__ import annotations

import math
import shutil
import sys
import tempfile
import time
from pathlib import Path

from console_site import PATIENCE_MS, Site
from playwright.sync_api import Page, sync_playwright

WIDTH = 1000
INTERVAL_S = 600
READINGS = 144
# Time for a page to draw its charts.
DRAW_MS = 4000


def day(mean: float, swing: float, period: float) -> dict[int, float]:
    """Returns the values of a day, by their age in intervals."""
    return {
        age: round(mean + swing * (math.sin(age / period) + math.sin(age * 1.3) / 6), 1)
        for age in range(READINGS)
    }


def add_sensor(site: Site, stream: str, unit: str, values: dict[int, float]) -> None:
    """Adds the device of a stream, and sends its readings."""
    device, field = stream.split("/")
    token = site.call("POST", "devices", {"name": device})["token"]
    now = int(time.time())
    for age in sorted(values, reverse=True):
        record = {"n": field, "u": unit, "t": now - age * INTERVAL_S, "v": values[age]}
        site.send(token, stream, [record])


def fill(site: Site) -> None:
    """Adds a freezer that thaws, a cold room with a gap, and a heater with a switch."""
    thaw = dict(enumerate([-6.5, -7.9, -9.8, -12.2, -14.6, -16.9]))
    add_sensor(site, "freezer/temp", "Cel", day(-18.5, 0.8, 3) | thaw)
    cold = day(-18.3, 0.6, 4) | {110 + age: value for age, value in thaw.items()}
    add_sensor(site, "cold-room/temp", "Cel", {a: v for a, v in cold.items() if not 30 < a < 66})
    add_sensor(site, "heater/temp", "Cel", day(20.5, 1.5, 16))
    site.weft.run("command", "define", "heater", "power", "--values", "on,off").ok()
    site.weft.run("alarm", "add", "thaw", "freezer/temp", "--above", "-15").ok()


def save(page: Page, path: Path, height: int) -> None:
    """Saves the top of the page."""
    page.set_viewport_size({"width": WIDTH, "height": height})
    page.wait_for_timeout(DRAW_MS)
    page.screenshot(path=path)


def take_pictures(site: Site, page: Page, folder: Path) -> None:
    """Visits a report, the console, and the page of a guest."""
    report = site.weft.folder / "report.html"
    site.weft.run("proof", "cold-room/temp", "--since=24h", "--max=-15", f"--out={report}").ok()
    page.goto(report.as_uri())
    save(page, folder / "report.png", 930)

    page.goto(site.weft.run("login", "--browser").ok().out.decode().split()[0])
    save(page, folder / "home.png", 472)
    page.goto(f"{site.url}/console#/device/freezer")
    save(page, folder / "console.png", 874)
    page.goto(f"{site.url}/console#/device/cold-room?range=24h")
    save(page, folder / "chart.png", 762)
    page.get_by_role("link", name="Add", exact=True).click()
    page.get_by_label("Name", exact=True).fill("hall")
    page.get_by_role("button", name="Add device").click()
    page.get_by_role("group", name="Password").wait_for()
    save(page, folder / "connect.png", 760)

    share = site.weft.run("share", "heater", "--link", "--since=1d", "--until=3d", "--commands")
    page.goto(share.ok().out.decode().split()[1])
    save(page, folder / "guest.png", 884)


def main() -> None:
    """Runs a site and a browser."""
    program, folder = (Path(argument).resolve() for argument in sys.argv[1:])
    with tempfile.TemporaryDirectory() as work, sync_playwright() as playwright:
        site = Site(program, Path(work) / "acme")
        # The pictures show the default ports.
        with site.weft.serve("ready", "up", "--name", "acme"):
            site.url = (site.weft.folder / "site/site.url").read_text().split()[0]
            fill(site)
            browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
            page = browser.new_page(ignore_https_errors=True, timezone_id="UTC")
            page.set_default_timeout(PATIENCE_MS)
            take_pictures(site, page, folder)


if __name__ == "__main__":
    main()
