"""Runs a network, a gateway and a purchase for 400 days of a moved clock. See README.md."""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
import time
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING

import changes
import first_day
import forgery
import sites
import stages
import wrong_clocks
from checks import check_all, require_bundle
from plant import Plant, Record
from ports import reserve_ports
from program import StepError
from stopped_report import require_expired_selector

if TYPE_CHECKING:
    from collections.abc import Callable

    Stage = Callable[[Plant, Random], None]

DAYS = 400
# The stages in random order end before the first agreement does.
STAGE_DAYS_MAX = 20
# Quiet accounts: one for each check of the year, two for a sale, and some for later tests.
SLEEPERS = 24


def plan(random: Random) -> list[Stage]:
    """Returns the stages of the year. A store is replaced only after a snapshot exists."""
    shuffled: list[Stage] = [
        stages.replace_stores,
        stages.restore_validator,
        stages.restore_gateway,
        stages.restore_seller,
        stages.halt,
        stages.correct_clock,
        stages.wrong_clock,
        stages.accept_clock,
        changes.rotate_keys,
        changes.recover_committee,
    ]
    random.shuffle(shuffled)
    shuffled.insert(random.randint(0, min(shuffled.index(stages.replace_stores), 2)), stages.prune)
    return [*shuffled, stages.outlive_terms]


def run(program: Path, folder: Path, validators: int, seed: int) -> None:
    """Leaves the aged network in `folder`."""
    random = Random(seed)
    start = time.monotonic()

    def check(plant: Plant, name: str, days: float) -> None:
        stages.pass_days(plant, random, days)
        check_all(plant, random)
        print(
            f"day {plant.day():3.0f}  {name:<18} ok  {time.monotonic() - start:4.0f} s", flush=True
        )

    with Plant(program, Record(validators, reserve_ports(), str(folder))) as plant:
        first_day.set_up(plant, SLEEPERS)
        plant.start_web_buyer()
        check(plant, "first_day", 1.5)
        for stage in plan(random):
            stage(plant, random)
            check(plant, stage.__name__, random.uniform(1, STAGE_DAYS_MAX))
        check(plant, "last_day", DAYS - plant.day())
        require_bundle(plant)
        require_expired_selector(plant)
        plant.close()
    copy = folder.with_name(f"{folder.name}-copy")
    with Plant.open(program, folder, copy) as plant:
        plant.resume()
        check(plant, "copy", 1)
    shutil.rmtree(copy)
    readings = sum(map(len, plant.record.sent.values()))
    print(f"the year passed with seed {seed}: {readings} readings, {validators} validators")


def run_changes(program: Path, folder: Path, seed: int) -> None:
    """Crosses each change with each service, on one validator and a follower."""
    random = Random(seed)
    start = time.monotonic()
    with Plant(program, Record(1, reserve_ports(), str(folder))) as plant:
        first_day.set_up(plant, len(changes.CHANGES) + 1)
        plant.start_subscriber()
        for change in (None, *changes.CHANGES):
            if change:
                change(plant, random)
            # The agreement bills by the day.
            stages.pass_days(plant, random, 1.1)
            check_all(plant, random)
            name = change.__name__ if change else "first_day"
            print(f"{name:<18} ok  {time.monotonic() - start:4.0f} s", flush=True)
        require_bundle(plant)
    print(f"each service continued after each of {len(changes.CHANGES)} changes")


def main() -> int:
    """Reads the command line."""
    parser = argparse.ArgumentParser(prog="sh testing/year/run.sh", description=__doc__)
    parser.add_argument("program", type=Path, help="the program `weft`, linked dynamically")
    parser.add_argument("--seed", type=int, default=1, help="selects order, days and nodes")
    parser.add_argument("--short", action="store_true", help="one validator in place of four")
    parser.add_argument("--changes", action="store_true", help="only the table of changes")
    parser.add_argument("--sites", action="store_true", help="only the year of two sites")
    parser.add_argument("--forgery", action="store_true", help="only the forged reports")
    parser.add_argument("--clocks", action="store_true", help="only the sites with wrong clocks")
    parser.add_argument("--keep", type=Path, help="new folder that keeps the aged network")
    args = parser.parse_args()
    if args.keep:
        args.keep.mkdir(parents=True)
    folder = (args.keep or Path(tempfile.mkdtemp(prefix="weft-year-"))).resolve()
    try:
        if args.changes:
            run_changes(args.program, folder, args.seed)
        elif args.forgery:
            forgery.run(args.program, folder)
        elif args.clocks:
            wrong_clocks.run(args.program, folder)
        elif args.sites:
            sites.run(args.program, folder)
        else:
            run(args.program, folder, 1 if args.short else 4, args.seed)
    except StepError as error:
        print(f"FAILED with seed {args.seed}: {error}\nThe files and logs are in {folder}.")
        return 1
    if not args.keep:
        shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
