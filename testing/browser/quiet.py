"""Browser checks on a quiet network: empty, with a week of readings, and with reader tokens."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Protocol
from urllib.parse import quote

import layout
from playwright.sync_api import Locator, Page, Route, expect
from program import Weft
from quiet_network import (
    LONG_NAME,
    METER_READINGS,
    OUTLIER_S,
    SHELVES,
    START_S,
    WEEK_READINGS,
    QuietNetwork,
    iso_time,
    temperature,
)

ROOM = "stream/hall%2Froom"
# The place in the window of the highest corner of the paths in a group.
HIGHEST_POINT = """group => {
  const paths = [...group.querySelectorAll("path")].map((path) => path.getAttribute("d")).join("");
  const corners = [...paths.matchAll(/[ML](\\S+) ([\\d.]+)/g)];
  const [, x, y] = corners.reduce((one, other) => (+other[2] < +one[2] ? other : one));
  const { left, top } = group.ownerSVGElement.getBoundingClientRect();
  return [left + +x, top + +y];
}"""
# The value that the axis of a chart has at a height in the window.
VALUE_AT = """(chart, y) => {
  const [low, next] = [...chart.querySelectorAll("line.grid")]
    .map((line) => ({ y: line.getBoundingClientRect().y, value: +line.nextSibling.textContent }));
  return low.value + (next.value - low.value) * (y - low.y) / (next.y - low.y);
}"""


class Screen(Protocol):
    """Browser page of one width and colour scheme, in the zone UTC+05:30."""

    page: Page
    name: str

    def open(self, route: str) -> None:
        """Opens a view."""

    def done(self, view: str, statuses: tuple[int, ...] = ()) -> None:
        """Checks layout and console. Requests may have failed with `statuses`."""


def check(program: Path, screens: Callable[[str], Iterator[Screen]]) -> None:
    """Runs all checks on each screen that `screens` opens for the URL of a node."""
    with tempfile.TemporaryDirectory(prefix="weft-browser-") as folder:
        network = QuietNetwork(Weft(program, Path(folder)))
        with network.serve("open"):
            for screen in screens(network.url):
                check_empty(screen)
            network.fill()
        # After a restart, everything comes from the store.
        with network.serve("open"):
            for screen in screens(network.url):
                check_live(screen)
                check_list(screen)
                check_chart(screen)
                check_range(screen, network)
                check_outlier(screen)
                check_many_series(screen)
                check_issuers(screen)
                check_download(screen, network)
                check_pruned(screen)
                check_updates(screen, network)
        with network.serve("tokens"):
            for screen in screens(network.url):
                check_tokens(screen, network)
                check_operator_token(screen, network)


def rows(page: Page, table: str) -> Locator:
    """Returns the rows of a table."""
    return page.get_by_role("region", name=table).locator("tbody tr")


def press(page: Page, button: str) -> None:
    """Clicks a button."""
    page.get_by_role("button", name=button, exact=True).click()


def expect_text(page: Page, text: str) -> None:
    """Waits until the view shows a text."""
    expect(page.locator("main")).to_contain_text(text, use_inner_text=True)


def download(page: Page) -> bytes:
    """Returns the CSV file of the stream page."""
    with page.expect_download() as started:
        press(page, "Download CSV")
    return Path(started.value.path()).read_bytes()


def check_empty(screen: Screen) -> None:
    """A new network explains its empty views."""
    for view, route, text in (
        ("live", "", "No transactions yet"),
        ("stream", ROOM, "No readings yet"),
        ("devices", "devices", "No devices yet"),
        ("agreements", "agreements", "No agreements yet"),
        ("streams", "streams", "No streams yet"),
    ):
        screen.open(route)
        expect_text(screen.page, text)
        screen.done(f"empty-{view}")
    layout.check_planted_faults(screen.page)


def check_live(screen: Screen) -> None:
    """The graph shows stored transactions on the first screen, and their values."""
    page = screen.page
    screen.open("")
    expect(page.locator(".tile", has_text="hall/door")).to_contain_text("12.5 deg")
    expect(page.locator("canvas")).to_be_in_viewport(ratio=1)
    counts = rows(page, "Newest commits").locator("[data-label=Transactions]")
    expect(counts).to_have_text([re.compile("^[1-9]")] * 6)
    screen.done("quiet-live")
    page.locator("canvas").press("ArrowLeft")
    expect(page.locator(".card")).to_contain_text("12.5 deg")
    screen.done("quiet-card")
    page.evaluate("scrollTo(0, 300)")
    page.keyboard.press("Enter")
    expect(page.locator(".panel").first).to_contain_text("12.5 deg")
    assert page.evaluate("scrollY") == 0, "navigation hides the heading under the bar"
    screen.done("quiet-reading")


def check_list(screen: Screen) -> None:
    """The list shows values, filters by name, and links to the stream."""
    page = screen.page
    page.get_by_role("link", name="Streams", exact=True).click()
    expect(rows(page, "Streams")).to_have_count(7)
    screen.done("quiet-streams")
    page.get_by_label("Name or pattern").fill("room")
    press(page, "Filter")
    expect(rows(page, "Streams")).to_have_count(1)
    expect(rows(page, "Streams")).to_contain_text(f"{temperature(WEEK_READINGS - 1):g} Cel")
    page.get_by_role("link", name="hall/room").click()


def check_chart(screen: Screen) -> None:
    """The chart begins with the first field as sent; keys, mouse and touch select values."""
    page = screen.page
    readout, chart = page.locator(".readout"), page.get_by_role("slider")
    expect(readout).to_contain_text(f"{temperature(WEEK_READINGS - 1):g} Cel")
    press(page, "30 d")
    expect_text(page, "the mean per 30 min,")
    chart.press("ArrowLeft")
    low, _, high = sorted(temperature(WEEK_READINGS - back) for back in (1, 2, 3))
    expect(readout).to_contain_text(f"mean of 3, {low:g} Cel to {high:g} Cel")
    screen.done("quiet-week")
    for point in (chart.hover, chart.tap):
        chart.press("End")
        point(position={"x": 20, "y": 100})
        expect(readout).to_have_text(re.compile(r"^21.13 Cel mean of 3, .*, 05:30:00 GMT\+5:30$"))
    press(page, "1 h")
    expect_text(page, "No readings in this range")
    screen.done("quiet-no-readings")
    page.go_back()
    expect_text(page, "the mean per 30 min,")


def check_range(screen: Screen, network: QuietNetwork) -> None:
    """The form takes local times, the URL keeps the selection, and bad ranges are explained."""
    page, day = screen.page, iso_time(START_S)[:10]
    press(page, "Custom")
    page.get_by_label("From (").fill(f"{day}T06:30")
    page.get_by_label("To (").fill(f"{day}T07:30")
    press(page, "Show range")
    press(page, "hum (%RH)")
    page.reload()
    expect_text(page, "hum (%RH): 6 readings")
    expect(page.get_by_label("From (")).to_have_value(f"{day}T06:30")
    saved = download(page)
    limits = ("--since", iso_time(START_S + 3600), "--until", iso_time(START_S + 7200))
    assert saved == network.weft.run("export", "hall/room", *limits).ok().out, saved
    screen.done("quiet-range")
    for query, text in (
        ("since=2026-02-30", 'Invalid time "2026-02-30"'),
        ("since=03/04/2026", 'Invalid time "03/04/2026"'),
        ("range=year", 'Unknown range "year"'),
        ("since=2026-02-02&until=2026-02-01", "Select a later end"),
    ):
        screen.open(f"{ROOM}?{query}")
        expect_text(page, text)
    screen.done("quiet-bad-range")


def check_outlier(screen: Screen) -> None:
    """Each room has its own line, and one outlier in a month is drawn at each zoom."""
    page = screen.page
    freezer = page.locator(".chart .series").first
    ranges = {"all": "range=all", "30d": "range=30d", "7d": "range=7d"} | {
        f"{hours}h": f"since={iso_time(OUTLIER_S - hours * 900)}"
        f"&until={iso_time(OUTLIER_S + hours * 2700)}"
        for hours in (24, 1)
    }
    for name, query in ranges.items():
        screen.open("network")
        expect_text(page, "Days until full")
        screen.open(f"stream/shop%2Fair?{query}")
        expect(page.locator(".legend li")).to_have_text(["room=freezer", "room=kitchen"])
        page.get_by_role("slider").scroll_into_view_if_needed()
        x, y = freezer.evaluate(HIGHEST_POINT)
        assert abs(page.get_by_role("slider").evaluate(VALUE_AT, y) + 3.5) < 0.1, query
        page.mouse.move(x, y)
        expect(page.locator(".readout")).to_contain_text("room=freezer")
        expect(page.locator(".readout")).to_contain_text("-3.5")
        screen.done(f"quiet-outlier-{name}")
    page.get_by_role("slider").press("ArrowDown")
    expect(page.locator(".readout")).to_contain_text("room=kitchen")
    screen.open("stream/shop%2Fair?range=all&series=room%3Dfreezer")
    expect(page.locator(".figure", has_text="Highest")).to_contain_text("-3.5")
    expect(page.locator(".chart .line")).to_have_count(1)
    screen.done("quiet-freezer")


def check_many_series(screen: Screen) -> None:
    """A chart with too many series has the extreme ones, and the URL keeps the choice of one."""
    page = screen.page
    screen.open("stream/shop%2Fshelf")
    expect_text(page, f"12 of {SHELVES} series")
    expect(page.locator(".chart .line")).to_have_count(12)
    expect(page.locator(".figure", has_text="Highest")).to_contain_text("100 sensor=no. 17, left")
    screen.done("quiet-shelves")
    page.get_by_label("Series").select_option(label="sensor=no. 3, left")
    page.reload()
    expect(page.locator(".figure dd")).to_contain_text(["3 sensor=no. 3", "4 sensor=no. 3"])

    # Only a large store takes long enough to build its index.
    problem = {"code": "indexing", "detail": "the node builds its series index"}
    page.route("**/v1/series?*", lambda route: route.fulfill(status=503, json=problem))
    page.reload()
    expect_text(page, "No chart: the node builds its series index")
    expect(rows(page, "Newest readings")).to_have_count(20)
    page.unroute("**/v1/series?*")
    expect(page.locator(".chart .line")).to_have_count(1)
    screen.done("quiet-shelf", (503,))


def check_issuers(screen: Screen) -> None:
    """An ambiguous name selects no issuer. Each issuer has a page, and a name that lasts."""
    page = screen.page
    screen.open("stream/shed%2Fair")
    expect_text(page, "2 accounts post to this stream name")
    expect_text(page, "This name is ambiguous")
    page.get_by_label("Issuer").select_option(index=2)
    expect(rows(page, "Newest readings")).to_have_text([re.compile("temp 99")])
    page.get_by_text("Set a name").click()
    page.get_by_label("Name in this browser").fill("Eve's sensor")
    screen.done("quiet-issuer")
    press(page, "Save name")
    page.reload()
    expect(page.locator("option:checked")).to_have_text("Eve's sensor")
    page.get_by_role("searchbox").fill("Eve's sensor")
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text("Eve's sensor")
    expect(rows(page, "History")).to_contain_text("temp 99")
    screen.done("quiet-name")


def check_download(screen: Screen, network: QuietNetwork) -> None:
    """Files equal those of `weft export`; a range above the limit gives a command that works."""
    page, weft = screen.page, network.weft
    for stream in ("hall/room", LONG_NAME):
        screen.open(f"stream/{quote(stream, safe='')}?range=all")
        expect(page.get_by_role("heading", level=1)).to_have_text(stream)
        saved, exported = download(page), weft.run("export", stream).ok().out
        assert saved == exported, (saved[:2000], exported[:2000])
    assert b",'=1+1," in saved and b",'=sum," in saved and b",-4.50," in saved, saved
    screen.done("quiet-extremes")
    if screen.name != "phone-light":
        # The rest takes long, and its message has the least space on a phone.
        return
    screen.open("stream/yard%2Fmeter?range=30d")
    expect_text(page, "the mean per")
    assert download(page).count(b"\n") == METER_READINGS + 1
    # A real range of this size would take minutes to post.
    page.route("**/v1/readings.csv?*", lambda route: route.fulfill(body=bytes(33 << 20)), times=1)
    press(page, "Download CSV")
    expect_text(page, "exceeds 32 MiB")
    weft.run(*page.locator("pre").inner_text().split()[1:]).ok()
    assert (weft.folder / "readings.csv").read_text().count("\n") == METER_READINGS + 1
    screen.done("quiet-too-large")


def check_pruned(screen: Screen) -> None:
    """Views state `pruned_before`. The check sets the field, because this node deletes nothing."""

    def set_pruned(route: Route) -> None:
        answer = route.fetch().json()
        answer.get("retention", answer)["pruned_before"] = START_S * 1000
        route.fulfill(json=answer)

    paths = re.compile(r"/v1/(readings\?|streams\?|status$)")
    screen.page.route(paths, set_pruned)
    for route, heading in (("streams", "Streams"), ("network", "Network"), ("stream/old", "old")):
        screen.open(route)
        expect(screen.page.get_by_role("heading", level=1)).to_have_text(heading)
        expect_text(screen.page, "readings before")
    expect_text(screen.page, "No readings at this node")
    screen.done("quiet-pruned")
    screen.page.unroute(paths)


def check_updates(screen: Screen, network: QuietNetwork) -> None:
    """A new reading appears once, and the network charts show it at the first visit after it."""
    page = screen.page
    screen.open("stream/hall%2Fdoor")
    expect(page.locator(".readout")).to_contain_text("12.5 deg")
    count = rows(page, "Newest readings").count()
    network.post_senml("hall/door", [{"n": "angle", "u": "deg", "v": 12.5}])
    expect(rows(page, "Newest readings")).to_have_count(count + 1)
    screen.open("network")
    expect(page.locator(".chart .line")).to_have_count(2)
    expect_text(page, "Days until full")
    screen.done("quiet-network")


def check_tokens(screen: Screen, network: QuietNetwork) -> None:
    """A token opens its streams only, and its removal brings back the prompt."""
    page, config = screen.page, ("--config", "net/node0.toml")
    created = network.weft.value(
        "token", "new", screen.name, "--read", "hall/*", "--until", "90d", *config
    )
    screen.open("")
    page.get_by_label("Reader token").fill("wrong")
    press(page, "Sign in")
    expect(page.get_by_role("alert")).to_contain_text("rejected the token")
    screen.done("token-prompt", (401,))
    page.get_by_label("Reader token").fill(created["token"])
    press(page, "Sign in")
    expect(rows(page, "Streams")).to_contain_text(["hall/door", "hall/room"])
    expect(rows(page, "Streams")).to_have_count(2)
    screen.done("token-streams")
    for route in ("stream/yard%2Fmeter", f"tx/{'ab' * 32}", "commit/1"):
        screen.open(route)
        page.reload()
        expect_text(page, "opens only the readings of hall/*")
    screen.done("token-forbidden", (403,))
    screen.open("network")
    expect_text(page, "Days until full")
    screen.open(f"{ROOM}?range=all")
    assert download(page).count(b"\n") == WEEK_READINGS + 1
    network.weft.run("token", "remove", screen.name, *config).ok()
    expect(page.get_by_role("alert")).to_contain_text("rejected the token")
    screen.done("token-removed", (401,))


def check_operator_token(screen: Screen, network: QuietNetwork) -> None:
    """A token for all content opens the graph and the download of a proof, until the sign-out."""
    page, weft = screen.page, network.weft
    created = weft.value("token", "new", f"all-{screen.name}", "--all", "--dir", "net")
    page.get_by_label("Reader token").fill(created["token"])
    press(page, "Sign in")
    page.get_by_role("link", name="Live", exact=True).click()
    page.get_by_text("Table view").click()
    rows(page, "Newest transactions").get_by_role("link").first.click()
    press(page, "Verify in this browser")
    with page.expect_download() as started:
        page.get_by_role("link", name="Download proof").click()
    weft.run("verify", str(started.value.path()), "--committee", "net/genesis.toml").ok()
    press(page, "Sign out")
    page.reload()
    expect(page.get_by_label("Reader token")).to_be_visible()
    screen.done("token-signed-out", (401,))
