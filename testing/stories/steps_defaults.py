"""Steps of an owner who omits an argument, and must open no more than the least."""

from __future__ import annotations

from check_copies import check_copy
from check_readings import prove
from consent import with_consent
from model import Right, Share
from steps_access import confirmed, new_readers
from steps_devices import new_reading, private_devices, send_now
from steps_widening import copies_at_once
from story import Story, step

DEGREES = -18


@step("shares", 1.5)
def grant(story: Story) -> None:
    """The owner gives a partner a Grant. It opens the past only with `--since all`."""
    owner = story.pick_site(it for it in confirmed(story) if not it.has_lost_folder)
    device = story.pick("device", private_devices(owner))
    readers = new_readers(story, owner, device.name)
    reader = story.pick("with", [it for it in readers if copies_at_once(story, owner, it, device)])
    past = story.optional("since", "--since", "all")

    send_now(story, owner, new_reading(story, device, "air", DEGREES), "http")
    right = Right(device.name, device.generation, 0 if past else story.lab.now_ms())
    access = ("--read", f"{device.name}/#", "--to", story.accounts[reader.name])
    story.host(owner).weft("grant", "create", device.name, *access, *past).ok()
    reader.received.add(device.name)
    story.world.ledger.shares.append(Share(owner.name, reader.name, right))
    later = new_reading(story, device, "air", DEGREES)
    send_now(story, owner, later, "http")
    prove(story, owner)
    check_copy(story, owner, reader, later.stream)


@step("shares", 1)
def publish(story: Story) -> None:
    """The owner or a login mistypes a private device in a post, and then means it."""
    company = story.pick_site(story.world.live() if not story.world.open_payments else [])
    device = story.pick("device", private_devices(company))
    user = story.pick("by", story.users(company))
    stream = f"{device.name.capitalize()}/note{story.number()}"
    post = ("post", stream, "--data", "1", "--timeout", "60")
    with_consent(story, user, post, "--public").ok()
    story.host(company).weft(*post).ok()
