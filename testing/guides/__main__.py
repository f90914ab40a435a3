"""Runs the commands of the manual, and checks exit codes and stated output. See README.md."""

from __future__ import annotations

import argparse
import os
import signal
import sys
import tempfile
import time
from pathlib import Path

import isolation
from page import DIRECTIVE, PageError, parse, shares_network
from runner import POLL_S, REPOSITORY, run_page

GUIDES = REPOSITORY / "docs" / "guide"
REFERENCE = REPOSITORY / "docs" / "reference"
CASES = REPOSITORY / "testing" / "guides" / "cases"
# This page runs first, because it checks the balances of a new network.
FIRST_PAGE = "cases/demo"
# Time for the killed processes of the previous page to release their ports.
RELEASE_S = 3


def main() -> int:
    """Returns 0 if all pages pass, 1 if a page fails, and 2 if the pages cannot run."""
    args = _arguments()
    if args.isolated or args.namespaces:
        isolation.start_loopback()
    elif isolation.has_namespaces():
        os.execvp("unshare", [*isolation.UNSHARE, sys.executable, "-u", *sys.argv, "--isolated"])
    # An exception ends the processes of the current page.
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    with tempfile.TemporaryDirectory(prefix="weft-guides-") as folder:
        return _check_all(args, Path(folder) if args.one_network else None)


def _check_all(args: argparse.Namespace, shared: Path | None) -> int:
    pages = _find_pages()
    failed = 0
    for name in args.pages:
        text = pages[name].read_text(encoding="utf-8")
        if ports := _taken_ports(text):
            print(f"cannot run {name}: ports {ports} are in use; stop the programs that use them")
            return 2
        failed += not _check(name, pages[name], text, args, shared)
    print(f"{len(args.pages) - failed} of {len(args.pages)} pages passed")
    return 1 if failed else 0


def _find_pages() -> dict[str, Path]:
    """The guides, the cases, and each page of the reference that has a directive."""
    pages = {path.stem: path for path in GUIDES.glob("*.md")}
    pages |= {f"cases/{path.stem}": path for path in CASES.glob("*.md")}
    for path in REFERENCE.glob("*.md"):
        if DIRECTIVE.search(path.read_text(encoding="utf-8")):
            pages[f"reference/{path.stem}"] = path
    return pages


def _arguments() -> argparse.Namespace:
    names = sorted(_find_pages(), key=lambda name: (name != FIRST_PAGE, name))
    parser = argparse.ArgumentParser(prog="cargo xtask guides", description=__doc__)
    parser.add_argument("program", type=Path, help="the program weft; its folder is put in PATH")
    parser.add_argument("pages", nargs="*", default=names, help="names of pages (default: all)")
    parser.add_argument("--verbose", action="store_true", help="print the output of each block")
    parser.add_argument("--one-network", action="store_true", help="keep the folder of `weft dev`")
    parser.add_argument(
        "--namespaces", action="store_true", help="run each partner in the namespace of its name"
    )
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.program.name != "weft" or not args.program.is_file():
        parser.error(f"{args.program} is not the program weft; run `cargo build --release` first")
    args.pages = [page if page in names else Path(page).stem for page in args.pages]
    for page in args.pages:
        if page not in names:
            parser.error(f"no page is called {page}; pages are {', '.join(names)}")
    return args


def _taken_ports(text: str) -> list[int]:
    ports = isolation.DEFAULT_PORTS | isolation.named_ports(text)
    deadline = time.monotonic() + RELEASE_S
    while (taken := isolation.taken(ports)) and time.monotonic() < deadline:
        time.sleep(POLL_S)
    return taken


def _check(name: str, path: Path, text: str, args: argparse.Namespace, shared: Path | None) -> bool:
    shown = path.relative_to(REPOSITORY)
    start = time.monotonic()
    try:
        blocks = parse(text)
        programs = args.program.absolute().parent
        shared = shared if shares_network(blocks) else None
        run_page(blocks, programs, args.verbose, shared=shared, namespaces=args.namespaces)
    except PageError as error:
        print(f"{name:<28} FAILED\n{shown}:{error.line}: {error}")
        return False
    ran = [block for block in blocks if block.language == "sh" and "skip" not in block.directives]
    lines, seconds = sum(len(block.stated) for block in ran), time.monotonic() - start
    print(f"{name:<28} ok {seconds:6.1f} s  {len(ran)} blocks, {lines} lines of output")
    for block in blocks:
        if reason := block.directives.get("skip"):
            print(f"  not run: {shown}:{block.line}: {reason}")
    return True


if __name__ == "__main__":
    sys.exit(main())
