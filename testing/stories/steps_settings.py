"""Repeated commands: a change keeps each setting that it does not name."""

from __future__ import annotations

from typing import Any

from check_readings import EVER
from lab import LOOPBACK
from model import Right
from rules import Rule, Violation
from steps_access import confirmed, give_share, new_readers
from steps_devices import private_devices
from steps_notices import spare_device
from story import Story, step

# A closed port of the site's own machine. The rule has no readings, so it sends nothing.
URL = f"http://{LOOPBACK}:9/repeat"


def _require(story: Story, subject: str, listed: object, expected: object) -> None:
    if listed != expected:
        story.report(Violation(Rule.KEPT, f"{subject} has {listed}, not {expected}"))


@step("credentials", 1)
def set_device_again(story: Story) -> None:
    """The owner hides the topics of a lock, changes other settings, and removes one entry."""
    company = story.pick_site(story.world.live())
    ignore = story.optional("ignore", "--ignore", "config/#")
    topic = story.optional("topic", "--topic", "yard/temp=yard")
    reply = story.optional("reply", "--reply", "ok")
    with spare_device(story, company) as device:

        def change(*flags: str) -> list[Any]:
            ended = story.host(company).weft("device", "set", device.name, *flags, "--json")
            settings = ended.ok().lines()[0]["settings"]
            return [settings.get("ignore", []), settings.get("topics", [])]

        change("--ignore", "door/#", "--topic", "hall/temp=hall")
        ignored, topics = ["door/#", *ignore[1:]], ["hall/temp=hall", *topic[1:]]
        _require(story, device.name, change(*ignore, *topic, *reply), [ignored, topics])
        _require(story, device.name, change("--without", "door/#"), [ignored[1:], topics])


@step("alarms", 1)
def edit_rule_again(story: Story) -> None:
    """The owner gives a rule two receivers in turn, replaces a limit, and removes one receiver."""
    company = story.pick_site(story.world.live())
    delay = story.optional("for", "--for=20s")
    host = story.host(company)
    with spare_device(story, company) as device:
        name, stream = device.name, f"{device.name}/air"

        def change(*words: str) -> list[Any]:
            [listed] = host.weft("alarm", *words, "--json").ok().lines()
            when = listed["rule"]["when"]
            receivers = sorted(it["name"] for it in listed["receivers"])
            return [when["above"], when["below"], when["raise_after_ms"], receivers]

        change("add", name, stream, "--above=5", "--below=-30", "--for=10s", "--to=none")
        *_, [first] = change("edit", name, "--ntfy", URL)
        *_, both = change("edit", name, "--slack", URL)
        _require(story, name, [len(both), first in both], [2, True])
        when = [8, -30, 20_000 if delay else 10_000]
        replaced = change("add", name, stream, "--above=8", *delay, "--replace")
        _require(story, name, replaced, [*when, both])
        both.remove(first)
        _require(story, name, change("edit", name, "--not-to", first), [*when, both])
        host.weft("alarm", "remove", name).ok()


@step("shares", 1)
def share_again(story: Story) -> None:
    """The owner shares history and commands for some time, repeats that, and ends both terms."""
    owner = story.pick_site(confirmed(story))
    device = story.pick("device", private_devices(owner))
    reader = story.pick("with", new_readers(story, owner, device.name))
    until = story.optional("until", "--until=200d")
    commands = story.optional("commands", "--commands=fan")

    def change(*flags: str) -> list[Any]:
        give_share(story, owner, reader, Right(device.name, device.generation), list(flags))
        wanted = (device.name, story.name_at(owner, reader.name), False, False)
        [share] = [
            it
            for it in story.get(owner, "/site/v1/shares")
            if (it["device"], it["partner"], it["received"], it["link"]) == wanted
        ]
        return [share["since"], share["until"], share["commands"]]

    subject = f"the share of {device.name}"
    since, end, _ = change("--since", EVER, "--until=300d", "--commands=power")
    terms = change(*until, *commands)
    # A named end counts from the time of its command.
    expected = [since, terms[1] if until else end, "fan" if commands else "power"]
    _require(story, subject, terms, expected)
    _require(story, subject, change("--until=never", "--no-commands"), [since, None, None])
