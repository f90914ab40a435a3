"""Faults of disk, clock and power, in the middle of a change and under steady readings."""

from __future__ import annotations

import math
import time
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from changes import pick_change, replacements
from check_network import await_commit
from check_phone import reports_with, require_problem
from check_readings import check_query, prove, query
from check_reports import LIMIT
from clock import DAY, HOUR, MINUTE
from lab import finish
from model_incidents import PHONE
from rules import Rule, Violation
from sensors import LINKS, TOPIC, Sensor, Thaw
from steps_access import confirmed
from steps_devices import create_device, private_devices
from steps_receivers import add_phone_to
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company, Reading

PROBE = "probe"
RULE = "thaw"
# Longer than any imported history, and shorter than the larger errors of the clock.
RETENTION = "120d"
ERRORS_S = {"-1d": -DAY, "-2h": -2 * HOUR, "+2h": 2 * HOUR, "+2d": 2 * DAY, "+400d": 400 * DAY}
# A site cannot tell a clock that is behind, or up to a day ahead, from a right one.
TRUSTED_S = DAY
# The promised time from the acknowledgement of a thaw, or from a later start, to its alarm.
THAW_S = 60
# A fault lasts at least for some readings of each sensor.
LASTS_S = 0.7


@step("faults", 12)
def equip(story: Story) -> None:
    """The owner adds a freezer with a retention, and a rule that names no receiver."""
    claimed = story.world.ledger.devices
    company = story.pick_site(it for it in story.world.live() if (it.name, PROBE) not in claimed)
    host = story.host(company)
    create_device(story, company, PROBE)
    host.weft("device", "retention", PROBE, RETENTION, "--yes").ok()
    limit = (f"--above={LIMIT}", "--recover-after=0s")
    host.weft("alarm", "add", RULE, f"{PROBE}/{TOPIC}/+", *limit).ok()
    if PHONE not in company.folder.receivers:
        add_phone_to(story, company)


@dataclass
class Fault:
    """One fault of a machine, from its start to its repair."""

    story: Story
    company: Company
    # `power`, `disk` or `clock`.
    kind: str
    # Whether the site is killed as the fault begins, and then starts under it.
    is_at_start: bool
    error_s: int = 0
    # Whether the clock is corrected while the site is off.
    ends_at_start: bool = False
    # The monotonic time from which the site could last run.
    running_since: float = 0
    # By the right clock, in ms.
    began_at: int = 0

    def begin(self) -> None:
        """Strikes at once. The site is frozen while the fault is being set up."""
        host = self.story.host(self.company)
        with host.frozen():
            self.began_at = self.story.lab.now_ms()
            if self.kind == "disk":
                self.story.lab.shell("fill", host.name, "0")
            elif self.kind == "clock":
                host.set_clock(self.error_s)
            if self.is_at_start:
                host.down("KILL")
        if self.is_at_start:
            self.running_since = time.monotonic()
            host.up(waits=self.kind != "disk")

    def end(self) -> None:
        """Repairs the machine. Nobody helps the site."""
        host = self.story.host(self.company)
        if self.kind == "disk":
            self.story.lab.shell("unfill", host.name)
            self.running_since = time.monotonic()
        elif self.ends_at_start:
            host.down("KILL")
            host.set_clock(0)
            self.running_since = time.monotonic()
            host.up()
        elif self.kind == "clock":
            host.set_clock(0)

    def is_in_doubt(self) -> bool:
        """Whether the site must doubt its clock."""
        return self.is_at_start and self.error_s > TRUSTED_S

    def followed_error_s(self) -> int:
        """Returns the error that the site cannot notice, because its ledger has the same clock."""
        is_validator = self.company.name in self.story.world.ledger.validators
        return self.error_s if is_validator and self.error_s <= TRUSTED_S else 0

    def redated(self, reading: Reading, until: int) -> Reading:
        """Returns a reading with the times that it can get under a fault that is over by then."""
        error = self.followed_error_s() * 1000
        if not reading.is_certain:
            # A site can take a reading after its sensor has given up.
            reading = replace(reading, latest=until)
        if self.kind != "clock" or reading.latest < self.began_at:
            return reading
        # The ledger's time lags a little.
        earliest = min(reading.earliest, self.began_at) + min(error, 0) - MINUTE * 1000
        return replace(reading, earliest=earliest, latest=until + max(error, 0) + 1000)


