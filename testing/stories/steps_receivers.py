"""Named receivers: their changes, their list, and the secrecy of their URLs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from lab import LOOPBACK, PHONE_PORT
from model_incidents import PHONE
from rules import Rule, Violation
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company

NAMES = ("night", "office")
# Each URL has this word.
SECRET = "S3CR3T"
# A closed port of the site's own machine.
URL = f"http://{LOOPBACK}:9/{SECRET}"
LISTS = ("receivers", "alarms", "status", "journal")


@step("credentials", 0.7)
def set_receiver(story: Story) -> None:
    """The owner or a login adds a receiver, or gives it a new URL."""
    company = story.pick_site(story.world.running())
    name = story.pick("name", NAMES)
    kind = story.pick("kind", ["ntfy", "slack", "discord"])
    user = story.pick("by", story.users(company))
    flags = ["--replace"] if name in company.folder.receivers else []
    user.weft("receiver", "add", name, f"--{kind}", f"{URL}-{story.number()}", *flags).ok()
    company.folder.receivers[name] = kind


@step("always", 1.5)
def add_phone(story: Story) -> None:
    """The owner adds a receiver that works, before or after the rules."""
    running = story.world.running()
    add_phone_to(story, story.pick_site(it for it in running if PHONE not in it.folder.receivers))


def add_phone_to(story: Story, company: Company) -> None:
    """Adds the webhook on the machine of a site."""
    host = story.host(company)
    host.start_phone()
    host.weft("receiver", "add", PHONE, "--post", f"http://{LOOPBACK}:{PHONE_PORT}/{SECRET}").ok()
    company.folder.receivers[PHONE] = "webhook"


@step("credentials", 0.3)
def test_receiver(story: Story) -> None:
    """A test message to a receiver that is down fails, and the list shows that afterwards."""
    company = story.pick_site(story.world.running())
    name = story.pick("name", sorted(company.folder.receivers))
    ended = story.pick("by", story.users(company)).weft("receiver", "test", name)
    if (ended.code == 0) != (name == PHONE):
        story.report(Violation(Rule.LISTS, f"{ended.command} ends with {ended.code}"))
    [listed] = [it for it in story.get(company, "/site/v1/receivers") if it["name"] == name]
    if bool(listed["problem"]) == (name == PHONE):
        story.report(Violation(Rule.LISTS, f"after its test, a receiver is listed as {listed}"))
    if SECRET in ended.err:
        story.report(Violation(Rule.HIDDEN, f"{ended.command} shows the URL"))


@step("credentials", 0.3)
def remove_receiver(story: Story) -> None:
    """The owner or a login removes a receiver that no rule names."""
    company = story.pick_site(story.world.running())
    named = {watch.receiver for watch in company.folder.watches.values()}
    name = story.pick("name", [it for it in sorted(company.folder.receivers) if it not in named])
    story.pick("by", story.users(company)).weft("receiver", "remove", name).ok()
    del company.folder.receivers[name]


def check_receivers(story: Story, company: Company) -> None:
    """Compares the receivers, and looks for their URLs wherever a viewer can look."""
    expected = company.folder.receivers

    def probe() -> Iterator[Violation]:
        all_listed = story.get(company, "/site/v1/receivers")
        listed = {it["name"]: it["kind"] for it in all_listed}
        if listed != expected:
            yield Violation(Rule.LISTS, f"{company.name} has the receivers {listed}")
        for path in LISTS if expected else ():
            if SECRET in str(story.get(company, f"/site/v1/{path}")):
                yield Violation(Rule.HIDDEN, f"the {path} of {company.name} shows a URL")

    story.check(probe)
