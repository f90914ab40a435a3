"""Page of the metrics: names, types and labels, with the help text of each."""

from __future__ import annotations

import re
from pathlib import Path

import markdown
import source

PURPOSE = """\
Metrics for Prometheus. A node serves them at `/metrics` of its API, a gateway at `/metrics` of its
HTTP listener. Alert rules and a dashboard are in [deploy](../../deploy)."""
REGISTER = re.compile(r"\.register\(\s*\"(\w+)\",\s*(\"[^\"]*\"|\w+),\s*(?:\w+\.)?(\w+)")
HELP = re.compile(r"let (\w+) =\s*\"([^\"]*)\";")
SERIES = re.compile(r'^weft_(\w+)\{kind="(\w+)"\}', re.MULTILINE)
DESCRIBED = re.compile(r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", re.MULTILINE)
SUFFIX = {"Counter": "_total"}


def page(root: Path, live: str) -> str:
    """Makes the page. `live` are the metrics of a running node, without those that are empty."""
    lines = markdown.heading("Metrics", PURPOSE)
    node = registered(root / "node" / "src", "weft")
    node += observed(live, {row[0] for row in node})
    gateway = registered(root / "gateway" / "src", "weft_gateway")
    for title, rows in (("Node", node), ("Gateway", gateway)):
        lines += [f"## {title}", ""]
        shown = [(markdown.code(name), kind, labels, text) for name, kind, labels, text in rows]
        lines += markdown.table(("Metric", "Type", "Labels", "Meaning"), shown)
    for name in ("level_count", "size_bytes"):
        kinds = sorted({kind for series, kind in SERIES.findall(live) if series == name})
        if kinds:
            lines += [f"### Values of `kind` in `weft_{name}`", ""]
            lines += [", ".join(map(markdown.code, kinds)) + ".", ""]
    return markdown.page(lines)


def observed(live: str, known: set[str]) -> list[tuple[str, str, str, str]]:
    """Returns the metrics of a running node that are not among the `known` ones."""
    found = []
    for name, text, kind in DESCRIBED.findall(live):
        full = name + SUFFIX.get(kind.capitalize(), "")
        if full not in known:
            labels = "`kind`" if f"{name}{{kind=" in live else ""
            found.append((full, kind, labels, text))
    return found


def registered(folder: Path, prefix: str) -> list[tuple[str, str, str, str]]:
    """Returns name, type, labels and help text of each metric of a package."""
    found = []
    for text in source.texts(folder):
        structs = source.structs(text)
        fields = {one.name: one.kind for all_ in structs.values() for one in all_}
        for match in REGISTER.finditer(text):
            name, about, value = match.groups()
            before = text[: match.start()]
            if not about.startswith('"'):
                named = [one[2] for one in HELP.finditer(before) if one[1] == about]
                about = named[-1] if named else about
            kind, labels = measured(before, value, fields)
            names = ", ".join(markdown.code(one.name) for one in structs.get(labels, []))
            full = f"{prefix}_{name}{SUFFIX.get(kind, '')}"
            found.append((full, kind.lower(), names, about.strip('".') + "."))
    return found


def measured(before: str, value: str, fields: dict[str, str]) -> tuple[str, str]:
    """Returns the type of a metric and the struct of its labels."""
    made = re.findall(rf"let {value} = (?:\w+\.(\w+)\.clone|(Family::<.*?>)::)", before)
    field, own = made[-1] if made else (value, "")
    kind = own or fields.get(field, "")
    match = re.search(r"Family(?:::)?<(\w+), (\w+)", kind)
    return (match[2], match[1]) if match else (kind, "")
