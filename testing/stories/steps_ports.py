"""Steps of callers without a credential, and of tokens on the ports without TLS."""

from __future__ import annotations

from typing import TYPE_CHECKING

from check_access import check_anonymous
from check_phone import require_report
from lab import HTTP_PORT, HTTPS_PORT
from model import VISITOR, Kind
from rules import Rule, Violation
from steps_devices import URL
from steps_notices import post, spare_device
from story import Story, step

if TYPE_CHECKING:
    from model import Company

# A public address in no subnet of a site.
REMOTE = "198.51.100.77"


def _pick_reachable(story: Story) -> Company:
    return story.pick_site(it for it in story.world.live() if not it.is_on_island)


@step("credentials", 1)
def look_around(story: Story) -> None:
    """Somebody on the local network has neither a credential nor money."""
    company = _pick_reachable(story)
    host = story.host(company)
    with spare_device(story, company) as device:
        post(story, company, device.token, f"up/{device.name}/air", "-18").ok()
        check_anonymous(story, company, device.name)
    key = f"stranger{story.number()}.key"
    host.weft("key", "new", key).ok()
    note = ("notes/hello", "--public", "--data", "1")
    ended = host.weft("post", *note, "--key", key, "--node", URL)
    if ended.code == 0:
        story.report(Violation(Rule.NO_STRANGERS, f"{ended.command} works without money"))


@step("credentials", 1)
def send_from_outside(story: Story) -> None:
    """A new sensor on the internet uses a port without TLS, and so does each reader."""
    company = _pick_reachable(story)
    form = story.pick("form", ["http", "influx", "mqtt"])
    visitor = story.lab.machines[VISITOR]
    site = story.host(company)
    story.lab.shell("remote", VISITOR, REMOTE, site.name)
    plain = f"http://{site.address}:{HTTP_PORT}"
    with spare_device(story, company) as device:
        topic = f"up/{device.name}/air"
        curl = ("curl", "-kfsS", "-m9", "--oauth2-bearer", device.token)
        mqtt = ("mosquitto_pub", "-h", site.address, "-u", device.name, "-P", device.token)
        command, bind = {
            "http": ((*curl, "-d", "-18", f"{plain}/{topic}"), "--interface"),
            "influx": ((*curl, "-d", "air temp=-18", f"{plain}/write"), "--interface"),
            "mqtt": ((*mqtt, "-q", "1", "-t", topic, "-m", "4"), "-A"),
        }[form]
        if visitor.run(*command, bind, REMOTE).code == 0:
            story.report(Violation(Rule.PLAIN, f"{device.name} sends from outside over {form}"))
        require_report(story, company, kind="device", device=device.name, subject="connection")
        # The same works from the site's subnet, and from outside with TLS.
        visitor.run(*command).ok()
        secure = f"https://{site.address}:{HTTPS_PORT}/{topic}"
        visitor.run(*curl, "--interface", REMOTE, "-d", "-18", secure).ok()
    for credential in company.credentials.values():
        if credential.kind in (Kind.READER, Kind.QUERY):
            ask = ("curl", "-sS", "-m9", "--interface", REMOTE, f"{plain}/v1/series?stream=none")
            if b'"insecure"' not in visitor.run(*ask, "--oauth2-bearer", credential.secret).out:
                story.report(Violation(Rule.PLAIN, f"{credential.name} is heard from outside"))
