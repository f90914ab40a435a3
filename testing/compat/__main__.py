"""Checks that what users have still works: `python3 testing/compat --help`."""

from __future__ import annotations

import argparse
import json
import os
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
import backups
import bundles
import commands
import fleet_gateway
import http_api
import later
import moved
import proof_files
import replay
import sample
import sessions
import site_check
import site_rules
import site_sample
import site_upgrade
import site_users
import traces
import upgrade
from expect import LOOSE, breaks, stable
from program import Server, StepError, Weft, poll

if TYPE_CHECKING:
    from collections.abc import Iterator

HERE = Path(__file__).resolve().parent
SAMPLES = HERE / "samples"
# The releases 0.1.0, 0.2.0, 0.3.0 and 0.4.0. The other samples lie between them.
RELEASES = ("ccb3971", "6d2d8ec4", "8ba6a9fd", "99e020eb")
FILES = "files.tar.gz"
ANSWERS = "answers.json"
SITE_ANSWERS = "site-answers.json"
# Differences that are no break: a wrong result was corrected. By place, with the reason.
CORRECTIONS = HERE / "corrections.json"


def observe_interface(weft: Weft, recorded: dict[str, Any]) -> dict[str, Any]:
    """Notes the flags and the settings, which depend on no stored data."""
    flags = {place: value for place, value in recorded.items() if place.startswith("flags of ")}
    return commands.flags(weft, flags) | commands.settings(weft)


def observe(
    weft: Weft, node: Server, facts: dict[str, str], recorded: dict[str, Any]
) -> dict[str, Any]:
    """Runs the program with the files of a sample and notes what a user sees.

    Reads come first: they show what the sample holds, before anything is added.
    """
    url = node.ready["api"]
    found = {"event of weft node": node.ready}
    await_recorded_commit(weft, facts, recorded)
    found |= http_api.answers(url, facts)
    found |= http_api.paths(url)
    found |= commands.transcript(weft, commands.READS, facts)
    found |= commands.each_kind(weft, facts)
    found |= sessions.gateway(weft, url, facts)
    found |= sessions.market(weft, facts)
    found |= later.answers(weft, url, facts)
    found |= bundles.answers(weft, facts)
    found |= traces.answers(weft, url, facts)
    found |= fleet_gateway.answers(weft, url, facts)
    found |= backups.answers(weft, facts)
    found |= commands.changes(weft, facts)
    found |= commands.texts(weft, facts)
    found |= http_api.metrics(url, "node")
    return found


def await_recorded_commit(weft: Weft, facts: dict[str, str], recorded: dict[str, Any]) -> None:
    """Waits for the idle commits that the node had made when the last read was recorded.

    An answer names the newest commit, which may be later than the recorded one, but not earlier.
    """
    reads = [recorded.get(f"weft {line}", {}) for line in commands.READS.strip().splitlines()]
    lines = [line for answer in reads for line in answer.get("output", [])]
    commits = [line.get("commit") for line in lines if isinstance(line, dict)]
    last = max((commit for commit in commits if isinstance(commit, int)), default=0)
    poll(f"commit {last}", lambda: weft.value("balance", facts["payee"])["commit"] >= last)


@contextmanager
def in_new_folder(program: Path) -> Iterator[Weft]:
    """Gives a program an empty folder."""
    with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
        yield Weft(program, Path(folder))


def open_files(weft: Weft, path: Path) -> dict[str, str]:
    """Unpacks the files of a sample, sets its clock, and returns its facts."""
    facts = sample.unpack(path / FILES, weft.folder)
    moved.start(weft, float(facts["stopped"]) + moved.PAUSE)
    return facts


def write_answers(path: Path, runs: list[dict[str, Any]], loose: set[str]) -> None:
    """Stores what the answers of two runs share."""
    shared = stable(runs[0], runs[1], loose)
    path.write_text(json.dumps(shared, indent=1, sort_keys=True, ensure_ascii=False) + "\n")
    print(f"recorded {len(runs[0])} answers in {path}")


