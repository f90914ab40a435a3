"""Rules of packages that need no build: their URL, their maintainer and their compiler."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
URL = "https://example.org/ann/weft"
REMOTES = {
    "https://example.org/ann/weft.git/": URL,
    "https://ann:secret@example.org/ann/weft.git": URL,
    "https://ann:se@cret@example.org/ann/weft": URL,
    "https://example.org/ann/weft.git?token=secret": URL,
    "git@example.org:ann/weft.git": URL,
    "ssh://git@example.org:2222/ann/weft.git": URL,
    "https://ann.lee:12/secret@example.org/weft": "",
    "ssh://ann@example.org/home/ann/weft": "",
    "git@example.org:/srv/weft.git": "",
    "git@alias:ann/weft.git": "",
    "http://127.0.0.1:3000/ann/weft": "",
    "file:///home/ann/weft": "",
    "/home/ann/weft": "",
    "../weft": "",
}


class OriginTest(unittest.TestCase):
    """deploy/origin.sh, in a repository of its own."""

    def setUp(self) -> None:
        """Makes a repository with one commit and a remote."""
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        shutil.copytree(ROOT / "deploy", self.folder / "deploy")
        self.environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        self._run("git init")
        self._run("git -c user.name=Ann -c user.email=ann@example.org commit --allow-empty -m a")
        self._run(f"git remote add origin {URL}")

    def test_remote(self) -> None:
        """The URL has no login and no local path."""
        for remote, expected in REMOTES.items():
            self._run(f"git config remote.origin.url {remote}")
            self.assertEqual(self._run("sh deploy/origin.sh url"), expected, remote)

    def test_precedence(self) -> None:
        """The environment overrides git's user, who overrides the last author."""
        command = "sh deploy/origin.sh maintainer"
        self.assertEqual(self._run(command), "Ann <ann@example.org>")
        self._run("git config user.name Ben")
        self._run("git config user.email ben@example.org")
        self.assertEqual(self._run(command), "Ben <ben@example.org>")
        self.environment["PACKAGE_MAINTAINER"] = "Éva <eva@example.org>"
        self.assertEqual(self._run(command), "Éva <eva@example.org>")

    def test_reserved_domain(self) -> None:
        """An address that no mail reaches names no maintainer."""
        self._run("git config user.name Ben")
        for domain in ("users.a.example", "pi.local", "localhost", "host.localdomain"):
            self._run(f"git config user.email ben@{domain}")
            self.assertEqual(self._run("sh deploy/origin.sh maintainer"), "", domain)

    def test_source_archive(self) -> None:
        """Sources without .git take nothing from a repository around them."""
        shutil.copytree(ROOT / "deploy", self.folder / "archive/deploy")
        self.assertEqual(self._run("sh archive/deploy/origin.sh url"), "")
        self.assertEqual(self._run("sh archive/deploy/origin.sh maintainer"), "")

    def test_invalid_variable(self) -> None:
        """The error names the variable, but not its value."""
        for value in ("https://ann:secret@example.org", f"{URL}\nsecret"):
            self.environment["PACKAGE_URL"] = value
            with self.assertRaises(subprocess.CalledProcessError) as failure:
                self._run("sh deploy/origin.sh url")
            self.assertIn(b"PACKAGE_URL", failure.exception.stderr)
            self.assertNotIn(b"secret", failure.exception.stderr)

    def _run(self, command: str) -> str:
        ended = subprocess.run(
            command.split(), cwd=self.folder, env=self.environment, capture_output=True, check=True
        )
        return ended.stdout.decode().strip()


class CompilerTest(unittest.TestCase):
    """The pinned compiler."""

    def test_version(self) -> None:
        """With another compiler, the check would not compare the committed WebAssembly."""
        [pinned] = re.findall(r"ARG RUST=(.*)", (ROOT / "deploy/Containerfile").read_text())
        [used] = re.findall(r'"rustc ([\d.]+) ', (ROOT / "xtask/src/wasm.rs").read_text())
        self.assertEqual(pinned, used)

    def test_workflows(self) -> None:
        """Each job that has the sources selects that compiler."""
        for workflow in (ROOT / ".github/workflows").iterdir():
            text = workflow.read_text()
            self.assertEqual(text.count("actions/checkout"), text.count("actions/rust"), workflow)


if __name__ == "__main__":
    unittest.main()
