"""Reads the fields of Rust structs with their doc comments."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

STRUCT = re.compile(r"^(?:pub(?:\([a-z]+\))? )?struct (\w+) \{\n(.*?)^\}", re.MULTILINE | re.DOTALL)
FIELD = re.compile(
    r"((?:^ +///[^\n]*\n)*)((?:^ +#\[[^\n]*\]\n)*)^ +(?:pub(?:\([a-z]+\))? )?(\w+): ([^\n]+),$",
    re.MULTILINE,
)


@dataclass
class Field:
    """One field of a struct."""

    name: str
    kind: str
    doc: str


def structs(code: str) -> dict[str, list[Field]]:
    """Returns the structs of a source text by name, without the fields that serde skips."""
    return {
        name: [
            Field(name, kind, text(doc))
            for doc, attributes, name, kind in FIELD.findall(body)
            if "#[serde(skip)]" not in attributes
        ]
        for name, body in STRUCT.findall(code)
    }


def texts(folder: Path) -> list[str]:
    """Reads all Rust files below a folder."""
    return [path.read_text() for path in sorted(folder.rglob("*.rs"))]


def text(doc: str) -> str:
    """Joins the lines of a doc comment."""
    return " ".join(line.strip().removeprefix("///").strip() for line in doc.splitlines())
