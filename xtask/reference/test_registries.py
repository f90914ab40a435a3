"""Compares the registries of docs/spec/README.md with the Rust sources."""

from __future__ import annotations

import os
import re
import unittest
from collections.abc import Iterable
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SKIPPED_FOLDERS = {"node_modules", "target", "testing", "tests"}
TAG = r"const \w+: u8 = (\d+);"


def read(path: str) -> str:
    """Reads a file of the repository."""
    return (ROOT / path).read_text(encoding="utf-8")


@cache
def sources() -> list[str]:
    """Reads all Rust files outside the folders of tests and builds."""
    paths: list[Path] = []
    for parent, folders, files in os.walk(ROOT):
        folders[:] = [name for name in folders if name not in SKIPPED_FOLDERS and name[0] != "."]
        paths += [Path(parent, name) for name in files if name.endswith(".rs")]
    return [path.read_text(encoding="utf-8") for path in paths]


def item(start: str) -> str:
    """Returns the top-level Rust items whose first line contains `start`."""
    pattern = re.compile(rf"^(?:\w[^\n]*)?{re.escape(start)}.*?^\}}", re.MULTILINE | re.DOTALL)
    found = [text for code in sources() if start in code for text in pattern.findall(code)]
    if not found:
        raise LookupError(f"no Rust item has `{start}`; adapt this test to its new name")
    return "\n".join(found)


def rows(heading: str) -> list[list[str]]:
    """Returns the cells of a registry, without the head of its table."""
    section = read("docs/spec/README.md").partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    lines = [line for line in section.splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]


def content_types() -> dict[str, int]:
    """Returns the constants of `ContentType` by name."""
    found = re.findall(r"const (\w+): Self = Self\(([\d_]+)\)", item("impl ContentType {"))
    return {name: int(number) for name, number in found}


class Registries(unittest.TestCase):
    """Each registry has one row per key of the code, and no other row."""

    def assert_keys(self, heading: str, keys: Iterable[object]) -> None:
        """Compares the first column of a registry (first) with the code (second)."""
        listed = [row[0] for row in rows(heading)]
        self.assertTrue(listed, f"no table under the heading {heading}")
        self.assertCountEqual(listed, [str(key) for key in keys])

    def test_payload_kinds(self) -> None:
        """Readings and calls of agreements define their own kinds."""
        kinds = re.findall(TAG, item("impl Payload {") + item("impl AgreementCall {"))
        kinds += re.findall(TAG, read("core/src/tx/reading.rs"))
        self.assert_keys("Payload kinds", kinds)

    def test_outcomes(self) -> None:
        """Each tag has the code of the API."""
        tags = re.findall(r"^ +(\w+) = (\d+),", read("core/src/outcome.rs"), re.MULTILINE)
        table = item("impl Outcome {").split("const fn code(")[1].split("\n    }")[0]
        arms = re.findall(r'Self::(\w+)(?=[^=]*=> "(\w+)")', table)
        codes = dict(arms)
        self.assert_keys("Outcomes", [tag for _, tag in tags])
        listed = {row[0]: row[1] for row in rows("Outcomes")}
        self.assertEqual(listed, {tag: f"`{codes[name]}`" for name, tag in tags})

    def test_object_kinds(self) -> None:
        """Kinds are constants of `Object`."""
        self.assert_keys("Object kinds", re.findall(TAG, item("impl Object {")))

    def test_content_types(self) -> None:
        """Any package can define a content type."""
        constant = r"const \w+: ContentType = ContentType\(([\d_]+)\)"
        others = [int(number) for code in sources() for number in re.findall(constant, code)]
        self.assert_keys("Content types", [*content_types().values(), *others])

    def test_coap_formats(self) -> None:
        """The gateway accepts some content types, and formats of its own."""
        code = read("gateway/src/decode/declared.rs")
        parser = code.partition("fn content_format(")[2].partition("\n    }")[0]
        types = content_types()
        shared = [types[name] for name in re.findall(r"ContentType::(\w+)", parser)]
        own = [int(number) for number in re.findall(r"const \w+: u16 = ([\d_]+);", code)]
        self.assert_keys("CoAP formats", shared + own)

    def test_hash_domains(self) -> None:
        """A domain is a variant of `Domain`, or a literal or constant that a hasher gets."""
        domains = set(re.findall(r'b"(.{8})"', item("impl Domain {")))
        call = r"::(?:personal|new_customized)\(\s*"
        for code in sources():
            domains.update(re.findall(call + r'b"(.{8})"', code))
            for name in re.findall(call + r"&?(?:\w+::)*([A-Z_]+)\)", code):
                values = re.findall(rf'const {name}: [^=]+= \*?b"(.{{8}})"', code)
                self.assertTrue(values, f"define the domain {name} in the file that uses it")
                domains.update(values)
        self.assert_keys("Hash domains", [f"`{domain}`" for domain in domains])


if __name__ == "__main__":
    unittest.main()
