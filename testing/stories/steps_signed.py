"""Signing sensors: a firmware with the tiny client sends to a private device."""

from __future__ import annotations

import subprocess
from dataclasses import replace
from pathlib import Path

from check_readings import FIELD, check_stream
from lab import FOLDER, HTTP_PORT, LOOPBACK
from model import Company, Device
from program import StepError
from rules import Rule, Violation
from steps_devices import DEGREES, new_reading, private_devices, require_warning, store
from story import Story, step

ROOT = Path(__file__).resolve().parents[2]
LIBRARY = ROOT / "target/tiny/release/libweft_client.a"
FIRMWARE = FOLDER / "bin/journal"
# A stream of its own, so that its newest message is the one that a board would repeat.
TOPIC = "signed"


def build_firmware() -> None:
    """Builds the C example `journal`, once for all stories."""
    if FIRMWARE.exists():
        return
    if not LIBRARY.exists():
        raise StepError(f"{LIBRARY} is missing; run `cargo xtask c-library`")
    sources = (ROOT / "client/c/examples/journal.c", LIBRARY)
    options = (f"-I{ROOT}/client/c/include", "-lpthread", "-Wl,--gc-sections")
    subprocess.run(["cc", *sources, *options, "-o", FIRMWARE], check=True)


def sync_arguments(story: Story, company: Company, device: Device, board: str) -> tuple[str, ...]:
    """Returns the arguments with which a board sends its journal."""
    network = story.get(company, "/v1/tips")["network"]
    return ("send", LOOPBACK, str(HTTP_PORT), device.name, device.token, network, f"{board}.seed")


@step("devices", 3)
def send_signed(story: Story) -> None:
    """A board signs some readings. Its flash may be new, and a second board may have its token."""
    company = story.pick_site(story.world.live())
    device = story.pick("device", private_devices(company))
    count = story.pick("readings", [1, 3])
    flash = story.pick("flash", ["kept", "kept", "erased"])
    has_intruder = story.pick("intruder", ["no", "no", "yes"]) == "yes"
    build_firmware()
    host = story.host(company)
    # A board is no part of the site, so it outlasts a restore.
    board = f"../{company.name}-{device.name}"
    sync = sync_arguments(story, company, device, board)
    if flash == "erased":
        host.run("rm", "-f", f"{board}.flash").ok()
    host.run("journal", f"{board}.flash", *sync).ok()

    readings = []
    for _ in range(count):
        reading = new_reading(story, device, TOPIC, DEGREES[0])
        line = f"{TOPIC} {FIELD}={reading.value}"
        host.run("journal", f"{board}.flash", "record", reading.stream, line).ok()
        readings.append(replace(reading, latest=story.lab.now_ms()))
    # The flash as it is after a power cut that has cost the answer.
    unanswered = f"{board}-{story.number()}.flash"
    host.run("cp", f"{board}.flash", unanswered).ok()
    host.run("journal", f"{board}.flash", *sync).ok()
    repeat = ("sh", "-c", 'cp "$0" cut.flash && journal cut.flash "$@"', unanswered, *sync)
    store(story, company, repeat, readings)
    if has_intruder:
        _send_with_other_key(story, company, device)


def _send_with_other_key(story: Story, company: Company, device: Device) -> None:
    host = story.host(company)
    board = f"../intruder{story.number()}"
    reading = new_reading(story, device, TOPIC, DEGREES[0])
    line = f"{TOPIC} {FIELD}={reading.value}"
    host.run("journal", f"{board}.flash", "record", reading.stream, line).ok()
    sync = sync_arguments(story, company, device, board)
    if host.run("journal", f"{board}.flash", *sync).code == 0:
        story.report(Violation(Rule.WARNED, f"{device.name} has accepted a second signer"))
    require_warning(story, company, f"`weft device token {device.name}`")
    check_stream(story, company, reading.stream, is_proved=False)
