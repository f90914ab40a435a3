"""Widened shares: a partner gets the older readings once, and they raise no alarm."""

from __future__ import annotations

from typing import TYPE_CHECKING

from check_copies import check_copy
from check_incidents import incidents_of
from check_network import settle
from check_readings import EVER, prove
from model import Company, Device, Right
from rules import Rule, Violation
from steps_access import confirmed, give_share, new_readers
from steps_devices import new_reading, private_devices, send_now
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

LIMIT = -15
# The older reading is the warmer one, so it would be the peak of the incident.
OLDER_DEGREES = -4
NEWER_DEGREES = -9
GOOD_DEGREES = -18


def copies_at_once(story: Story, owner: Company, reader: Company, device: Device) -> bool:
    """Whether a new share needs no acceptance, and the model can compare its copy."""
    world = story.world
    return (
        reader in world.live()
        and (reader.name, owner.name) in world.links
        and world.are_peers(owner, reader)
        and world.name_at(reader, owner.name) is not None
        and (owner.name, device.name, device.generation) not in reader.folder.declined
    )


@step("shares", 2)
def widen_share(story: Story) -> None:
    """The owner shares a device from now on, and then with its history. The partner has a rule."""
    owner = story.pick_site(it for it in confirmed(story) if not it.has_lost_folder)
    device = story.pick("device", private_devices(owner))
    readers = new_readers(story, owner, device.name)
    reader = story.pick("with", [it for it in readers if copies_at_once(story, owner, it, device)])
    is_killed = story.pick("kill", ["no", "no", "yes"]) == "yes"
    topic = f"older{story.number()}"
    stream = f"{device.name}/{topic}"
    host = story.host(reader)

    def send(to_topic: str, degrees: int) -> float:
        reading = new_reading(story, device, to_topic, degrees)
        send_now(story, owner, reading, "http")
        prove(story, owner)
        check_copy(story, owner, reader, reading.stream)
        return reading.value

    send(topic, OLDER_DEGREES)
    # A rule examines the newest reading of each sensor, so the older excursion must be over.
    send(topic, GOOD_DEGREES)
    give_share(story, owner, reader, Right(device.name, device.generation, story.lab.now_ms()), [])
    # The first copy exists once it has this reading.
    send("air", GOOD_DEGREES)
    check_copy(story, owner, reader, stream)
    watched = f"{story.name_at(reader, owner.name)}/{stream}"
    host.weft("alarm", "add", topic, watched, f"--above={LIMIT}").ok()

    give_share(story, owner, reader, Right(device.name, device.generation), ["--since", EVER])
    if is_killed:
        host.down("KILL")
        host.up()
    settle(story)
    for shared in (stream, f"{device.name}/air"):
        check_copy(story, owner, reader, shared)
    # The incident of a new reading shows that the rule works, and has passed the older one.
    newer = send(topic, NEWER_DEGREES)

    def probe() -> Iterator[Violation]:
        peaks = [it["peak"] and it["peak"]["value"] for it in incidents_of(story, reader, topic)]
        if peaks != [newer]:
            yield Violation(Rule.INCIDENTS, f"{watched} has the peaks {peaks}, not {[newer]}")

    story.check(probe)
    host.weft("alarm", "remove", topic).ok()
