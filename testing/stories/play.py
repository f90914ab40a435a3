"""Plays one story in a lab: draws its steps from a seed, or replays a list of them."""

from __future__ import annotations

import os
import pickle
import shutil
import signal
import subprocess
import sys
import time
import traceback
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

import steps_access
import steps_amounts  # noqa: F401
import steps_companies
import steps_defaults  # noqa: F401
import steps_device_lists  # noqa: F401
import steps_disclosures  # noqa: F401
import steps_faults  # noqa: F401
import steps_incidents  # noqa: F401
import steps_limits  # noqa: F401
import steps_money
import steps_namesakes  # noqa: F401
import steps_outages
import steps_ports  # noqa: F401
import steps_reading
import steps_renewal  # noqa: F401
import steps_repeats  # noqa: F401
import steps_schedules  # noqa: F401
import steps_settings  # noqa: F401
import steps_signatures  # noqa: F401
import steps_signed  # noqa: F401
import steps_stamps  # noqa: F401
import steps_subscriptions  # noqa: F401
import steps_widening  # noqa: F401
from check_access import check_credentials, check_routes, principals
from check_incidents import check_incidents
from check_lists import check_balances, check_departed, check_lists, check_offers
from check_network import check_doctor, check_members, settle
from check_readings import prove
from lab import FOLDER, FUNCTIONS, UNSHARE, Lab
from model import Kind
from program import PATIENCE, StepError
from rules import Rule, Violation
from steps_journal import check_journal
from steps_receivers import check_receivers
from steps_shop import check_credits
from steps_values import check_descriptions
from story import STEPS, NotApplicableError, Story, Tally, ViolationError

LENGTH = 35
# The numbers of these steps that a story tries first.
INVITATIONS = (0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 3, 4)
NOMINATIONS = (0, 0, 0, 0, 6)
# A site looks for new streams to sell every 10 s.
LISTING_S = 12


@dataclass(frozen=True)
class Plan:
    """The input of a run."""

    program: Path
    name: str = "story"
    seed: int = 0
    # Lines such as `stop site=acme signal=KILL`, which replace the seed's steps.
    steps: tuple[str, ...] | None = None
    # No step begins after this Unix time.
    deadline: float = float("inf")
    # The longest wait for a rule to hold, in seconds.
    patience: float = PATIENCE
    # A folder for the logs of a failed story.
    logs: Path | None = None


@dataclass
class Outcome:
    """The result of a run."""

    steps: list[str] = field(default_factory=list)
    # The given steps that did not apply.
    skipped: list[str] = field(default_factory=list)
    commands: list[str] = field(default_factory=list)
    failure: Violation | None = None
    seconds: float = 0
    tally: Tally = field(default_factory=Tally)


def parse_steps(text: str) -> tuple[str, ...]:
    """Returns the steps of a stored story, without its comments."""
    lines = (line.partition("#")[0].strip() for line in text.splitlines())
    steps = tuple(line for line in lines if line)
    for line in steps:
        name, *choices = line.split()
        if name not in STEPS or not all("=" in choice for choice in choices):
            names = ", ".join(sorted(STEPS))
            raise ValueError(f"`{line}` is no step; write STEP CHOICE=VALUE.. with one of {names}")
    if not steps:
        raise ValueError("the story is empty; write one step per line")
    return steps


def play(plan: Plan) -> Outcome:
    """Plays a story in a process with namespaces of its own."""
    code = f"import sys; sys.path = {sys.path!r}; import play; play.serve()"
    command = [*UNSHARE, sys.executable, "-B", "-c", code]
    outcome: Outcome = pickle.loads(subprocess.check_output(command, input=pickle.dumps(plan)))
    return outcome


def shell_command(program: Path) -> list[str]:
    """Returns the command for a shell in an empty lab, which takes the lines of a story."""
    return [*UNSHARE, sys.executable, "-B", __file__, str(program)]


def serve() -> None:
    """Plays the plan on standard input, and writes its outcome to standard output."""
    plan: Plan = pickle.load(sys.stdin.buffer)
    # The first process of a namespace ignores each signal that it does not handle.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    start = time.monotonic()
    story = Story(Lab(plan.program), Random(plan.seed), plan.patience)
    outcome = Outcome(commands=story.lab.transcript.lines, tally=story.tally)
    try:
        _tell(story, plan, outcome)
    except ViolationError as error:
        outcome.failure = error.violation
    except Exception:
        # An answer of another form, or a mistake of this test. Both need the steps.
        outcome.failure = Violation(Rule.WORKS, traceback.format_exc(-3))
    if outcome.failure and plan.logs:
        plan.logs.mkdir(parents=True, exist_ok=True)
        for name in story.world.companies:
            shutil.copy(FOLDER / name / "logs/site.err", plan.logs / f"{plan.name} {name}.log")
        (plan.logs / f"{plan.name}.story").write_text("\n".join([*outcome.steps, ""]))
        for file in FOLDER.glob("*.phone"):
            shutil.copy(file, plan.logs / f"{plan.name} {file.name}")
    outcome.seconds = time.monotonic() - start
    pickle.dump(outcome, sys.stdout.buffer)


