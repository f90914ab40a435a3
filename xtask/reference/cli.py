"""Pages of the command line: the help of each command as tables."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

import markdown
from program import Weft

# Options of every command. They are listed once.
GLOBAL = ("--json", "--help", "--version")
# Sections that list no arguments.
LISTS = ("Commands", "Examples")
# An option is common if this many commands have it with the same text.
COMMON_USES_MIN = 10
# A flag or argument, then at least two spaces, then its meaning.
ENTRY = re.compile(r"^ {2,}(\S(?:.*?\S)??)(?: {2,}(\S.*))?$")
PURPOSE = """\
All commands of `weft` with their arguments and options. `weft COMMAND --help` prints the same.
Every command takes `--json` (one JSON value per line instead of text), `--help` and `--version`.
`weft --help` lists the everyday commands, and `weft --help-all` lists all of them.
The verbs `add`, `new` and `create` mean the same."""
COMMON = """\
Each command names the common options that it takes. A number tells meanings of one flag apart."""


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


def subjects(text: str) -> dict[str, list[tuple[str, str]]]:
    """Reads the commands of `--help-all` by the titles of their groups."""
    groups: dict[str, list[tuple[str, str]]] = {}
    entries: list[tuple[str, str]] = []
    for line in text.partition("\nCommands:\n")[2].partition("\n\n")[0].splitlines():
        if match := ENTRY.match(line):
            entries.append((match[1], match[2]))
        else:
            entries = groups.setdefault(line, [])
    return groups


def pages(weft: Weft) -> dict[str, str]:
    """Makes an index, and one page for each group of commands."""
    text = weft.run("--help-all").ok().out.decode()
    top = read(text)
    helps = {name: dict(walk(weft, (name,))) for name, _ in top.sections["Commands"]}
    common = common_options(help_ for below in helps.values() for help_ in below.values())
    made = {}
    index = markdown.heading("Command line", PURPOSE)
    for title, commands in subjects(text).items():
        file = f"cli/{'-'.join(re.findall('[a-z]+', title.lower()))}.md"
        rows = [(f"[`weft {name}`]({file}#weft-{name})", about) for name, about in commands]
        index += [f"## {title}", "", *markdown.table(("Command", "Purpose"), rows)]
        lines = markdown.heading(title, "Part of the [command line](../cli.md).")
        for name, _ in commands:
            for path, help_ in helps[name].items():
                lines += command(path, help_, common)
        made[file] = markdown.page(lines)
    index += ["## Exit codes", ""]
    index += markdown.table(("Code", "Meaning"), top.sections["Exit codes"])
    index += ["## Common options", "", COMMON, ""]
    rows = [(markdown.code(flag) + number, meaning) for (flag, meaning), number in common.items()]
    index += markdown.table(("Option", "Meaning"), rows)
    return {"cli.md": markdown.page(index), **made}


def walk(weft: Weft, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Help]]:
    """Reads the help of one command and of those below it."""
    help_ = read(weft.run(*path, "-h").ok().out.decode())
    yield path, help_
    for name, _ in help_.sections.get("Commands", []):
        if name != "help":
            yield from walk(weft, (*path, name))


def arguments(help_: Help) -> list[tuple[str, str]]:
    """Lists flag and meaning of each argument, without the global options."""
    rows = []
    for section, entries in help_.sections.items():
        note = "" if section in ("Arguments", "Options") else f" ({section})"
        for flag, meaning in entries:
            if section not in LISTS and not set(flag.split()) & set(GLOBAL):
                rows.append((flag, defaults(meaning) + note))
    return rows


def common_options(helps: Iterable[Help]) -> dict[tuple[str, str], str]:
    """Finds the common options, each with a number if its flag has several common meanings."""
    uses = Counter(row for help_ in helps for row in arguments(help_) if row[0].startswith("-"))
    by_name: dict[str, list[tuple[str, str]]] = {}
    for row, count in uses.most_common():
        if count >= COMMON_USES_MIN:
            by_name.setdefault(option_name(row[0]), []).append(row)
    return {
        row: f" ({number})" if len(rows) > 1 else ""
        for _, rows in sorted(by_name.items())
        for number, row in enumerate(rows, 1)
    }


def option_name(flag: str) -> str:
    """Shortens `-a, --all <X>` to `--all`."""
    return [word for word in flag.split() if word.startswith("-")][-1]


def command(path: tuple[str, ...], help_: Help, common: dict[tuple[str, str], str]) -> list[str]:
    """Describes one command, and names its common options."""
    lines = [f"{'#' * (len(path) + 1)} weft {' '.join(path)}", "", f"{help_.about}.", ""]
    if "Commands" not in help_.sections:
        examples = [f"$ {line}" for line, _ in help_.sections.get("Examples", [])]
        lines += ["```text", help_.usage, *examples, "```", ""]
    rows = arguments(help_)
    own = [(markdown.code(row[0]), row[1]) for row in rows if row not in common]
    lines += markdown.table(("Argument", "Meaning"), own)
    names = [markdown.code(option_name(row[0])) + common[row] for row in rows if row in common]
    if names:
        lines += [f"[Common options](../cli.md#common-options): {', '.join(names)}.", ""]
    return lines


def defaults(meaning: str) -> str:
    """Writes the notes in brackets as sentences."""
    for name, title in (("default", "Default"), ("possible values", "Values"), ("env", "Variable")):
        meaning = re.sub(rf" ?\[{name}: ([^]]*?)=?\]", rf". {title}: \1", meaning)
    return meaning.lstrip(". ")
