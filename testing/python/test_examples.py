"""Types and lengths of the examples in the guide. `testing/guides` runs the examples."""

from __future__ import annotations

import re
import subprocess
import sys
import unittest
from pathlib import Path

from network import ROOT

PAGES = ("docs/guide/libraries.md", "testing/guides/cases/library-purchases.md")


class ExamplesTest(unittest.TestCase):
    """Checks against the installed package."""

    def test_examples(self) -> None:
        """Each example has at most 15 lines, and passes `mypy --strict`."""
        page = "".join((ROOT / name).read_text(encoding="utf-8") for name in PAGES)
        examples = dict(re.findall(r"file (\S+) -->\n```python\n(.*?)```", page, re.DOTALL))
        self.assertEqual(len(examples), page.count("```python"))
        for name, source in examples.items():
            self.assertLessEqual(len(source.splitlines()), 15, name)
            Path(name).write_text(source, encoding="utf-8")
        subprocess.run([sys.executable, "-m", "mypy", "--strict", *examples], check=True)
