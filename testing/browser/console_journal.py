"""The journal in the console: a note with its certificate, filters, and the CSV file."""

from __future__ import annotations

import hashlib

from console_site import MARKUP, Site, Tab
from playwright.sync_api import expect

CERTIFICATE = b"%PDF-1.7 calibration"


def check_journal(tab: Tab, site: Site) -> None:
    """Leaves no device behind, because later checks count the tiles."""
    site.call("POST", "devices", {"name": "probe"})
    site.call("PATCH", "devices/probe", {"shown_name": "Core probe"})
    digest = hashlib.sha256(CERTIFICATE).hexdigest()
    with tab.job("note a calibration"):
        tab.click("Core probe")
        tab.click("Add a note")
        tab.fill("Note", f"Calibrated at -20 °C {MARKUP}")
        tab.front().get_by_label("File (optional)").set_input_files(
            {"name": "certificate.pdf", "mimeType": "application/pdf", "buffer": CERTIFICATE}
        )
        tab.look("note")
        tab.click("Add note")
        expect(tab.region("Notes")).to_contain_text(digest)
    tab.look("notes")
    tab.click("Journal of this device")
    expect(tab.region("Entries").get_by_role("listitem")).to_have_count(3)
    tab.sees("Shown name: none → Core probe")
    tab.click("Whole journal")
    tab.sees("Login")
    tab.look("journal")

    tab.choose("Kind", "Notes")
    expect(tab.region("Entries").get_by_role("listitem")).to_have_count(1)
    with tab.page.expect_download() as download:
        tab.click("Download CSV")
    head, row = download.value.path().read_text().splitlines()
    assert head.startswith("time,by,kind") and f"certificate.pdf,{digest}" in row, row
    site.call("DELETE", "devices/probe")
