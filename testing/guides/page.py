"""Parser of a guide page: code blocks with their directives and stated output."""

from __future__ import annotations

import re
import subprocess
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass, field

DIRECTIVE = re.compile(r"<!-- test: *(\S+) *(.*?) *-->")
DIRECTIVES = (
    "alone",
    "at",
    "background",
    "dev",
    "example",
    "file",
    "repository",
    "retry",
    "site",
    "skip",
)
PLAIN_DEV = re.compile(r"^weft dev( --quiet)? *(#|$)", re.MULTILINE)
EXIT_CODE = re.compile(r"\s#.*\bexit code (\d+)")
# These programs change the machine outside of the page's folder.
SYSTEM_PROGRAM = re.compile(r"\b(sudo|systemctl|apt-get|podman|docker) ")
# Commands in these blocks would escape the test.
OTHER_SHELLS = ("", "bash", "console", "shell", "zsh")


class PageError(Exception):
    """A fault at a line of a page."""

    def __init__(self, line: int, cause: str) -> None:
        super().__init__(cause)
        self.line = line


@dataclass(frozen=True)
class Command:
    """A complete shell command, and the exit code that the page states."""

    line: int
    text: str
    exit_code: int = 0


@dataclass
class Block:
    """A fenced block; `line` is the number of its opening fence."""

    line: int
    language: str
    text: str
    directives: dict[str, str]
    stated: list[str] = field(default_factory=list)

    def commands(self) -> Iterator[Command]:
        """Splits the block where bash would show its next prompt."""
        text, first = "", self.line
        for number, line in enumerate(self.text.splitlines(), self.line + 1):
            if not text:
                if line.strip()[:1] in ("", "#"):
                    continue
                first = number
            text += line + "\n"
            if not line.endswith("\\") and _is_complete(text):
                stated = EXIT_CODE.search(line)
                yield Command(first, text, int(stated[1]) if stated else 0)
                text = ""
        if text:
            raise PageError(first, "incomplete command or syntax error")


def parse(text: str) -> list[Block]:
    """Returns the blocks of a page. Stated output becomes a part of its `sh` block."""
    blocks: list[Block] = []
    directives: dict[str, str] = {}
    last_shell: Block | None = None
    lines = enumerate(text.splitlines(), 1)
    for number, line in lines:
        line = line.strip()
        if found := DIRECTIVE.fullmatch(line):
            directives[found[1]] = found[2]
        elif line.startswith("```"):
            block = Block(number, line[3:], _content(number, lines), directives)
            directives = {}
            if block.language == "text" and last_shell and not block.directives:
                last_shell.stated += filter(str.strip, block.text.splitlines())
            else:
                blocks.append(block)
            if block.language == "sh":
                last_shell = block
        elif line and directives:
            raise PageError(number, "a directive must be directly above a block")
        elif line.startswith("#"):
            last_shell = None
    for block in blocks:
        _check(block)
    return blocks


def shares_network(blocks: list[Block]) -> bool:
    """Whether a page runs on plain `weft dev`, and leaves its settings alone."""
    starts = any(
        block.directives.get("dev") == "" or PLAIN_DEV.search(block.text) for block in blocks
    )
    return starts and not any("alone" in block.directives for block in blocks)


def first_missing(stated: list[str], output: str) -> str | None:
    """Returns the first stated line that `output` lacks, in order."""
    lines = (" ".join(line.split()) for line in output.splitlines())
    for line in stated:
        parts = re.split(r"[^\W_]*…", " ".join(line.split()))
        pattern = re.compile(".*".join(map(re.escape, parts)))
        if not any(map(pattern.fullmatch, lines)):
            return line
    return None


def _content(fence: int, lines: Iterator[tuple[int, str]]) -> str:
    text = ""
    for _, line in lines:
        if line.strip() == "```":
            return textwrap.dedent(text)
        text += line + "\n"
    raise PageError(fence, "the block has no closing fence")


def _check(block: Block) -> None:
    for name, argument in block.directives.items():
        if name not in DIRECTIVES:
            raise PageError(block.line, f"unknown directive {name}; use {', '.join(DIRECTIVES)}")
        if name in ("alone", "at", "file", "skip") and not argument:
            raise PageError(block.line, f"the directive {name} needs an argument")
    if block.language in OTHER_SHELLS:
        raise PageError(block.line, "name the language: sh for commands, text for output")
    runs = block.language == "sh" and "skip" not in block.directives
    if runs and (found := SYSTEM_PROGRAM.search(block.text)):
        raise PageError(block.line, f"{found[1]} changes this machine; add the directive skip")
    if "background" in block.directives and not block.stated:
        raise PageError(block.line, "a background block needs stated output to wait for")


def _is_complete(command: str) -> bool:
    # An open here-document is only a warning.
    parsed = subprocess.run(["bash", "-n"], input=command.encode(), capture_output=True)
    return parsed.returncode == 0 and not parsed.stderr
