"""An open console outlasts restarts, codes and new addresses, after one accepted warning."""

from __future__ import annotations

import base64
import shutil
import ssl
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from lan import HTTPS, TOP, Machine, expect, name_hosts, shell
from marionette_driver.errors import InsecureCertificateException
from marionette_driver.marionette import Marionette
from playwright.sync_api import Error, Playwright, sync_playwright
from program import poll

ADDRESS = "192.0.2.30"

# Longer than the pause in which a site looks at its addresses.
FOLLOW_S = 4

LOG_IN = """[...document.querySelectorAll("button")].find((it) => it.textContent === "Log in")"""
SHOWS_SITE = """document.getElementById("name")?.textContent === "browsed" """
# The page shows a device only after a request that has succeeded.
SHOWS_DEVICE = """document.body.innerText.includes("{}")"""

CERTIFICATES = 'Cc["@mozilla.org/security/x509certdb;1"].getService(Ci.nsIX509CertDB)'
EXCEPTIONS = 'Cc["@mozilla.org/security/certoverride;1"].getService(Ci.nsICertOverrideService)'


class Chromium:
    """Chromium, whose user clicks through the warning."""

    def __init__(self, playwright: Playwright) -> None:
        self.browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        self.page = self.browser.new_page()

    def opens(self, url: str) -> bool:
        """Returns whether the page loads without a warning."""
        try:
            self.page.goto(url)
        except Error as error:
            if "ERR_CERT" not in str(error):
                raise
            return False
        return True

    def accept_warning(self) -> None:
        """Continues to the site."""
        self.page.click("#details-button")
        self.page.click("#proceed-link")
        self.page.wait_for_selector("#main")

    def evaluate(self, expression: str) -> Any:
        """Evaluates JavaScript in the page."""
        return self.page.evaluate(expression)

    def close(self) -> None:
        """Ends the browser."""
        self.browser.close()


class Firefox:
    """Firefox, which stores the exception as the button of its warning does."""

    def __init__(self, profile: Path) -> None:
        profile.mkdir()
        flags = ["--headless", "--marionette", "--remote-allow-system-access", "--profile"]
        self.process = subprocess.Popen(
            ["firefox-esr", *flags, profile], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        self.driver = Marionette("127.0.0.1")
        self.driver.raise_for_port(timeout=120)
        self.driver.start_session()
        self.url = ""

    def opens(self, url: str) -> bool:
        """Returns whether the page loads without a warning."""
        self.url = url
        with suppress(InsecureCertificateException):
            self.driver.navigate(url)
            return True
        return False

    def accept_warning(self) -> None:
        """Continues to the site."""
        shown = _base64(ssl.get_server_certificate((ADDRESS, HTTPS)))
        certificate = f'{CERTIFICATES}.constructX509FromBase64("{shown}")'
        place = f'"{ADDRESS}", {HTTPS}, {{}}'
        self._as_browser(f"{EXCEPTIONS}.rememberValidityOverride({place}, {certificate}, false)")
        self.driver.navigate("about:blank")
        self.driver.navigate(self.url)

    def trust(self, authority: Path) -> None:
        """Imports an authority."""
        text = _base64(authority.read_text())
        self._as_browser(f'{CERTIFICATES}.addCertFromBase64("{text}", "C,,")')

    def evaluate(self, expression: str) -> Any:
        """Evaluates JavaScript in the page."""
        return self.driver.execute_script(f"return {expression}")

    def close(self) -> None:
        """Ends the browser."""
        self.process.terminate()
        self.process.wait()

    def _as_browser(self, script: str) -> None:
        with self.driver.using_context("chrome"):
            self.driver.execute_script(script)


def _base64(pem: str) -> str:
    return base64.b64encode(ssl.PEM_cert_to_DER_cert(pem)).decode()


def _await(browser: Chromium | Firefox, expression: str) -> None:
    poll(expression, lambda: browser.evaluate(f"Boolean({expression})"))


def _keep_console(site: Machine, browser: Chromium | Firefox, number: int) -> None:
    name = type(browser).__name__
    links = site.weft.run("login", "--browser").ok().out.decode().split()
    [link] = [word for word in links if word.startswith("https://")]
    expect(not browser.opens(link), f"{name} warns about the site's certificate")
    browser.accept_warning()
    _await(browser, LOG_IN)
    browser.evaluate(f"{LOG_IN}.click()")
    _await(browser, SHOWS_SITE)

    site.weft.run("invite", f"carrier-{number}").ok()
    site.weft.run("login", "--new").ok()
    site.add_address(f"2001:db8:{number}::30")
    time.sleep(FOLLOW_S)
    site.restart()
    site.weft.run("device", "new", f"freezer-{number}").ok()
    _await(browser, SHOWS_DEVICE.format(f"freezer-{number}"))
    is_open = browser.opens("about:blank") and browser.opens(link.partition("#")[0])
    events = "an invitation, a new login, a new IPv6 prefix and a restart"
    expect(is_open, f"{name}: the open console survives {events}, and reloads without a warning")


def check(program: Path) -> None:
    """Runs both browsers."""
    site = Machine("browsed", program, ADDRESS)
    site.up()
    with sync_playwright() as playwright:
        chromium = Chromium(playwright)
        _keep_console(site, chromium, 1)
        chromium.close()
    firefox = Firefox(TOP / "firefox")
    _keep_console(site, firefox, 2)

    # The authority is not meant for browsers, but a certificate must be valid for strict clients.
    firefox.trust(site.authority)
    name_hosts(f"{ADDRESS} first.test second.test")
    for host in "first.test", "second.test":
        site.restart(f"--host={host}")
        for place in host, ADDRESS, "[2001:db8:1::30]":
            is_open = firefox.opens(f"https://{place}:{HTTPS}/console")
            expect(is_open, f"Firefox verifies {place} under the certificate for {host}")
    firefox.close()
    site.server.stop()
    shell("rm -r firefox")
