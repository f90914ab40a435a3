"""Time stamps in the console: the owner names an authority, sees its failure, and stops."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from console_site import Site, Tab

AUTHORITY = Path(__file__).resolve().parent.parent / "year/authority.py"


def check_stamps(tab: Tab, site: Site) -> None:
    """Leaves the site without an authority, and so without a warning."""
    command = [sys.executable, "-B", str(AUTHORITY), str(site.weft.folder / "authority"), "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            url = server.stdout.readline().strip()
            tab.open("site")
            tab.click("Choose an authority")
            tab.fill("Address", url)
            tab.click("Get the first stamp")
            tab.sees("signed by authority signer")
        finally:
            server.terminate()
    tab.click("Stamp now")
    tab.sees("That did not work")
    tab.click("Done")
    tab.sees("Problem")
    tab.look("stamps")
    tab.click("Stop", tab.region("Time stamps"))
    tab.click("Stop")
    tab.sees("With time stamps, an auditor")
    assert site.call("GET", "stamps")["authority"] is None
