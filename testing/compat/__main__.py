"""Checks that what users have still works: `python3 testing/compat --help`."""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import backups
import bundles
import clients
import commands
import http_api
import later
import proof_files
import sample
import sessions
import site_check
import site_sample
import site_upgrade
import traces
import upgrade
from expect import breaks, stable
from program import StepError, Weft, poll

HERE = Path(__file__).resolve().parent
SAMPLES = HERE / "samples"
# Differences that are no break: a wrong result was corrected. By place, with the reason.
CORRECTIONS = HERE / "corrections.json"


def observe(weft: Weft, facts: dict[str, str], recorded: dict[str, Any]) -> dict[str, Any]:
    """Runs the program with the files of a sample and notes what a user sees.

    Reads come first: they show what the sample holds, before anything is added.
    """
    flags = {place: value for place, value in recorded.items() if place.startswith("flags of ")}
    found = commands.flags(weft, flags) | commands.settings(weft)
    with sample.node(weft) as server:
        url = server.ready["api"]
        found["event of weft node"] = server.ready
        await_recorded_commit(weft, facts, recorded)
        found |= http_api.answers(url, facts)
        found |= http_api.paths(url)
        found |= commands.transcript(weft, commands.READS, facts)
        found |= commands.each_kind(weft, facts)
        found |= sessions.gateway(weft, url, facts)
        if not sample.is_expired(facts):
            found |= sessions.market(weft, facts)
        found |= later.answers(weft, url, facts)
        found |= bundles.answers(weft, facts)
        found |= traces.answers(weft, url, facts)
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


def run_clients(weft: Weft, built: clients.Built) -> list[str]:
    """Runs the client programs and returns what failed."""
    broken = []
    with sample.node(weft) as server:
        for language, program in clients.PROGRAMS.items():
            try:
                program(weft, server.ready["api"], built)
            except StepError as error:
                broken.append(f"client program in {language}: {error}")
    return broken


def record(program: Path, name: str) -> None:
    """Makes a sample with this program, and notes what it answers over two runs."""
    target = SAMPLES / name
    target.mkdir(parents=True)
    archive = target / "files.tar.gz"
    with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
        weft = Weft(program, Path(folder))
        sample.make(weft)
        sample.pack(weft.folder, archive)
    runs: list[dict[str, Any]] = []
    for _ in range(2):
        with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
            weft = Weft(program, Path(folder))
            runs.append(observe(weft, sample.unpack(archive, weft.folder), {}))
    shared = json.dumps(stable(runs[0], runs[1]), indent=1, sort_keys=True, ensure_ascii=False)
    (target / "answers.json").write_text(shared + "\n")
    print(f"recorded {len(runs[0])} answers in {target}")


def record_sites(program: Path, name: str) -> None:
    """Adds the folders of two sites to a sample."""
    archive = SAMPLES / name / site_sample.ARCHIVE
    if archive.exists() or not archive.parent.exists():
        raise StepError(f"{name} is no sample without sites; run `record` for a new commit first")
    with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
        site_sample.record(Weft(program, Path(folder)), archive)
    print(f"recorded two sites in {archive}")


def check_sites(program: Path, archive: Path) -> list[str]:
    """Runs the sites of a sample and returns what failed."""
    with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
        return site_check.broken(Weft(program, Path(folder)), archive)


def check(program: Path, built: clients.Built) -> int:
    """Checks all samples and all client programs; returns how much is broken."""
    corrections: dict[str, str] = json.loads(CORRECTIONS.read_text())
    broken: list[str] = []
    count = 0
    # The sites mostly wait, so they run beside the other samples.
    pool = ThreadPoolExecutor(max_workers=1)
    archives = sorted(SAMPLES.glob(f"*/{site_sample.ARCHIVE}"))
    site_results = [pool.submit(check_sites, program, archive) for archive in archives]
    for path in sorted(SAMPLES.iterdir()):
        recorded = json.loads((path / "answers.json").read_text())
        with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
            weft = Weft(program, Path(folder))
            facts = sample.unpack(path / "files.tar.gz", weft.folder)
            if sample.is_expired(facts):
                print(f"not checked: market and amounts of sample {path.name}: its offer expired")
                recorded = sample.without_market(recorded)
            found = observe(weft, facts, recorded)
            # A sample that names its protocol is of a network that began with it.
            if count == 0 or "protocol" in facts:
                broken += run_clients(weft, built)
        count += len(recorded)
        for place, answer in recorded.items():
            lines = breaks(answer, found[place]) if place in found else [" is missing"]
            new = [line for line in lines if not is_correction(place + line, corrections)]
            broken += [f"{place}{line}\n    promised since {path.name}" for line in new]
    with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
        broken += proof_files.broken(program, Path(folder))
    for result in site_results:
        broken += result.result()
    for line in broken:
        print(f"BROKEN  {line}")
    if broken:
        print(NEXT_STEP)
    else:
        programs = f"{len(clients.PROGRAMS)} client programs"
        print(f"{count} answers, {2 * len(archives)} sites and {programs} as promised")
    return len(broken)


NEXT_STEP = """
What users wrote against an earlier version breaks. Keep the old name, field or format beside the
new one. If the old answer was wrong, add its place to testing/compat/corrections.json with the
reason, and a line to CHANGELOG.md. See testing/compat/README.md."""


def is_correction(line: str, corrections: dict[str, str]) -> bool:
    """Tells whether a difference was made on purpose."""
    return any(line.startswith(place) for place in corrections)


def main() -> int:
    """Reads the command line."""
    parser = argparse.ArgumentParser(prog="python3 testing/compat", description=__doc__)
    verbs = parser.add_subparsers(dest="verb", required=True)
    one = verbs.add_parser("check", help="check a program against all samples")
    one.add_argument("--program", type=Path, required=True, help="`weft`, in its target folder")
    one.add_argument("--library", type=Path, required=True, help="libweft_client.a")
    one.add_argument("--rust", type=Path, required=True, help="the program weft-compat-client")
    one.add_argument("--root", type=Path, default=HERE.parent.parent, help="top folder to check")
    other = verbs.add_parser("record", help="make a sample of a released version")
    other.add_argument("--program", type=Path, required=True, help="the program `weft` of it")
    other.add_argument("commit", help="the commit, for the name of the sample")
    other.add_argument("--sites", action="store_true", help="add two sites to that sample")
    rolling = verbs.add_parser("upgrade", help="upgrade a running network of a released version")
    rolling.add_argument("--released", type=Path, required=True, help="the released `weft`")
    rolling.add_argument("--program", type=Path, required=True, help="the program `weft`")
    rolling.add_argument("--sites", action="store_true", help="upgrade only a network of sites")
    args = parser.parse_args()
    start = time.monotonic()
    try:
        if args.verb == "record":
            recorder = record_sites if args.sites else record
            recorder(args.program, args.commit)
            return 0
        if args.verb == "upgrade":
            for part in [site_upgrade] if args.sites else [upgrade, site_upgrade]:
                with tempfile.TemporaryDirectory(prefix="weft-compat-") as folder:
                    part.check(Weft(args.released, Path(folder)), Weft(args.program, Path(folder)))
            return 0
        built = clients.Built(args.library.resolve(), args.rust.resolve(), args.root.resolve())
        return min(check(args.program, built), 1)
    except StepError as error:
        print(f"BROKEN  {error}\n{NEXT_STEP}")
        return 1
    finally:
        print(f"{time.monotonic() - start:.1f} s", file=sys.stderr)


if __name__ == "__main__":
    sys.exit(main())