def _pick_fault(story: Story, company: Company) -> Fault:
    validators = story.world.ledger.validators
    has_clock = company.name not in validators or len(validators) == 1
    kind = story.pick("kind", ["power", "disk", *(["clock"] if has_clock else [])])
    is_at_start = kind == "power" or story.pick("site_is", ["running", "started"]) == "started"
    chosen = Fault(story, company, kind, is_at_start)
    if kind == "clock":
        chosen.error_s = ERRORS_S[story.pick("error", ERRORS_S)]
        chosen.ends_at_start = story.pick("corrected", ["running", "off"]) == "off"
    return chosen


def _can_suffer(company: Company) -> bool:
    has_probe = any(device.name == PROBE for device in private_devices(company))
    return has_probe and PHONE in company.folder.receivers


@step("faults", 12)
def fault(story: Story) -> None:
    """The power fails, the disk runs full or the clock is wrong. The freezer may thaw meanwhile."""
    is_calm = story.world.is_whole() and not story.world.open_payments
    company = story.pick_site(filter(_can_suffer, confirmed(story) if is_calm else []))
    chosen = _pick_fault(story, company)
    prepare = pick_change(story, company, company.folder.devices[PROBE])
    files = story.pick("after_files", [0, 1, 1, 2, 3, 5])
    is_long = chosen.kind != "power" and story.pick("lasts", ["seconds", "hour"]) == "hour"
    moment = story.pick("thaw", ["no", "before", "during"])
    form = "" if moment == "no" else story.pick("form", LINKS)
    host = story.host(company)
    if chosen.kind == "clock" and not host.own_clock:
        host.down("TERM")
        host.set_clock(0)
        host.up()
    if chosen.followed_error_s():
        # A site trusts its time service only after a comparison with the ledger.
        prove(story, company)
    change = prepare()

    thaw = Thaw()
    with _steady(chosen) as sensors, replacements(host) as wait_for_files:
        if moment == "before":
            sensors[form].thaw = thaw
            _await_readings(story, company, [sensors[form]])
        command = host.spawn("weft", *change.command)
        story.lab.transcript.lines[-1] += " &"
        wait_for_files(command, files)
        chosen.begin()
        if moment == "during":
            sensors[form].thaw = thaw
        _endure(chosen, list(sensors.values()), thaw, is_long=is_long)
        chosen.end()
        _await_readings(story, company, list(sensors.values()))
        if chosen.kind == "clock":
            _await_true_time(story, company, sensors["http"])
    if form:
        _await_thaw(chosen, thaw)
        _await_recovery(chosen, thaw)
    if chosen.kind == "disk":
        await_commit(story, company)
    first = finish(command)
    if chosen.followed_error_s() > 0:
        story.lab.skip(chosen.error_s)
        await_commit(story, company)
    for sensor in sensors.values():
        check_query(story, company, sensor.stream)
    change.complete(first)
    story.tally.faults[chosen.kind] += 1
    story.tally.readings += sum(sensor.acknowledged for sensor in sensors.values())


def _endure(chosen: Fault, sensors: list[Sensor], thaw: Thaw, *, is_long: bool) -> None:
    """Checks what a site owes while the fault lasts."""
    story = chosen.story
    company = chosen.company
    time.sleep(LASTS_S)
    if chosen.kind != "disk":
        _await_readings(story, company, sensors)
    if thaw.acknowledged_at and not (chosen.kind == "disk" and chosen.is_at_start):
        _await_thaw(chosen, thaw)
    if not is_long:
        return
    # Each periodic job of the site, such as a deletion by age, meets the fault.
    story.lab.skip(HOUR)
    if chosen.kind == "disk":
        require_problem(story, company, "disk")
        return
    if chosen.is_in_doubt():
        require_problem(story, company, "clock")
    _await_readings(story, company, sensors)


