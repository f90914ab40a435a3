"""A real site for the checks of its console, and a browser tab that notices faults."""

from __future__ import annotations

import json
import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Literal
from urllib.parse import quote, urlsplit

import layout
from local_site import LocalSite
from playwright.sync_api import Browser, ConsoleMessage, Locator, Response, Route, expect
from program import Answer, Weft

PATIENCE_MS = 60_000
CLICKS_MAX = 6
# Text that must stay text, and must not widen a page.
MARKUP = "<img src=x onerror=alert(1)>" + "W" * 20
AXE = Path(__file__).parents[2] / "target/axe/node_modules/axe-core/axe.min.js"
SCREENS: list[tuple[int, Literal["light", "dark"]]] = [
    (390, "dark"),
    (1440, "light"),
    (390, "light"),
    (1440, "dark"),
]


class Site(LocalSite):
    """A site with free ports, whose requests have JSON."""

    def __init__(self, program: Path, folder: Path) -> None:
        super().__init__(Weft(program, folder), "--host=127.0.0.1")
        self.weft.environment["WEFT_SITE"] = str(folder / "site")

    def ask(self, secret: str, method: str, path: str, body: Any = None) -> Answer:
        """Sends a request with a bearer token."""
        return self.request(secret, method, path, None if body is None else json.dumps(body))

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """Returns the answer to a request of the owner, which must succeed."""
        route = path if path[0] == "/" else f"/site/v1/{path}"
        answer = self.ask(self.login(), method, route, body)
        assert answer.status < 300, answer
        return json.loads(answer.body or "null")

    def send(self, token: str, stream: str, reading: Any) -> None:
        """Sends a reading as a device."""
        answer = self.ask(token, "POST", f"/up/{quote(stream)}", reading)
        assert answer.status < 300, answer

    def take_command(self, device: str, token: str, wait_s: int = 30) -> str:
        """Returns the next command for a device; nothing if none arrives."""
        return self.ask(token, "DELETE", f"/dn/{device}/command?wait={wait_s}").body.decode()