def record(program: Path, name: str) -> None:
    """Makes a sample with this program, and notes what it answers over two runs."""
    target = SAMPLES / name
    target.mkdir(parents=True)
    with in_new_folder(program) as weft:
        sample.make(weft)
        sample.pack(weft.folder, target / FILES)
    runs = []
    for _ in range(2):
        with in_new_folder(program) as weft:
            facts = open_files(weft, target)
            interface = observe_interface(weft, {})
            with sample.node(weft) as node:
                runs.append(interface | observe(weft, node, facts, {}))
    write_answers(target / ANSWERS, runs, LOOSE)


def record_sites(program: Path, name: str) -> None:
    """Adds the folders of two sites to a sample, and notes what they answer over two runs."""
    archive = SAMPLES / name / site_sample.ARCHIVE
    if archive.exists() or not archive.parent.exists():
        raise StepError(f"{name} is no sample without sites; run `record` for a new commit first")
    runs = []
    with site_users.reserve_ports():
        with in_new_folder(program) as weft:
            site_sample.record(weft, archive)
        # Different pauses show which values follow the clock.
        for pause in (moved.PAUSE, 10 * moved.PAUSE):
            with in_new_folder(program) as weft:
                runs.append(site_check.check(weft, archive, pause))
    write_answers(archive.with_name(SITE_ANSWERS), runs, set())


def record_rules(program: Path, name: str) -> None:
    """Adds the site with 100 rules to a sample."""
    archive = SAMPLES / name / site_rules.ARCHIVE
    if archive.exists():
        raise StepError(f"{archive} exists, and a sample never changes")
    with site_users.reserve_ports(), in_new_folder(program) as weft:
        site_rules.record(weft, archive)


def differences(recorded: dict[str, Any], found: dict[str, Any]) -> list[str]:
    """Names each difference from the recorded answers that was not made on purpose."""
    corrections: dict[str, str] = json.loads(CORRECTIONS.read_text())
    lines = []
    for place, answer in recorded.items():
        ends = breaks(answer, found[place]) if place in found else [" is missing"]
        lines += [place + end for end in ends]
    return [line for line in lines if not line.startswith(tuple(corrections))]


@dataclass
class Result:
    """The outcome of one part of a sample."""

    path: Path
    answers: int
    broken: list[str]
    commits: int = 0


def check_files(program: Path, path: Path) -> Result:
    """Runs the node and the gateways of a sample, and then replays its history."""
    recorded = json.loads((path / ANSWERS).read_text())
    result = Result(path, len(recorded), [])
    try:
        with in_new_folder(program) as weft:
            facts = open_files(weft, path)
            found = observe_interface(weft, recorded) if "flags of weft" in recorded else {}
            with sample.node(weft) as node:
                found |= observe(weft, node, facts, recorded)
            result.broken += differences(recorded, found)
            result.commits = replay.check(weft)
    except StepError as error:
        result.broken.append(str(error))
    return result


def check_sites(program: Path, path: Path) -> Result:
    """Runs the sites of a sample."""
    answers = path / SITE_ANSWERS
    recorded = json.loads(answers.read_text()) if answers.exists() else {}
    broken = []
    try:
        with site_users.reserve_ports():
            with in_new_folder(program) as weft:
                broken += differences(recorded, site_check.check(weft, path / site_sample.ARCHIVE))
            if (path / site_rules.ARCHIVE).exists():
                with in_new_folder(program) as weft:
                    site_rules.check(weft, path / site_rules.ARCHIVE)
    except StepError as error:
        broken.append(f"sites: {error}")
    return Result(path, len(recorded), broken)


