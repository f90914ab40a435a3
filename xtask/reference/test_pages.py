"""Tests of the generated pages."""

from __future__ import annotations

import json
import unittest

import cli
import openapi
import settings
import source


class Pages(unittest.TestCase):
    """Each source of a page is read as its author meant it."""

    def test_help(self) -> None:
        """Sections, flags and notes of a help text."""
        text = "Do it\n\nUsage: weft do\n\nOptions:\n  -a, --all <X>  All of it [default: 1]\n"
        help_ = cli.read(text)
        self.assertEqual((help_.about, help_.usage), ("Do it", "weft do"))
        self.assertEqual(help_.sections, {"Options": [("-a, --all <X>", "All of it [default: 1]")]})
        self.assertEqual(cli.defaults("All of it [default: 1]"), "All of it. Default: 1")
        codes = cli.read("Usage: x\nExit codes:\n  0  done\n").sections["Exit codes"]
        self.assertEqual(codes, [("0", "done")])

    def test_common_options(self) -> None:
        """Frequent options appear by name, and no command gets the meaning of another."""

        def help_with(key: str) -> cli.Help:
            options = f"  -n, --node <URL>  Node\n  --key <FILE>  {key}\n  --json  JSON\n"
            return cli.read(f"Do\nUsage: weft do\nArguments:\n  <ID>  Id\nOptions:\n{options}")

        own, governor, rare = help_with("Own"), help_with("Governor"), help_with("Rare")
        uses = cli.COMMON_USES_MIN
        common = cli.common_options([governor] * uses + [own] * (uses + 1) + [rare] * (uses - 1))
        expected = {
            ("--key <FILE>", "Own"): " (1)",
            ("--key <FILE>", "Governor"): " (2)",
            ("-n, --node <URL>", "Node"): "",
        }
        self.assertEqual(common, expected)
        link = "[Common options](../cli.md#common-options)"
        lines = cli.command(("do",), governor, common)
        self.assertEqual(lines[-4:-1], ["| `<ID>` | Id |", "", f"{link}: `--node`, `--key` (2)."])
        lines = cli.command(("do",), rare, common)
        self.assertEqual(lines[-4:-1], ["| `--key <FILE>` | Rare |", "", f"{link}: `--node`."])

    def test_subjects(self) -> None:
        """Commands belong to the title above them."""
        text = "\nCommands:\nStart\n  up  Run\nGoods\n  trace  Find\n\nOptions:\n  -h  Help\n"
        expected = {"Start": [("up", "Run")], "Goods": [("trace", "Find")]}
        self.assertEqual(cli.subjects(text), expected)

    def test_objects(self) -> None:
        """An object is on the page of its only subject, or else among the shared ones."""

        def reference(name: str) -> dict[str, str]:
            return {"$ref": f"#/components/schemas/{name}"}

        def route(tag: str, name: str) -> dict[str, object]:
            answer = {"content": {"application/json": {"schema": reference(name)}}}
            return {"get": {"tags": [tag], "responses": {"200": answer}}}

        offer = {"properties": {"id": reference("Id"), "next": reference("Offer")}}
        document = {
            "paths": {"/offer": route("market", "Offer"), "/id": route("node", "Id")},
            "components": {"schemas": {"Offer": offer, "Id": {"type": "string"}}},
        }
        made = openapi.pages(json.dumps(document).encode())
        for heading, home in (("### Offer", "api/market.md"), ("### Id", "api/objects.md")):
            self.assertEqual([name for name, text in made.items() if heading in text], [home])
        self.assertIn("[Id](objects.md#id)", made["api/market.md"])

    def test_variants(self) -> None:
        """A tagged object lists its variants, and the fields that they have beside the tag."""

        def variant(title: str, **own: object) -> dict[str, object]:
            properties = {"kind": {"enum": [title]}, **own}
            about = {"title": title, "description": f"A {title}."}
            return {**about, "properties": properties, "required": ["kind", "to"]}

        to = {"type": "string", "description": "Receiver."}
        memo = {"type": "string", "description": "Reference."}
        options = [variant("gift", to=to, memo=memo), variant("halt")]
        options.append(variant("loan", to=to, memo=memo))
        expected = """\
### Said

| `kind` | Meaning |
|---|---|
| `gift` | A gift. |
| `halt` | A halt. |
| `loan` | A loan. |

| `kind` | Field | Type | Meaning |
|---|---|---|---|
| `gift`, `loan` | `to` | string | Receiver. |
|  | `memo` (optional) | string | Reference. |
"""
        self.assertEqual("\n".join(openapi.component("Said", {"oneOf": options})), expected)
        untagged = openapi.component("Id", {"oneOf": [{"type": "string"}, {"type": "integer"}]})
        self.assertIn("Values: string or integer.", untagged)

    def test_settings(self) -> None:
        """Doc comments of fields, with the default in a column of its own."""
        code = "pub struct A {\n    /// Port. Default `1`: free.\n    #[a]\n    pub port: u16,\n}\n"
        [field] = source.structs(code)["A"]
        self.assertEqual((field.name, field.kind), ("port", "u16"))
        self.assertEqual(settings.split(field.doc), ("`1`", "Port. Free."))
        self.assertEqual(settings.split("Count. Default 1,024."), ("1,024", "Count."))
        self.assertEqual(settings.split("Rate. Default 0.5 s."), ("0.5 s", "Rate."))
        self.assertEqual(settings.split("Nothing."), ("", "Nothing."))

    def test_schemas(self) -> None:
        """Types of fields."""
        many = {"type": "array", "items": {"$ref": "#/components/schemas/Leaf"}}
        self.assertEqual(openapi.kind(many), "list of [Leaf](#leaf)")
        self.assertEqual(openapi.kind({"type": ["string", "null"]}), "string or null")
        number = {"type": "integer", "minimum": 1, "maximum": 1000}
        self.assertEqual(openapi.kind(number), "integer, 1 to 1,000")


if __name__ == "__main__":
    unittest.main()
