"""Sensor signatures: a reader who demands them gets signed readings, and no others."""

from __future__ import annotations

from dataclasses import replace

from check_readings import FIELD, objects, prove
from rules import Rule, Violation
from steps_devices import DEGREES, new_reading, private_devices, send_now, store
from steps_signed import build_firmware, sync_arguments
from story import Story, step

NOT_PROVEN = 6


@step("devices", 1.5)
def demand_signature(story: Story) -> None:
    """A board signs a reading. Then somebody with its token sends a bare one to that stream."""
    company = story.pick_site(story.world.live())
    device = story.pick("device", private_devices(company))
    build_firmware()
    host = story.host(company)
    board = f"../{company.name}-{device.name}"
    sync = ("journal", f"{board}.flash", *sync_arguments(story, company, device, board))
    host.run(*sync).ok()
    # A new stream, in whose first chunk no earlier erasure lies.
    topic = f"proved{story.number()}"
    reading = new_reading(story, device, topic, DEGREES[0])
    line = f"{topic} {FIELD}={reading.value}"
    host.run("journal", f"{board}.flash", "record", reading.stream, line).ok()
    signed = replace(reading, latest=story.lab.now_ms())
    host.run(*sync).ok()
    store(story, company, sync, [signed])
    prove(story, company)

    sensor = host.run("weft", "address", "--key", f"{board}.seed").ok().out.decode().strip()
    read = ("weft", "read", reading.stream, "--last", "9", "--json", "--sensor-signature", sensor)
    rows = objects(host.run(*read).ok().out.decode())
    if [(row["text"], row.get("sensor")) for row in rows] != [(line, sensor)]:
        story.report(Violation(Rule.SIGNED, f"{reading.stream} has {rows} for {sensor}"))

    send_now(story, company, new_reading(story, device, topic, DEGREES[0]), "http")
    prove(story, company)
    if host.run(*read).code != NOT_PROVEN:
        story.report(Violation(Rule.SIGNED, f"a bare reading of {reading.stream} counts as signed"))
