"""Builds the manual as a book with search, in target/book/html."""

from __future__ import annotations

import argparse
import shutil
import subprocess
import sys
from pathlib import Path

from chapters import CONTENTS, Book

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
FOLDER = ROOT / "target" / "book"


def main() -> int:
    """Returns 1 if the book lacks a page, or if mdBook warns."""
    argparse.ArgumentParser(prog="python3 xtask/book", description=__doc__).parse_args()
    book = Book(ROOT)
    if omitted := book.omitted():
        print(f"the book lacks {', '.join(omitted)}; link each page in {CONTENTS}")
        return 1
    if not shutil.which("mdbook"):
        print("cannot find mdbook; install it, or run `cargo xtask docs`")
        return 1
    url = subprocess.check_output(["sh", ROOT / "deploy/origin.sh", "url"], text=True).strip()
    shutil.rmtree(FOLDER, ignore_errors=True)
    book.write(FOLDER / "src", url)
    shutil.copy(HERE / "book.toml", FOLDER)
    built = subprocess.run(["mdbook", "build", FOLDER], stderr=subprocess.PIPE, text=True)
    print(built.stderr, end="")
    # mdBook only warns of text such as <NAME>, which a browser would hide as a tag.
    return 1 if built.returncode or "WARN" in built.stderr else 0


if __name__ == "__main__":
    sys.exit(main())