def check(program: Path, paths: list[Path]) -> int:
    """Checks samples; returns how much is broken."""
    with_sites = [path for path in paths if (path / site_sample.ARCHIVE).exists()]
    # The sites mostly wait, so they run beside the other samples.
    with ThreadPoolExecutor(max_workers=1) as pool:
        of_sites = pool.map(partial(check_sites, program), with_sites)
        results = [*(check_files(program, path) for path in paths), *of_sites]
    broken = [f"{line}\n    in the sample {it.path.name}" for it in results for line in it.broken]
    with in_new_folder(program) as weft:
        broken += proof_files.broken(program, weft.folder)
    for line in broken:
        print(f"BROKEN  {line}")
    if broken:
        print(NEXT_STEP)
    else:
        count = sum(it.answers for it in results)
        commits = sum(it.commits for it in results)
        sites = 2 * len(with_sites)
        print(f"{count} answers, {commits} replayed commits and {sites} sites as promised")
    return len(broken)


NEXT_STEP = """
Stored data or a documented answer has changed. If users gain from the new answer, add its place to
testing/compat/corrections.json with the reason, and the upgrade step to CHANGELOG.md. See
testing/compat/README.md."""


def enter_namespace() -> None:
    """Starts this command again with only loopback, as the sites of a sample were recorded.

    A site announces the addresses of its machine, so others would change its offers.
    """
    if "WEFT_COMPAT_ISOLATED" not in os.environ:
        os.environ["WEFT_COMPAT_ISOLATED"] = "1"
        script = 'PATH="$PATH:/usr/sbin" ip link set lo up && exec "$@"'
        unshare = ["unshare", "--map-root-user", "--net", "sh", "-c", script, "sh"]
        os.execvp(unshare[0], [*unshare, *sys.orig_argv])


def main() -> int:
    """Reads the command line."""
    parser = argparse.ArgumentParser(prog="python3 testing/compat", description=__doc__)
    verbs = parser.add_subparsers(dest="verb", required=True)
    one = verbs.add_parser("check", help="check a program against the samples of releases")
    one.add_argument("--program", type=Path, required=True, help="the program `weft`")
    one.add_argument("--all", action="store_true", help="also the samples between releases")
    single = verbs.add_parser("sample", help="check a program against one sample")
    single.add_argument("--program", type=Path, required=True, help="the program `weft`")
    single.add_argument("commit", help="the name of the sample")
    other = verbs.add_parser("record", help="make a sample of a released version")
    other.add_argument("--program", type=Path, required=True, help="the program `weft` of it")
    other.add_argument("commit", help="the commit, for the name of the sample")
    for flag, recorder, content in (
        ("--sites", record_sites, "two sites"),
        ("--rules", record_rules, "a site with 100 rules"),
    ):
        text = f"add {content} to that sample"
        other.add_argument(flag, dest="recorder", action="store_const", const=recorder, help=text)
    other.set_defaults(recorder=record)
    rolling = verbs.add_parser("upgrade", help="upgrade a running network of a released version")
    rolling.add_argument("--released", type=Path, required=True, help="the released `weft`")
    rolling.add_argument("--program", type=Path, required=True, help="the program `weft`")
    rolling.add_argument("--sites", action="store_true", help="upgrade only a network of sites")
    args = parser.parse_args()
    if args.verb in {"check", "sample"}:
        enter_namespace()
    start = time.monotonic()
    try:
        if args.verb == "record":
            args.recorder(args.program, args.commit)
            return 0
        if args.verb == "upgrade":
            for part in [site_upgrade] if args.sites else [upgrade, site_upgrade]:
                with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
                    part.check(Weft(args.released, Path(folder)), Weft(args.program, Path(folder)))
            return 0
        if args.verb == "sample":
            return min(check(args.program, [SAMPLES / args.commit]), 1)
        paths = sorted(SAMPLES.iterdir()) if args.all else [SAMPLES / name for name in RELEASES]
        return min(check(args.program, paths), 1)
    except StepError as error:
        print(f"BROKEN  {error}\n{NEXT_STEP}")
        return 1
    finally:
        print(f"{time.monotonic() - start:.1f} s", file=sys.stderr)


if __name__ == "__main__":
    sys.exit(main())
