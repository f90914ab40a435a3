"""Runs the checks of layout.js in a page: overlapping text, cut text and contrast."""

from __future__ import annotations

from pathlib import Path

from playwright.sync_api import Locator, Page

# Styles of the heading, and the fault that each style must cause.
PLANTED_FAULTS = {
    "position: absolute; top: 12px; left: 150px": "overlap",
    "width: 30px; overflow: hidden; white-space: nowrap": "cut",
    "opacity: 0.4": "contrast",
}


def install(page: Page) -> None:
    """Serves the checks from the origin of the page, as its content security policy requires."""
    page.route("**/layout.js", lambda route: route.fulfill(path=Path(__file__).with_suffix(".js")))


def find_faults(page: Page) -> list[str]:
    """Returns one line per fault of the page."""
    page.evaluate("scrollTo(0, 0)")
    return list(page.evaluate("import('/layout.js').then((checks) => checks.findFaults())"))


def check_planted_faults(page: Page) -> None:
    """Requires that each check finds a fault that is planted in the heading."""
    heading = page.get_by_role("heading", level=1)
    set_style = "(heading, style) => { heading.style.cssText = style; }"
    for style, kind in PLANTED_FAULTS.items():
        heading.evaluate(set_style, style)
        assert any(fault.startswith(kind) for fault in find_faults(page)), f"no {kind}: {style}"
    heading.evaluate(set_style, "")


def drag_across(chart: Locator) -> None:
    """Drags the mouse across the middle third of a chart."""
    chart.scroll_into_view_if_needed()
    box = chart.bounding_box()
    assert box is not None
    mouse = chart.page.mouse
    mouse.move(box["x"] + box["width"] / 3, box["y"] + box["height"] / 2)
    mouse.down()
    mouse.move(box["x"] + box["width"] * 2 / 3, box["y"] + box["height"] / 2, steps=3)
    mouse.up()