@contextmanager
def _steady(chosen: Fault) -> Iterator[dict[str, Sensor]]:
    """Lets the freezer send in each form, and tells the model its readings afterwards."""
    story = chosen.story
    company = chosen.company
    device = company.folder.devices[PROBE]
    sensors = {form: Sensor(story, story.host(company), device, form) for form in LINKS}
    story.lab.transcript.lines.append(f"# {PROBE}/{TOPIC}/+ gets steady readings from here on")
    for sensor in sensors.values():
        sensor.start()
    _await_readings(story, company, list(sensors.values()), count=1)
    yield sensors

    for sensor in sensors.values():
        sensor.stop()
    story.lab.transcript.lines.append("# the steady readings end")
    until = story.lab.now_ms()
    for sensor in sensors.values():
        readings = [chosen.redated(it, until) for it in sensor.readings]
        company.folder.add(readings)
        story.world.sent |= {it.value: it for it in readings}


def _require_process(story: Story, company: Company) -> None:
    site = story.host(company).site
    if not site.is_running():
        story.report(Violation(Rule.RECOVERS, f"{company.name} has ended: {site.notes()[-800:]}"))


def _await_readings(story: Story, company: Company, sensors: list[Sensor], count: int = 2) -> None:
    """Waits for further acknowledgements. The second one is that of a reading after this call."""
    goals = [(sensor, sensor.acknowledged + count) for sensor in sensors]

    def probe() -> Iterator[Violation]:
        _require_process(story, company)
        for sensor, goal in goals:
            is_warm = sensor.thaw and sensor.readings[-1].value in sensor.thaw.values
            if sensor.acknowledged < goal or is_warm:
                yield Violation(Rule.RECOVERS, f"{company.name} takes nothing of {sensor.stream}")

    # Skipped time would shorten the delay of a thaw.
    story.check(probe, is_fast=False)


def _await_true_time(story: Story, company: Company, sensor: Sensor) -> None:
    """The fault is over once the site has noticed the correction of its clock."""

    def probe() -> Iterator[Violation]:
        newest = next(it for it in reversed(sensor.readings) if it.is_certain)
        times = dict(query(story.host(company), sensor.stream))
        dated = times.get(newest.value) or 0
        if not newest.touches(dated, dated + 1):
            text = f"{newest.value} is {dated - newest.earliest:+} ms off, under the right clock"
            yield Violation(Rule.REDATED, text)

    story.check(probe, is_fast=False)


def _alarms(chosen: Fault, thaw: Thaw) -> list[Any]:
    reports = reports_with(chosen.story, chosen.company, rule=RULE)
    alarms = [it for it in reports if (it["kind"], it["event"]) == ("limit", "alarm")]
    return [it for it in alarms if it["value"] in thaw.values]


def _await_thaw(chosen: Fault, thaw: Thaw) -> None:
    story = chosen.story
    assert thaw.acknowledged_at
    since = max(thaw.acknowledged_at, chosen.running_since)

    def probe() -> Iterator[Violation]:
        _require_process(story, chosen.company)
        alarms = _alarms(chosen, thaw)
        delay = alarms[0]["arrival"] - since if alarms else math.inf
        if delay <= THAW_S:
            story.tally.thaws.setdefault(thaw.values[0], max(0, delay))
            return
        newest = reports_with(story, chosen.company, rule=RULE)[-2:]
        text = f"the thaw {thaw.values[-1]} has no alarm in time; the phone has last got {newest}"
        yield Violation(Rule.THAW, text)

    story.check(probe, is_fast=False)


def _await_recovery(chosen: Fault, thaw: Thaw) -> None:
    """An alarm that stayed open would hide the next thaw."""
    story = chosen.story

    def probe() -> Iterator[Violation]:
        # After a kill, a site can report an excursion again.
        incidents = {it["incident"] for it in _alarms(chosen, thaw)}
        recoveries = reports_with(story, chosen.company, rule=RULE, event="recovery")
        if incidents and incidents.isdisjoint(it.get("incident") for it in recoveries):
            yield Violation(Rule.THAW, f"the alarm of the thaw {thaw.values[-1]} does not end")

    story.check(probe)
