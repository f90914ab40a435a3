"""Page of the command line: the help of each command as tables."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

import markdown
from program import Weft

# Options of every command. They are listed once.
GLOBAL = ("--json", "--help", "--version")
# A flag or argument, then at least two spaces, then its meaning.
ENTRY = re.compile(r"^ {2,}(\S(?:.*?\S)??)(?: {2,}(\S.*))?$")
PURPOSE = """\
All commands of `weft` with their arguments and options. `weft COMMAND --help` prints the same.
Every command takes `--json` (one JSON value per line instead of text), `--help` and `--version`."""


@dataclass
class Help:
    """The parts of a help text."""

    about: str = ""
    usage: str = ""
    sections: dict[str, list[tuple[str, str]]] = field(default_factory=dict)


def read(text: str) -> Help:
    """Reads what `-h` prints."""
    help_ = Help()
    entries: list[tuple[str, str]] = []
    for line in text.splitlines():
        if line.startswith("Usage: "):
            help_.usage = line.removeprefix("Usage: ")
        elif line.endswith(":") and not line.startswith(" "):
            entries = help_.sections.setdefault(line.removesuffix(":"), [])
        elif not help_.usage:
            help_.about = f"{help_.about} {line}".strip()
        elif match := ENTRY.match(line):
            entries.append((match[1], match[2] or ""))
    return help_


def page(weft: Weft) -> str:
    """Makes the page from the help of all commands."""
    top = read(weft.run("-h").ok().out.decode())
    lines = markdown.heading("Command line", PURPOSE)
    lines += ["## Commands", ""]
    commands = [entry for entry in top.sections["Commands"] if entry[0] != "help"]
    rows = [(f"[`weft {name}`](#weft-{name})", about) for name, about in commands]
    lines += markdown.table(("Command", "Purpose"), rows)
    lines += ["## Exit codes", ""]
    codes = top.sections["Exit codes"]
    lines += markdown.table(("Code", "Meaning"), codes)
    for name, _ in commands:
        lines += command(weft, (name,))
    return markdown.page(lines)


def command(weft: Weft, path: tuple[str, ...]) -> list[str]:
    """Describes one command and those below it."""
    help_ = read(weft.run(*path, "-h").ok().out.decode())
    lines = [f"{'#' * (len(path) + 1)} weft {' '.join(path)}", "", f"{help_.about}.", ""]
    below = [name for name, _ in help_.sections.pop("Commands", []) if name != "help"]
    if not below:
        lines += ["```text", help_.usage, "```", ""]
    rows = []
    for section, entries in help_.sections.items():
        note = "" if section in ("Arguments", "Options") else f" ({section})"
        for flag, meaning in entries:
            if not any(name in flag for name in GLOBAL):
                rows.append((markdown.code(flag), defaults(meaning) + note))
    lines += markdown.table(("Argument", "Meaning"), rows)
    for name in below:
        lines += command(weft, (*path, name))
    return lines


def defaults(meaning: str) -> str:
    """Writes the notes in brackets as sentences."""
    for name, title in (("default", "Default"), ("possible values", "Values"), ("env", "Variable")):
        meaning = re.sub(rf" ?\[{name}: ([^]]*?)=?\]", rf". {title}: \1", meaning)
    return meaning.lstrip(". ")
