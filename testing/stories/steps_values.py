"""Steps and checks of described values, and of the time zone."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from check_copies import copied
from check_readings import FIELD
from rules import Rule, Violation
from steps_devices import STREAMS, active_devices
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company

ZONES = ("Europe/Berlin", "America/St_Johns")


@step("devices", 3)
def describe_value(story: Story) -> None:
    """The owner gives a unit to one stream of a device, or to all of them."""
    company = story.pick_site(story.world.running())
    device = story.pick("device", active_devices(company))
    topic = story.pick("stream", [*STREAMS, "all"])
    pattern = f"{device.name}/{'#' if topic == 'all' else topic}"
    user = story.pick("by", story.users(company))
    unit = f"u{story.number()}"
    user.weft("value", "set", pattern, "--field", FIELD, "--unit", unit).ok()
    company.folder.units[pattern] = unit


@step("devices", 1)
def forget_description(story: Story) -> None:
    """The owner removes a description."""
    company = story.pick_site(story.world.running())
    patterns = {it.replace("#", "all"): it for it in company.folder.units}
    pattern = patterns[story.pick("stream", sorted(patterns))]
    story.pick("by", story.users(company)).weft("value", "unset", pattern, "--field", FIELD).ok()
    del company.folder.units[pattern]


@step("devices", 0.5)
def set_time_zone(story: Story) -> None:
    """The owner chooses the zone of messages and reports."""
    company = story.pick_site(story.world.running())
    zone = story.pick("zone", ZONES)
    story.pick("by", story.users(company)).weft("time-zone", zone).ok()
    company.folder.time_zone = zone


def check_descriptions(story: Story, company: Company) -> None:
    """A site has the descriptions of its present devices, and its time zone."""
    folder = company.folder

    def probe() -> Iterator[Violation]:
        described = story.get(company, "/site/v1/descriptions")
        listed = {it["stream"]: it["unit"] for it in described if not it.get("words")}
        if listed != folder.units:
            yield Violation(Rule.LISTS, f"{company.name} describes {listed}, not {folder.units}")
        if (
            folder.time_zone
            and story.get(company, "/site/v1/status")["time_zone"] != folder.time_zone
        ):
            yield Violation(Rule.LISTS, f"{company.name} has lost the zone {folder.time_zone}")

    story.check(probe)


def check_unit(story: Story, owner: Company, reader: Company, stream: str) -> None:
    """The owner, and a partner with a copy, see a value with the unit of its owner."""
    world = story.world
    units = owner.folder.units
    unit = units.get(stream) or units.get(f"{stream.partition('/')[0]}/#")
    if reader is owner:
        name = stream
        readings = [it for it in owner.folder.of_stream(stream) if not it.is_public]
    else:
        partner = world.name_at(reader, owner.name)
        # Descriptions travel between the two nodes, and only with a copy.
        if not partner or owner.has_lost_folder or not world.are_peers(owner, reader):
            return
        name = f"{partner}/{stream}"
        readings = [it for it in copied(story, owner, reader, stream) if not it.is_public]
    if not any(reading.is_certain for reading in readings):
        return

    def probe() -> Iterator[Violation]:
        ended = story.host(reader).weft("value", "list", name, "--json").ok()
        values = [json.loads(line) for line in ended.out.splitlines()]
        # The field of line protocol begins with its measurement.
        shown = {it["unit"] for it in values if it["field"] == FIELD}
        if not values or shown - {unit}:
            yield Violation(
                Rule.LISTS, f"{name} at {reader.name} has the units {shown}, not {unit}"
            )

    story.check(probe)
