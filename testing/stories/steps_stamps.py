"""Time stamps: an owner names an authority, and an auditor requires its stamps."""

from __future__ import annotations

import sys
from pathlib import Path

from check_readings import EVER, prove
from lab import finish
from model import VISITOR, Company
from rules import Rule, Violation
from steps_reading import REFUSALS, short_streams
from steps_signatures import NOT_PROVEN
from story import Story, step

PROGRAM = Path(__file__).resolve().parent.parent / "year/authority.py"
# All machines run the same authority on their loopback.
FOLDER = "../authority"
PORT = "3161"


@step("history", 1)
def stamp(story: Story) -> None:
    """The owner gets one stamp. It covers each reading, and the site keeps it like a reading."""
    company = story.pick_site(story.world.live())
    intact = [it for it in short_streams(company) if it not in company.folder.damaged]
    stream = story.pick("stream", intact)
    user = story.pick("by", story.users(company))
    if company.folder.is_stamped and not story.get(company, "/site/v1/stamps")["newest"]:
        story.report(Violation(Rule.STAMPED, f"{company.name} has lost its stamps"))
    prove(story, company)

    server = story.host(company).spawn(sys.executable, "-B", str(PROGRAM), FOLDER, PORT)
    try:
        assert server.stdout is not None
        ended = user.weft("stamp", "use", server.stdout.readline().strip(), "--json")
    finally:
        server.terminate()
        finish(server)
    [status] = ended.ok().lines()
    # The warning says that nobody would hear of a missing stamp.
    if ("receiver" in (status["warning"] or "")) == bool(company.folder.receivers):
        text = f"with the receivers {company.folder.receivers}, the stamps have {status}"
        story.report(Violation(Rule.LISTS, text))
    until = status["newest"]["as_of"]
    company.folder.is_stamped = True
    user.weft("stamp", "stop").ok()
    if story.get(company, "/site/v1/stamps")["authority"]:
        story.report(Violation(Rule.LISTS, f"{company.name} still lists its authority"))

    file = f"../stamped{story.number()}"
    ended = user.weft("proof", stream, "--until", str(until), "--out", f"{file}.html")
    # Such as a stream whose readings are all in the future.
    if ended.code not in REFUSALS:
        if b"--stamp-authority" not in ended.ok().out:
            story.report(Violation(Rule.STAMPED, f"{ended.command} advises no check of the stamps"))
        _audit(story, company, stream, file)


def _audit(story: Story, company: Company, stream: str, file: str) -> None:
    story.host(company).weft("committee", "save", f"{file}.toml").ok()
    auditor = story.lab.machines[VISITOR]
    verify = ("verify", f"{file}.html", "--committee", f"{file}.toml")
    # A story has few stamps, so the auditor accepts any delay.
    required = ("--stamp-authority", f"{FOLDER}/root.pem", "--stamped-within", EVER)
    ended = auditor.weft(*verify, *required, "--json")
    # Once the stated time has come, the reading looks like one whose halt a forger has omitted.
    if stream in company.redated and ended.code == NOT_PROVEN and "a clock was ahead" in ended.err:
        return
    [shown] = ended.ok().lines()
    stamps = shown["stamps"]
    if stamps["unstamped_readings"] or (stamps["until"] or 0) < shown["settings"]["period"]["to"]:
        story.report(Violation(Rule.STAMPED, f"the report of a stamped period has {stamps}"))
