"""Tests of the runner: each kind of wrong page fails at its line."""

import os
import socket
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import isolation
from page import PageError, first_missing, parse
from runner import run_page


def _block(commands: str, output: str = "", directive: str = "") -> str:
    above = f"<!-- test: {directive} -->\n" if directive else ""
    return f"{above}```sh\n{commands}\n```\n" + (f"```text\n{output}\n```\n" if output else "")


def _run(page: str, timeout_s: float = 60) -> None:
    run_page(parse(page), Path(__file__).parent, timeout_s=timeout_s)


class RunnerTest(unittest.TestCase):
    """Pages of plain shell commands."""

    def test_correct_page_passes(self) -> None:
        """Blocks share one shell, which inherits no settings."""
        page = (
            _block("A=1\ncat > f <<END\nb\nEND\n(exit 6)  # exit code 6")
            + _block('echo "$A$WEFT_NODE" \\\n  $(cat f) $(ls -A ~)', "1 b")
            + _block("it's", directive="file g")
            + _block("cat g\ntail -f /dev/null", "it's", "background")
            + _block("echo >> n\nwc -l < n", "3", "retry")
            + _block("ls testing/guides", "page.py", "repository")
            + _block("false", directive="skip needs root")
            + _block("cat f &\nwait $!", "b")
        )
        with mock.patch.dict(os.environ, WEFT_NODE="inherited"):
            _run(page)

    def test_partners_share_only_printed_text(self) -> None:
        """Each partner has its own shell and folder, and pastes lines, ids and addresses."""
        weft = 'weft() { echo "ran $*"; }\n'
        _run(
            _block("A=1; touch f; echo weft1a; echo 'run `weft go 77`'; echo weft x -y", "", "at a")
            + _block(f"{weft}echo $A $(ls) weft1…\nweft x …", "weft1a\nran x -y", "at b")
            + _block("weft go 5be1…\nweft show 5be1…", "ran go 77\nran show 77", "at b")
        )

    def test_faults_name_their_line(self) -> None:
        """Wrong exit codes, output and markup."""
        for page, line, cause in [
            (_block("true\nfalse\ntrue"), 3, "exit code 1 instead of 0"),
            (_block("false | cat"), 2, "exit code 1"),
            (_block("false; true"), 2, "exit code 1"),
            (_block("false && true"), 2, "exit code 1"),
            (_block("true  # exit code 6"), 2, "exit code 0 instead of 6"),
            (_block("(exit 3) &", "ready"), 2, "exit code 3"),
            (_block("echo 1000", "100"), 1, "lacks this line: 100"),
            (_block("weft read …", directive="at a"), 3, "no partner has printed"),
            (_block("exit"), 2, "ended the shell"),
            (_block("echo 'open"), 2, "incomplete"),
            (_block("true", directive="skip"), 2, "needs an argument"),
            (_block("true", directive="skp root"), 2, "unknown directive"),
            (_block("true", directive="background"), 2, "needs stated output"),
            (_block("echo sudo true"), 1, "changes this machine"),
            ("```bash\nfalse\n```", 1, "name the language"),
            ("```sh\nfalse", 1, "no closing fence"),
        ]:
            with self.subTest(page):
                with self.assertRaisesRegex(PageError, cause) as raised:
                    _run(page)
                self.assertEqual(raised.exception.line, line)

    def test_endless_command_fails(self) -> None:
        """The time limit ends the page."""
        with self.assertRaisesRegex(PageError, "did not end"):
            _run(_block("tail -f /dev/null"), timeout_s=0.2)

    def test_processes_end_with_the_page(self) -> None:
        """A pipe ends when its last writer has ended."""
        with tempfile.TemporaryDirectory() as folder:
            os.mkfifo(pipe := Path(folder) / "pipe")
            with os.fdopen(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)) as reader:
                _run(_block(f"exec 5> {pipe}\necho open >&5\ntail -f /dev/null &"))
                os.set_blocking(reader.fileno(), True)
                self.assertEqual(reader.read(), "open\n")

    def test_output_matches_in_order(self) -> None:
        """An ellipsis stands for any text."""
        output = "id   77aa\nnote\nsent 5 (a.b)"
        self.assertIsNone(first_missing(["id 5be1…", "sent … (a.b)"], output))
        self.assertEqual(first_missing(["note", "id …"], output), "id …")
        self.assertEqual(first_missing(["n.te"], output), "n.te")

    def test_taken_port_is_found(self) -> None:
        """A server at a port that a page names."""
        with socket.create_server(("127.0.0.1", 0)) as server:
            port = server.getsockname()[1]
            named = isolation.named_ports(f"weft status --node http://127.0.0.1:{port}")
            self.assertEqual(isolation.taken(named), [port])
