"""Consent: a command that would open something is refused until its user adds a flag."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rules import Rule, Violation

if TYPE_CHECKING:
    from lab import Machine
    from model import Company
    from program import Ended
    from story import Story

USAGE = 2


def with_consent(story: Story, user: Machine, command: tuple[str, ...], *flag: str) -> Ended:
    """Requires the refusal of the bare command, and repeats it with the flag that this names."""
    ended = user.weft(*command)
    if ended.code != USAGE or flag[0] not in ended.err:
        text = f"{ended.command} ends with {ended.code}, and must ask for {flag[0]}: {ended.err}"
        story.report(Violation(Rule.LEAST, text))
    return user.weft(*command, *flag)


def with_backup(story: Story, company: Company, user: Machine, *command: str) -> Ended:
    """Runs a command that writes a backup, which needs a backup key or a consent."""
    if company.folder.backup_key:
        return user.weft(*command)
    return with_consent(story, user, command, "--unencrypted")