@contextmanager
def other_server() -> Iterator[tuple[str, list[Any]]]:
    """Yields the URL of a server with an empty page, and the messages that it gets as a webhook."""
    messages: list[Any] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()

        def do_POST(self) -> None:
            messages.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.do_GET()

        def log_message(self, *_: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/", messages
        finally:
            server.shutdown()


@dataclass
class Run:
    """The browser and the options of a run, and the faults of its pages."""

    browser: Browser
    is_full: bool
    pictures: Path | None
    files: Path | None
    faults: list[str]


class Tab:
    """A browser without a login."""

    def __init__(self, run: Run, url: str) -> None:
        self.run = run
        self.clicks = 0
        self.looks = 0
        self.uses_keyboard = False
        self.requests: list[str] = []
        self.refused: list[str] = []
        self.page = run.browser.new_page(ignore_https_errors=True, timezone_id="Asia/Kolkata")
        self.page.set_default_timeout(PATIENCE_MS)
        self.page.on("pageerror", lambda error: run.faults.append(f"error: {error}"))
        self.page.on("console", self.handle_message)
        self.page.on("request", lambda request: self.requests.append(request.url))
        self.page.on("response", self.handle_response)
        if run.files:
            self.page.route(re.compile(r"/explorer/.*\.(js|css)$"), self.serve_file)
        layout.install(self.page)
        self.page.goto(url)

    def serve_file(self, route: Route) -> None:
        """Answers with the working copy of a file."""
        name = urlsplit(route.request.url).path.removeprefix("/explorer/")
        folder = "web" if name.startswith("console/") else "web/explorer"
        route.fulfill(path=f"{self.run.files}/{folder}/{name}")

    def handle_response(self, response: Response) -> None:
        """Records the requests that the site has closed to this browser."""
        if response.status in (401, 403):
            self.refused.append(response.url)

    def handle_message(self, message: ConsoleMessage) -> None:
        """Records errors, except those of requests, which the checks cause on purpose."""
        is_request = "Failed to load resource" in message.text or "CORS" in message.text
        if message.type == "error" and not is_request:
            self.run.faults.append(f"console: {message.text}")

    def open(self, route: str) -> None:
        """Opens a page of the console."""
        self.page.evaluate("route => { location.hash = route; }", f"#/{route}")

    def front(self) -> Locator:
        """The uppermost dialog, or else the page."""
        return self.page.locator("dialog[open], body:not(:has(dialog[open]))").last

    def region(self, name: str) -> Locator:
        """The panel with this heading."""
        return self.page.get_by_role("region", name=name, exact=True)

    def entry(self, text: str) -> Locator:
        """The entry of a list that has this text."""
        return self.front().get_by_role("listitem").filter(has_text=text)

    def controls(self) -> set[str]:
        """The texts of the visible buttons, tabs and headings of panels."""
        found = self.page.locator(":is(.button, .tabs a, .panel > header > h2):visible")
        return set(found.all_inner_texts())

    def reach(self, control: Locator) -> None:
        """Presses Tab until the control has the focus."""
        for _ in range(100):
            if control.evaluate("control => control === document.activeElement"):
                return
            self.page.keyboard.press("Tab")
        raise AssertionError(f"the keyboard does not reach {control}")

    def click(self, name: str, within: Locator | None = None) -> None:
        """Presses a button or a checkbox, or follows a link."""
        scope = within or self.front()
        link = scope.get_by_role("link", name=name, exact=True)
        box = scope.get_by_role("checkbox", name=name, exact=True)
        control = scope.get_by_role("button", name=name, exact=True).or_(link).or_(box).last
        self.clicks += 1
        if self.uses_keyboard:
            self.reach(control)
            self.page.keyboard.press("Enter")
        else:
            control.click()

    def fill(self, label: str, text: str) -> None:
        """Types into a field."""
        self.front().get_by_label(label, exact=True).fill(text)

    def choose(self, label: str, option: str) -> None:
        """Selects an option of a menu."""
        self.clicks += 1
        self.front().get_by_label(label, exact=True).select_option(label=option)

    def copy(self, name: str) -> str:
        """Returns a text that has a button to copy it."""
        return str(self.front().get_by_role("group", name=name).locator("code").inner_text())

    def try_command(self) -> None:
        """Runs the command that the page suggests for a first reading."""
        command = f"export no_proxy='*'; {self.copy('Command')}"
        subprocess.run(["sh", "-c", command], check=True, capture_output=True, timeout=60)

    def sees(self, text: str | re.Pattern[str]) -> None:
        """Waits for a text."""
        expect(self.front()).to_contain_text(text, use_inner_text=True)

    @contextmanager
    def job(self, name: str) -> Iterator[None]:
        """Begins at Home, and limits the clicks."""
        self.open("")
        expect(self.page.get_by_role("heading", level=1)).to_have_text("Devices")
        self.clicks = 0
        yield
        assert self.clicks <= CLICKS_MAX, f"{name} takes {self.clicks} clicks"
        print(f"ok  {name}: {self.clicks} clicks", flush=True)

    def look(self, view: str) -> None:
        """Checks the page on all screens, or in a short run on one of them in turn."""
        page = self.page
        if not page.evaluate("'axe' in window"):
            page.evaluate(AXE.read_text())
        self.looks += 1
        for width, scheme in SCREENS if self.run.is_full else [SCREENS[self.looks % 2]]:
            page.set_viewport_size({"width": width, "height": 844})
            page.emulate_media(color_scheme=scheme)
            expect(page.locator("html")).to_have_attribute("data-theme", scheme)
            name = f"console-{view}-{width}-{scheme}"
            self.run.faults += [f"{name}: {fault}" for fault in self.find_faults()]
            if self.run.pictures:
                is_page = page.locator("dialog").count() == 0
                page.screenshot(path=self.run.pictures / f"{name}.png", full_page=is_page)

    def find_faults(self) -> list[str]:
        """Returns the serious findings of axe, and the faults of the layout."""
        found = self.page.evaluate("axe.run({ preload: false }).then((it) => it.violations)")
        faults = [
            f"axe: {violation['id']} at {violation['nodes'][0]['html']}"
            for violation in found
            if violation["impact"] in ("serious", "critical")
        ]
        if self.front().evaluate("front => front.scrollWidth > front.clientWidth"):
            faults.append("wider than the screen")
        if self.page.locator("img").count():
            faults.append("a text has become markup")
        return faults + layout.find_faults(self.page)
