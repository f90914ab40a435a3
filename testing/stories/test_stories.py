"""The stories notice a program that lies, and print a short failure that a shell can repeat."""

from __future__ import annotations

import os
import shlex
import subprocess
import tempfile
import unittest
from pathlib import Path

from play import Plan, parse_steps, play, shell_command
from rules import Rule
from shrink import shrink

STORY = """
    add_device site=acme device=truck kind=private
    pay site=acme id=invoice-1 to=visitor by=acme
    send_late site=acme device=truck stream=air degrees=-4 hours=5 form=influx
    erase site=acme stream=truck/air hours=6 by=acme
    restart site=acme signal=TERM
"""


class LyingProgram(unittest.TestCase):
    """The program of the variable `WEFT`, except that an erasure does nothing."""

    def test_the_failure_is_short_and_its_commands_show_it(self) -> None:
        """The last command prints the erased value."""
        real = shlex.quote(str(Path(os.environ["WEFT"]).resolve()))
        with tempfile.TemporaryDirectory() as folder:
            program = Path(folder, "weft")
            program.write_text(f'#!/bin/sh\n[ "$2" = erase ] || exec {real} "$@"\n')
            program.chmod(0o755)
            plan = Plan(program, steps=parse_steps(STORY))
            short = shrink(plan, play(plan), jobs=2, seconds=600)
            script = "\n".join(["set -e", *short.commands])
            shown = subprocess.check_output(shell_command(program), input=script, text=True)
        assert short.failure
        self.assertEqual(short.failure.rule, Rule.SECRECY)
        kinds = [step.split()[0] for step in short.steps]
        self.assertEqual(kinds, ["add_device", "send_late", "erase"])
        self.assertIn(short.failure.text.split()[-1], shown.splitlines()[-1])


if __name__ == "__main__":
    unittest.main()
