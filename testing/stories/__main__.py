"""Runs random stories of several sites against a model of their promises; see README.md."""

from __future__ import annotations

import argparse
import itertools
import secrets
import shlex
import subprocess
import sys
import textwrap
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from play import Outcome, Plan, parse_steps, play, shell_command
from shrink import shrink

HERE = Path(__file__).parent
# Stories with different themes, and without a long import. Choose again when the steps change.
FIXED_SEEDS = (15, 19, 24)
# A site takes at most that many faults, so that a failure can be shortened.
FAULTS_PER_SITE = 50
# The link must outlast each wrong clock, and the report needs the proof of each reading.
BEFORE_FAULTS = ("equip", "link until=30d")
AFTER_FAULTS = ("report stream=probe/steady/mqtt hours=1 length=0",)


def parse_arguments() -> argparse.Namespace:
    """Reads the command line."""
    parser = argparse.ArgumentParser("run.sh", description=__doc__)
    parser.add_argument("program", type=Path, help="the program `weft`, dynamically linked")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--seed", type=int, nargs="+", help="play these seeds")
    mode.add_argument("--minutes", type=float, help="play new seeds for that long")
    mode.add_argument("--faults", type=int, metavar="N", help="play N faults of lone sites")
    mode.add_argument("--replay", type=Path, metavar="FILE", help="play the steps in a file")
    mode.add_argument("--shell", action="store_true", help="open a shell for a printed story")
    parser.add_argument("--jobs", type=int, default=4, help="stories at a time; default 4")
    parser.add_argument(
        "--shrink", type=float, default=10, metavar="MINUTES", help="time to shorten a failure"
    )
    parser.add_argument("--logs", type=Path, metavar="FOLDER", help="keep the logs of failures")
    arguments = parser.parse_args()
    if not arguments.program.is_file():
        parser.error(f"{arguments.program} is no file; build it with `cargo build --package weft`")
    numbers = (arguments.jobs, arguments.minutes, arguments.faults)
    if any(number is not None and number <= 0 for number in numbers):
        parser.error("--jobs, --minutes and --faults need a number above 0")
    try:
        arguments.steps = arguments.replay and parse_steps(arguments.replay.read_text("utf-8-sig"))
    except (OSError, ValueError) as error:
        parser.error(f"cannot replay {arguments.replay}: {error}")
    return arguments


def with_seed(base: Plan, seed: int) -> Plan:
    """Returns the plan of a random story."""
    return replace(base, name=f"seed {seed}", seed=seed)


def fixed_plans(base: Plan) -> list[Plan]:
    """Returns the fixed seeds and the stored stories."""
    plans = [with_seed(base, seed) for seed in FIXED_SEEDS]
    for file in sorted(HERE.glob("stored/*.story")):
        plans.append(replace(base, name=file.stem, steps=parse_steps(file.read_text())))
    return plans


def fault_plans(base: Plan, count: int) -> list[Plan]:
    """Returns stories that have that many random faults in all."""
    plans = []
    for done in range(0, count, FAULTS_PER_SITE):
        faults = ["fault"] * min(FAULTS_PER_SITE, count - done)
        seed = secrets.randbelow(10**9)
        steps = (*BEFORE_FAULTS, *faults, *AFTER_FAULTS)
        plans.append(replace(base, name=f"faults {seed}", seed=seed, steps=steps))
    return plans


def print_faults(outcomes: list[Outcome]) -> None:
    """Prints the figures of the faults after which all checks have passed."""
    tallies = [outcome.tally for outcome in outcomes]
    kinds = sum((tally.faults for tally in tallies), Counter[str]())
    delays = [delay for tally in tallies for delay in tally.thaws.values()]
    if not kinds:
        return
    counts = ", ".join(f"{count} {kind}" for kind, count in sorted(kinds.items()))
    readings = sum(tally.readings for tally in tallies)
    print(
        f"faults survived: {kinds.total()} ({counts}); acknowledged readings found: {readings}; "
        f"thaws reported: {len(delays)}, the slowest after {max(delays, default=0):.1f} s"
    )


def complaint(outcome: Outcome) -> str:
    """Returns the reason for which a story has not passed."""
    if outcome.failure:
        return f"{outcome.failure.rule.value}\n{textwrap.indent(outcome.failure.text, '    ')}"
    if outcome.skipped:
        return f"the step `{outcome.skipped[0]}` does not apply; check its choices and its place"
    return ""


def run(plan: Plan) -> tuple[Plan, Outcome]:
    """Plays a story, and prints its line."""
    outcome = play(plan)
    reason = complaint(outcome)
    result = f"FAILED: {reason}" if reason else "ok"
    figures = f"{len(outcome.steps):2} steps {outcome.seconds:4.0f} s"
    print(f"{plan.name:<24} {figures}  {result}\n", end="", flush=True)
    return plan, outcome


def search(base: Plan, minutes: float, jobs: int) -> list[tuple[Plan, Outcome]]:
    """Plays new seeds. At the end of the time, each running story goes to its last checks."""
    base = replace(base, deadline=time.time() + 60 * minutes)
    seeds = itertools.count(secrets.randbelow(10**9))
    results = []

    def work(_job: int) -> None:
        while time.time() < base.deadline:
            results.append(run(with_seed(base, next(seeds))))

    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(work, range(jobs)))
    return results


def print_failure(plan: Plan, outcome: Outcome) -> None:
    """Prints a failed story, for this program and for a person."""
    shell = shlex.join(["sh", str(HERE / "run.sh"), str(plan.program), "--shell"])
    print(f"\nThe steps of {plan.name}, for --replay:\n", *outcome.steps, sep="\n")
    print(f"\nThe same as commands, for `{shell}`:\n", *outcome.commands, sep="\n")
    print(textwrap.indent(f"broken: {complaint(outcome)}", "# "), end="\n\n")


def main() -> int:
    """Returns the exit code."""
    arguments = parse_arguments()
    base = Plan(
        program=arguments.program.resolve(),
        logs=arguments.logs and arguments.logs.resolve(),
    )
    if arguments.shell:
        return subprocess.call(shell_command(base.program))
    if arguments.minutes:
        results = search(base, arguments.minutes, arguments.jobs)
    elif arguments.replay:
        name = arguments.replay.stem
        results = [run(replace(base, name=name, steps=arguments.steps))]
    else:
        plans = [with_seed(base, seed) for seed in arguments.seed or ()]
        plans = plans or fault_plans(base, arguments.faults or 0) or fixed_plans(base)
        with ThreadPoolExecutor(arguments.jobs) as pool:
            results = list(pool.map(run, plans))

    broken = [(plan, outcome) for plan, outcome in results if outcome.failure]
    if broken:
        plan, outcome = min(broken, key=lambda result: len(result[1].steps))
        print(f"shortening {plan.name}, for up to {arguments.shrink:g} minutes", flush=True)
        print_failure(plan, shrink(plan, outcome, arguments.jobs, 60 * arguments.shrink))
    failed = sum(bool(complaint(outcome)) for _, outcome in results)
    steps = sum(len(outcome.steps) for _, outcome in results)
    minutes = sum(outcome.seconds for _, outcome in results) / 60
    print(f"steps: {steps}; minutes of all stories: {minutes:.0f}")
    print_faults([outcome for _, outcome in results])
    print(f"stories: {len(results) - failed} passed, {failed} failed")
    return 1 if failed else 0


sys.exit(main())
