"""Steps in which a site holds back: near a full disk, and after a start that comes days late."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from check_network import latest, settle
from check_phone import require_problem
from check_readings import FIELD, prove
from clock import DAY, HOUR
from model import VISITOR
from rules import Rule, Violation
from steps_devices import (
    REFUSED,
    active_devices,
    new_reading,
    private_devices,
    require_warning,
    send_now,
    sensor_command,
    store,
)
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company, Device

# A small disk takes public posts down to a quarter, and private readings down to an eighth.
FREE_PERCENT = 22
AMOUNT = 12_000
# In that time, a ledger that is not held makes several commits.
HELD_S = 15


@step("faults", 3)
def crowd_disk(story: Story) -> None:
    """Another program takes most of the disk. Imports and public posts wait, and nothing else."""
    world = story.world
    company = story.pick_site(world.live() if not world.open_payments else [])
    device = story.pick("device", private_devices(company))
    public = [it for it in active_devices(company) if it.is_public]
    host = story.host(company)
    rows = f"time,{FIELD}\\n{story.lab.start_s - HOUR},1\\n"
    host.run("sh", "-c", f"printf '{rows}' > row.csv").ok()
    story.lab.shell("fill", company.name, str(FREE_PERCENT))
    require_problem(story, company, "disk")

    def refuses_import() -> Iterator[Violation]:
        ended = host.weft("import", "row.csv", "--to", f"{device.name}/air", "--dry-run")
        if ended.code != REFUSED or "disk" not in ended.err:
            yield Violation(Rule.ROOM, f"{ended.command} ends with {ended.code}: {ended.err}")

    story.check(refuses_import)
    for sender in public:
        _post_until(story, company, sender, is_taken=False)
    send_now(story, company, new_reading(story, device, "air", -18), "mqtt")
    prove(story, company)
    host.weft("send", story.accounts[VISITOR], str(AMOUNT)).ok()
    world.ledger.transfer(company.name, VISITOR, AMOUNT)
    story.lab.shell("unfill", company.name)
    for sender in public:
        _post_until(story, company, sender, is_taken=True)


def _post_until(story: Story, company: Company, device: Device, *, is_taken: bool) -> None:
    """Sends public readings until the site has noticed the state of its disk."""
    taken = []

    def probe() -> Iterator[Violation]:
        reading = new_reading(story, device, "air", -18)
        command = sensor_command(device, reading, "http")
        ended = story.host(company).run(*command)
        if ended.code == 0:
            taken.append((command, [replace(reading, latest=story.lab.now_ms())]))
        is_deferred = "503" in ended.err and "disk" in ended.err
        if not (ended.code == 0 if is_taken else is_deferred):
            yield Violation(Rule.ROOM, f"a public reading gets {ended.code}: {ended.err}")

    story.check(probe)
    if taken:
        store(story, company, taken[-1][0], [it for _, sent in taken for it in sent])


@step("faults", 2)
def start_days_later(story: Story) -> None:
    """A lone site was off for days, and its machine finds no time server."""
    world = story.world
    company = story.pick_site(world.live() if len(world.companies) == 1 else [])
    device = story.pick("device", private_devices(company))
    end = story.pick("until", ["synchronised", "confirmed", "next_day"])
    host = story.host(company)
    host.down(story.pick("signal", ["TERM", "KILL"]))
    story.lab.skip(2 * DAY)
    host.set_clock(0, is_synchronised=False)
    host.up()
    held = latest(story, company)
    require_warning(story, company, "the clock is in doubt")
    require_problem(story, company, "clock")
    send_now(story, company, new_reading(story, device, "air", -18), "mqtt")
    story.lab.idle(HELD_S)
    if latest(story, company) != held:
        story.report(Violation(Rule.DOUBT, f"{company.name} commits while its clock is in doubt"))

    if end == "synchronised":
        host.set_clock(0)
    elif end == "confirmed":
        host.weft("clock", "accept", "--yes").ok()
    else:
        story.lab.skip(DAY + HOUR)
    settle(story)
    if story.get(company, "/v1/clock").get("in_doubt", False) != (end == "next_day"):
        story.report(Violation(Rule.DOUBT, f"the doubt of {company.name} is wrong after `{end}`"))
    host.set_clock(0)
