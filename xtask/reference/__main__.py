"""Writes the generated pages of docs/reference: `python3 xtask/reference --help`.

The contents come from the program `weft`, from a running node, and from the doc comments of
settings and metrics.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

import cli
import metrics
import openapi
import settings
from program import StepError, Weft, ask

ROOT = Path(__file__).resolve().parents[2]
PAGES = ROOT / "docs" / "reference"
# Free ports, so that several runs can share a machine.
NODE = ("--api", "127.0.0.1:0", "--listen", "127.0.0.1:0")
NEXT_STEP = "run `cargo xtask reference` and commit the result"


def pages(program: Path) -> dict[str, str]:
    """Returns the text of each generated page by its file name."""
    with tempfile.TemporaryDirectory(prefix="weft-reference-") as folder:
        weft = Weft(program, Path(folder))
        weft.run("init", "--nodes", "1", "--out", "net").ok()
        with weft.serve("ready", "node", "--config", "net/node0.toml", *NODE) as node:
            url = node.ready["api"]
            document = ask(url, "GET", "/openapi.json").body
            levels = ask(url, "GET", "/metrics").body.decode()
        return {
            **openapi.pages(document),
            **cli.pages(weft),
            "config.md": settings.page(ROOT),
            "metrics.md": metrics.page(ROOT, levels),
        }


def main() -> int:
    """Reads the command line."""
    parser = argparse.ArgumentParser(prog="python3 xtask/reference", description=__doc__)
    parser.add_argument("--program", type=Path, required=True, help="the program `weft`")
    parser.add_argument("--check", action="store_true", help="only report outdated pages")
    args = parser.parse_args()
    try:
        made = pages(args.program)
    except StepError as error:
        print(error, file=sys.stderr)
        return 1
    old = [name for name, text in made.items() if not is_current(PAGES / name, text)]
    old += sorted(subject_pages() - set(made))
    for name in old:
        if not args.check:
            update(PAGES / name, made.get(name))
        print(f"docs/reference/{name}: {'outdated' if args.check else 'updated'}")
    if args.check and old:
        print(NEXT_STEP)
        return 1
    print(f"{len(made)} pages of docs/reference are up to date")
    return 0


def subject_pages() -> set[str]:
    """Lists the present pages in the folders that have only generated ones."""
    return {f"{name}/{path.name}" for name in ("api", "cli") for path in PAGES.glob(f"{name}/*.md")}


def update(path: Path, text: str | None) -> None:
    """Writes a page, or removes that of a subject that no longer exists."""
    if text is None:
        path.unlink()
    else:
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)


def is_current(path: Path, text: str) -> bool:
    """Tells whether the file has this text."""
    return path.is_file() and path.read_text() == text


if __name__ == "__main__":
    sys.exit(main())