def _tell(story: Story, plan: Plan, outcome: Outcome) -> None:
    try:
        steps_companies.found(story)
        _review(story)
        if plan.steps is None:
            _draw(story, plan, outcome.steps)
        for line in plan.steps or ():
            if not _take(story, line, outcome.steps):
                outcome.skipped.append(line)
        _conclude(story)
    except StepError as error:
        story.report(Violation(Rule.WORKS, str(error)))


def _draw(story: Story, plan: Plan, taken: list[str]) -> None:
    """A story has only some themes, so that their steps meet more often."""
    random = story.random
    themes = sorted({step.theme for step in STEPS.values()} - {"always"})
    chosen = ["always", *random.sample(themes, random.randint(3, 5))]
    names = sorted(name for name, step in STEPS.items() if step.theme in chosen)
    for _ in range(random.choice(INVITATIONS)):
        _take(story, "invite", taken)
    for _ in range(random.choice(NOMINATIONS)):
        _take(story, "add_validator", taken)
    while len(taken) < LENGTH and time.time() < plan.deadline:
        # Steps that always apply must not crowd out those that need earlier ones.
        counts = Counter(line.split()[0] for line in taken)
        [name] = random.choices(names, [STEPS[it].weight / (2 + counts[it]) for it in names])
        _take(story, name, taken)
    _repeat_and_end(story, taken)


def _repeat_and_end(story: Story, taken: list[str]) -> None:
    """Repeats each request that is safe to repeat, and ends each login, after all else."""
    for invoice in list(story.world.invoices):
        _take(story, f"pay_again site={invoice.payer} id={invoice.name} by={invoice.payer}", taken)
    for company in story.world.running():
        _take(story, f"replay_top_ups site={company.name}", taken)
        for stream in company.folder.streams():
            _take(story, f"send_again site={company.name} stream={stream}", taken)
        for login in company.laptops + company.staff:
            _take(story, f"end_login site={company.name} name={login}", taken)


def _take(story: Story, line: str, taken: list[str]) -> bool:
    """Takes a step, and draws its open choices. Returns whether the whole line has applied."""
    name, *words = line.split()
    story.given = dict(word.split("=", 1) for word in words)
    story.choices = {}
    applies = True
    try:
        STEPS[name].act(story)
        _review(story)
    except NotApplicableError:
        applies = False
    finally:
        if applies:
            taken.append(" ".join([name, *map("=".join, story.choices.items())]))
    return applies and story.given.keys() <= story.choices.keys()


def _review(story: Story) -> None:
    """Runs the cheap checks, as after each step."""
    world = story.world
    settle(story)
    if world.open_payments:
        steps_money.repeat_open_payments(story)
        settle(story)
    world.adopt_top_ups()
    check_members(story)
    check_departed(story)
    for company in world.running():
        if story.choices.get("site", company.name) != company.name:
            continue
        check_lists(story, company)
        check_receivers(story, company)
        check_journal(story, company)
        check_credits(story, company)
        check_descriptions(story, company)
        if company in world.live():
            check_balances(story, company)
        if not company.is_on_island:
            check_credentials(story, company)
    world.spread_ledger()


def _conclude(story: Story) -> None:
    """Ends all outages, and then checks everything."""
    world = story.world
    story.choices = {}
    steps_outages.heal(story)
    _review(story)
    _unite(story)
    for company in world.live():
        prove(story, company)
    if any(company.folder.sales for company in world.live()):
        story.lab.idle(LISTING_S)
    for company in world.live():
        check_offers(story, company)
        check_incidents(story, company)
        for stream in company.folder.streams():
            steps_reading.read_everywhere(story, company, stream)
        for credential in list(company.credentials.values()):
            if credential.kind == Kind.LOGIN_CODE:
                steps_access.redeem(story, company, credential)
        check_doctor(story, company)
    _call_routes(story)
    _review(story)


def _unite(story: Story) -> None:
    """Ends each block, and brings each witness back."""
    world = story.world
    while True:
        admitted = world.admitted()
        blocks = [(it, member) for it in world.live() for member in it.folder.blocked & admitted]
        if blocks:
            steps_companies.unblock_member(story, *min(blocks, key=lambda block: block[1]))
        elif world.witnesses():
            steps_outages.rejoin_site(story, world.witnesses()[0])
        else:
            return
        _review(story)


def _call_routes(story: Story) -> None:
    """Lets one principal of each role try all routes."""
    roles = set()
    for company in story.world.live():
        for stream in steps_reading.short_streams(company)[:1]:
            for principal in principals(story, company):
                if principal.role not in roles:
                    roles.add(principal.role)
                    check_routes(story, company, principal, stream)


if __name__ == "__main__":
    Lab(Path(sys.argv[1]))
    os.execvp("bash", ["bash", "-c", 'set -a; . "$0"; set +a; bash --norc; exit', str(FUNCTIONS)])
