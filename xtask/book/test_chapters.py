"""Tests of the chapters of the book."""

from __future__ import annotations

import tempfile
import unittest
from pathlib import Path

from chapters import Book

KEPT = "# Start\n[a](cli.md#x) [b](https://example.org) `[c](d)` ![e](e.png)\n```\n[f](g)\n```\n"
# Below the folder of the docs.
FILES = {
    "../README.md": "# Weft\n",
    "README.md": "# All\n## Guides\n[a](start.md)\n## More\n[b](cli.md) [a](start.md#x)\n",
    "start.md": KEPT + "[`the`\ncode](../a.rs#L2)",
    "cli.md": "# Commands\n[a](cli/up.md) [b](stray.md)\n",
    "cli/up.md": "# Up\n",
    "stray.md": "# Stray\n",
    "e.png": "picture",
}


class Chapters(unittest.TestCase):
    """A small repository becomes a book."""

    def setUp(self) -> None:
        """Writes the repository."""
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)
        (self.root / "docs" / "cli").mkdir(parents=True)
        for name, text in FILES.items():
            (self.root / "docs" / name).write_text(text)
        self.book = Book(self.root)

    def test_contents(self) -> None:
        """Each listed page appears once, and an unlisted one is reported."""
        titles = [line.partition("(")[0] for line in self.book.summary if line]
        parts = ["# Guides", "- [Start]", "# More", "- [Commands]", "  - [Up]"]
        self.assertEqual(titles, ["[Weft]", "[All]", *parts])
        self.assertEqual([Path(page).name for page in self.book.omitted()], ["stray.md"])

    def test_links(self) -> None:
        """Only links that leave the book change, and pictures are copied."""
        url = "https://example.org/weft"
        written = self.root / "out" / "docs"
        for base, link in ((url, f"[`the`\ncode]({url}/blob/HEAD/a.rs#L2)"), ("", "`the`\ncode")):
            self.book.write(written.parent, base)
            self.assertEqual((written / "start.md").read_text(), KEPT + link)
        self.assertEqual((written / "e.png").read_text(), "picture")
