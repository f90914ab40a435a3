"""Steps of alarm rules and their incidents."""

from __future__ import annotations

from typing import TYPE_CHECKING

from check_incidents import check_incidents, incidents_of, is_exact
from model_incidents import LIMIT, Watch
from steps_devices import new_reading, private_devices, send_now
from story import Story, step

if TYPE_CHECKING:
    from model import Company

DEGREES = (-18, 3, 5, 9)


def _pick_watch(story: Story) -> tuple[Company, Watch]:
    company = story.pick_site(it for it in story.world.running() if it.folder.watches)
    watches = company.folder.watches
    devices = [it.name for it in private_devices(company) if it.name in watches]
    return company, watches[story.pick("device", devices)]


def _conclude(story: Story, company: Company, *, is_killed: bool) -> None:
    """Checks the incidents, also after a kill that has left no time to store them."""
    if is_killed:
        story.host(company).down("KILL")
        story.host(company).up()
    check_incidents(story, company)


def _pick_kill(story: Story) -> bool:
    return story.pick("kill", ["no", "no", "no", "yes"]) == "yes"


@step("alarms", 6)
def add_alarm(story: Story) -> None:
    """The owner sets a limit for a new stream of a device."""
    company = story.pick_site(story.world.live())
    watches = company.folder.watches
    device = story.pick("device", [it for it in private_devices(company) if it.name not in watches])
    watch = Watch(f"warm{story.number()}", f"{device.name}/cold")
    rule = (watch.name, watch.stream, f"--above={LIMIT}", "--recover-after=0s")
    story.pick("by", story.users(company)).weft("alarm", "add", *rule).ok()
    watches[device.name] = watch


@step("alarms", 12)
def swing(story: Story) -> None:
    """A watched sensor sends a value within its limit, or beyond it."""
    company, watch = _pick_watch(story)
    device = company.folder.devices[watch.stream.partition("/")[0]]
    reading = new_reading(story, device, "cold", story.pick("degrees", DEGREES))
    form = story.pick("form", ["mqtt", "http"])
    is_killed = _pick_kill(story)
    send_now(story, company, reading, form)
    watch.take(reading.value)
    _conclude(story, company, is_killed=is_killed)


@step("alarms", 3)
def acknowledge(story: Story) -> None:
    """Somebody adds a note to an incident, also to one that has ended."""
    company, watch = _pick_watch(story)
    number = story.pick("incident", range(len(watch.excursions) if is_exact(company, watch) else 0))
    staff = [story.lab.machines[name] for name in company.staff if name in company.folder.valid]
    user = story.pick("by", story.users(company) + ([] if company.is_on_island else staff))
    is_killed = _pick_kill(story)
    check_incidents(story, company)
    note = f"note{story.number()}"
    incident = incidents_of(story, company, watch)[number]["id"]
    user.weft("incident", "acknowledge", str(incident), "--note", note).ok()
    watch.excursions[number].notes.append(note)
    _conclude(story, company, is_killed=is_killed)


@step("alarms", 3)
def change_alarm(story: Story) -> None:
    """The owner edits, pauses or resumes a rule, which neither ends nor repeats an incident."""
    company, watch = _pick_watch(story)
    changes = {
        "reminders": ("edit", watch.name, "--remind-every=15m"),
        "limit": ("edit", watch.name, "--below=-99"),
        "pause": ("pause", watch.name, "--for=3h"),
        "resume": ("resume", watch.name),
    }
    change = changes[story.pick("change", list(changes))]
    is_killed = _pick_kill(story)
    story.host(company).weft("alarm", *change).ok()
    _conclude(story, company, is_killed=is_killed)


@step("alarms", 1)
def forget_sensor(story: Story) -> None:
    """The owner forgets a sensor with an open incident. Only a new reading brings it back."""
    company, watch = _pick_watch(story)
    story.pick("stream", [watch.stream] if watch.lasting() and is_exact(company, watch) else [])
    check_incidents(story, company)
    story.host(company).weft("alarm", "forget", watch.stream).ok()
    watch.end("forgotten")
    check_incidents(story, company)
