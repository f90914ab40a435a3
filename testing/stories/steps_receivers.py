"""Named receivers: their changes, their list, and the secrecy of their URLs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from lab import LOOPBACK
from rules import Rule, Violation
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from model import Company

NAMES = ("night", "office")
# Each URL has this word, and leads to a closed port of the site's own machine.
SECRET = "S3CR3T"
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


@step("credentials", 0.3)
def test_receiver(story: Story) -> None:
    """A test message to a receiver that is down fails."""
    company = story.pick_site(story.world.running())
    name = story.pick("name", sorted(company.folder.receivers))
    ended = story.pick("by", story.users(company)).weft("receiver", "test", name)
    if ended.code == 0:
        story.report(Violation(Rule.LISTS, f"{ended.command} succeeded without a server"))
    if SECRET in ended.err:
        story.report(Violation(Rule.HIDDEN, f"{ended.command} shows the URL"))


@step("credentials", 0.3)
def remove_receiver(story: Story) -> None:
    """The owner or a login removes a receiver that no rule uses."""
    company = story.pick_site(story.world.running())
    name = story.pick("name", sorted(company.folder.receivers))
    story.pick("by", story.users(company)).weft("receiver", "remove", name).ok()
    del company.folder.receivers[name]


def check_receivers(story: Story, company: Company) -> None:
    """Compares the receivers, and looks for their URLs wherever a viewer can look."""
    expected = company.folder.receivers

    def probe() -> Iterator[Violation]:
        all_listed = story.get(company, "/site/v1/receivers")
        listed = {it["name"]: it["kind"] for it in all_listed if it["name"] in NAMES}
        if listed != expected:
            yield Violation(Rule.LISTS, f"{company.name} has the receivers {listed}")
        for path in LISTS if expected else ():
            if SECRET in str(story.get(company, f"/site/v1/{path}")):
                yield Violation(Rule.HIDDEN, f"the {path} of {company.name} shows a URL")

    story.check(probe)
