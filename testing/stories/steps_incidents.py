"""Steps of alarm rules and their incidents."""

from __future__ import annotations

from typing import TYPE_CHECKING

from check_incidents import check_incidents, incidents_of, is_exact
from lab import LOOPBACK
from model_incidents import COLD, DOOR, LIMIT, Watch
from steps_devices import URL, new_reading, private_devices, send_now
from story import Story, step

if TYPE_CHECKING:
    from model import Company

DEGREES = (-18, 3, 5, 9)
# The words of a sensor for the positions of its door. The site shows `ON` as `open`.
WORDS = {"sent": {"open": "open", "closed": "closed"}, "shown": {"open": "ON", "closed": "OFF"}}


def _pick_watch(story: Story, *topics: str) -> tuple[Company, Watch]:
    company = story.pick_site(it for it in story.world.running() if it.folder.watches)
    watches = company.folder.watches
    watched = {
        it.name: [topic for topic in topics if f"{it.name}/{topic}" in watches]
        for it in private_devices(company)
    }
    device = story.pick("device", [it for it in watched if watched[it]])
    topic = story.pick("topic", watched[device]) if len(topics) > 1 else topics[0]
    return company, watches[f"{device}/{topic}"]


def _pick_unwatched(story: Story, topic: str) -> tuple[Company, str]:
    company = story.pick_site(story.world.live())
    names = [it.name for it in private_devices(company)]
    unwatched = [it for it in names if f"{it}/{topic}" not in company.folder.watches]
    return company, f"{story.pick('device', unwatched)}/{topic}"


def _conclude(story: Story, company: Company, *, is_killed: bool) -> None:
    """Checks the incidents, also after a kill that has left no time to store them."""
    if is_killed:
        story.host(company).down("KILL")
        story.host(company).up()
    check_incidents(story, company)


def _pick_kill(story: Story) -> bool:
    return story.pick("kill", ["no", "no", "no", "yes"]) == "yes"


def _pick_receiver(story: Story, company: Company, watch: Watch) -> tuple[str, ...]:
    """Chooses the receiver that a new rule names, if any, and returns its option."""
    name = story.pick("to", ["omitted", "omitted", *sorted(company.folder.receivers)])
    if name == "omitted":
        return ()
    watch.receiver = name
    return ("--to", name)


@step("alarms", 6)
def add_alarm(story: Story) -> None:
    """The owner sets a limit for a new stream of a device."""
    company, stream = _pick_unwatched(story, COLD)
    at_once = story.optional("recovery", "--recover-after=0s")
    watch = Watch(f"warm{story.number()}", stream, has_delay=not at_once)
    to = _pick_receiver(story, company, watch)
    rule = (watch.name, watch.stream, f"--above={LIMIT}", *at_once, *to)
    story.pick("by", story.users(company)).weft("alarm", "add", *rule).ok()
    company.folder.watches[stream] = watch


@step("alarms", 3)
def add_state_alarm(story: Story) -> None:
    """The owner names the bad state of a door by the word that is sent, or by the shown one."""
    company, stream = _pick_unwatched(story, DOOR)
    word = story.pick("word", WORDS)
    user = story.pick("by", story.users(company))
    watch = Watch(f"ajar{story.number()}", stream, words=WORDS[word])
    to = _pick_receiver(story, company, watch)
    if word == "shown":
        user.weft("value", "set", stream, "--words", "true=open,false=closed").ok()
    user.weft("alarm", "add", watch.name, stream, "--is=open", "--recover-after=0s", *to).ok()
    company.folder.watches[stream] = watch


@step("alarms", 8)
def move_door(story: Story) -> None:
    """A watched sensor sends the word for its bad state, or another word."""
    company, watch = _pick_watch(story, DOOR)
    lasting = watch.lasting()
    # A repeat of an acknowledged state can count as a new event.
    position = story.pick("position", ["closed"] if lasting and lasting.notes else watch.words)
    token = company.folder.devices[watch.device].token
    login = ("-h", LOOPBACK, "-u", watch.device, "-P", token)
    commands = {
        "mqtt": ("mosquitto_pub", *login, "-q", "1", "-t", f"up/{watch.stream}", "-m"),
        "http": ("curl", "-fsS", "--oauth2-bearer", token, f"{URL}/up/{watch.stream}", "-d"),
    }
    command = commands[story.pick("form", commands)]
    is_killed = _pick_kill(story)
    story.host(company).run(*command, watch.words[position]).ok()
    watch.take_state(is_bad=position == "open")
    _conclude(story, company, is_killed=is_killed)


@step("alarms", 12)
def swing(story: Story) -> None:
    """A watched sensor sends a value within its limit, or beyond it."""
    company, watch = _pick_watch(story, COLD)
    device = company.folder.devices[watch.device]
    reading = new_reading(story, device, COLD, story.pick("degrees", DEGREES))
    form = story.pick("form", ["mqtt", "http"])
    is_killed = _pick_kill(story)
    send_now(story, company, reading, form)
    watch.take(reading.value)
    _conclude(story, company, is_killed=is_killed)


@step("alarms", 3)
def acknowledge(story: Story) -> None:
    """Somebody adds a note to an incident, also to one that has ended."""
    company, watch = _pick_watch(story, COLD, DOOR)
    number = story.pick("incident", range(len(watch.excursions) if is_exact(company, watch) else 0))
    staff = [story.lab.machines[name] for name in company.staff if name in company.folder.valid]
    user = story.pick("by", story.users(company) + ([] if company.is_on_island else staff))
    is_killed = _pick_kill(story)
    check_incidents(story, company)
    note = f"note{story.number()}"
    incident = incidents_of(story, company, watch.name)[number]["id"]
    user.weft("incident", "acknowledge", str(incident), "--note", note).ok()
    watch.excursions[number].notes.append(note)
    _conclude(story, company, is_killed=is_killed)


@step("alarms", 3)
def change_alarm(story: Story) -> None:
    """The owner edits, pauses or resumes a rule, which neither ends nor repeats an incident."""
    company, watch = _pick_watch(story, COLD, DOOR)
    changes = {
        "reminders": ("edit", watch.name, "--remind-every=15m"),
        "limit": ("edit", watch.name, "--below=-99"),
        "pause": ("pause", watch.name, "--for=3h"),
        "resume": ("resume", watch.name),
    }
    if watch.words:
        del changes["limit"]
    change = changes[story.pick("change", list(changes))]
    is_killed = _pick_kill(story)
    story.host(company).weft("alarm", *change).ok()
    if change[0] != "edit":
        watch.may_be_paused = change[0] == "pause"
    _conclude(story, company, is_killed=is_killed)


@step("alarms", 1)
def forget_sensor(story: Story) -> None:
    """The owner forgets a sensor with an open incident. Only a new reading brings it back."""
    company, watch = _pick_watch(story, COLD, DOOR)
    story.pick("stream", [watch.stream] if watch.lasting() and is_exact(company, watch) else [])
    check_incidents(story, company)
    story.host(company).weft("alarm", "forget", watch.stream).ok()
    watch.end("forgotten")
    check_incidents(story, company)
