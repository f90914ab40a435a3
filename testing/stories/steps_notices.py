"""Steps in which a sensor fails quietly, and the owner has named neither case nor receiver."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING

from check_phone import reports_with, require_report
from check_readings import FIELD
from check_reports import LIMIT
from clock import HOUR, MINUTE
from model import Device
from model_incidents import PHONE
from rules import Rule, Violation
from steps_devices import URL
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company
    from program import Ended

# The rounds of readings in which a site must tell two probes apart.
ROUNDS = 12
# A site reports a device without a rule from its third refused login on.
ATTEMPTS = 3


def _pick_heard(story: Story) -> Company:
    return story.pick_site(it for it in story.world.live() if PHONE in it.folder.receivers)


@contextmanager
def spare_device(story: Story, company: Company) -> Iterator[Device]:
    """Gives a device for one step, whose readings the model does not follow."""
    host = story.host(company)
    name = f"spare{story.number()}"
    token = host.keep(host.weft("device", "new", name, "--json").ok(), "token")
    yield Device(name, 0, is_public=False, token=token)
    host.weft("device", "remove", name).ok()
    company.folder.note_temporary("device", name)


@contextmanager
def _rule(story: Story, company: Company, device: Device, *conditions: str) -> Iterator[None]:
    """Watches all streams of a device, with a rule of the same name."""
    story.host(company).weft("alarm", "add", device.name, f"{device.name}/#", *conditions).ok()
    yield
    story.host(company).weft("alarm", "remove", device.name).ok()


def post(story: Story, company: Company, token: str, path: str, body: str) -> Ended:
    """Sends any message over HTTP."""
    curl = ("curl", "-fsS", "--oauth2-bearer", token)
    return story.host(company).run(*curl, f"{URL}/{path}", "--json", body)


@step("alarms", 3)
def fall_silent(story: Story) -> None:
    """A freezer that sent each minute died yesterday. The relay beside it is just as quiet."""
    company = _pick_heard(story)
    with spare_device(story, company) as device:
        end_s = story.lab.now_ms() // 1000 - 30 * HOUR
        times = range(end_s - 20 * MINUTE, end_s, MINUTE)
        packs = {
            "relay": [{"n": "power", "vb": False, "t": end_s}],
            "air": [{"n": FIELD, "v": -18, "t": time} for time in times],
        }
        for topic, records in packs.items():
            pack = json.dumps(records)
            send = ("curl", "-fsS", "--oauth2-bearer", device.token, "-d", pack)
            senml = ("-H", "Content-Type: application/senml+json")
            story.host(company).run(*send, *senml, f"{URL}/up/{device.name}/{topic}").ok()
        with _rule(story, company, device, "--above=5"):
            silent = {"rule": device.name, "kind": "silence", "event": "alarm"}
            require_report(story, company, **silent, stream=f"{device.name}/air")
            story.lab.idle(1)
            if false := reports_with(story, company, **silent, stream=f"{device.name}/relay"):
                story.report(Violation(Rule.QUIET, f"a relay is called overdue: {false[0]}"))


@step("alarms", 2)
def lose_token(story: Story) -> None:
    """The owner replaces the token of a sensor, which goes on with the old one."""
    company = _pick_heard(story)
    with spare_device(story, company) as device:
        path = f"up/{device.name}/air"
        post(story, company, device.token, path, "-18").ok()
        story.host(company).weft("device", "token", device.name).ok()
        for _ in range(ATTEMPTS):
            if post(story, company, device.token, path, "-18").code == 0:
                story.report(Violation(Rule.ENDED, f"the old token of {device.name} works"))
        require_report(story, company, kind="device", device=device.name, subject="token")


@step("alarms", 2)
def warm_one_probe(story: Story) -> None:
    """Two numbered probes take turns in one stream, and only one of them is warm."""
    company = _pick_heard(story)
    with (
        spare_device(story, company) as device,
        _rule(story, company, device, f"--field={FIELD}", f"--above={LIMIT}", "--for=10s"),
    ):
        for _ in range(ROUNDS):
            for number, degrees in ((1, -2), (2, -19)):
                body = json.dumps({"id": number, FIELD: degrees})
                post(story, company, device.token, f"up/{device.name}/air", body).ok()
        require_report(story, company, rule=device.name, kind="limit", event="alarm", value=-2)
