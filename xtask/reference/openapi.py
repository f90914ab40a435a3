"""Pages of the HTTP API: the OpenAPI document of a node as tables."""

from __future__ import annotations

import json
import re
from typing import Any

import markdown

METHODS = ("get", "post", "put", "delete")
REFERENCE = re.compile(r"#/components/schemas/(\w+)")
SHARED = "objects"
FIELD_COLUMNS = ("Field", "Type", "Meaning")
# The titles of the pages, in the order of the index, by the tags of the operations.
TITLES = {
    "submit": "Submit",
    "query": "Read transactions and streams",
    "events": "Follow events",
    "ledger": "Read the ledger",
    "market": "Market",
    "node": "Node",
    SHARED: "Shared objects",
}
# Answers that every operation can give.
COMMON = ("503", "504")
PURPOSE = """\
The HTTP API of a node. Each node serves the same description for programs at `/openapi.json`.
Errors have the type `application/problem+json` (RFC 9457) and the fields of
[`Problem`](api/objects.md#problem).
Every request can be answered with 503 (busy, syncing or stopping; retry
later) or 504 (no answer in time)."""


def pages(document: bytes) -> dict[str, str]:
    """Makes an index, one page per subject, and one for the objects of several subjects."""
    openapi = json.loads(document)
    schemas = openapi["components"]["schemas"]
    operations = by_tag(openapi)
    used = {tag: reachable(requests, schemas) for tag, requests in operations.items()}
    homes = {}
    for name in sorted(schemas):
        users = [tag for tag, names in used.items() if name in names]
        homes[name] = users[0] if len(users) == 1 else SHARED
    made = {}
    index = markdown.heading("HTTP API", PURPOSE)
    rows = []
    for tag, requests in {**operations, SHARED: []}.items():
        title = TITLES.get(tag, tag.capitalize())
        routes = ", ".join(markdown.code(request) for request, _ in requests)
        rows.append((f"[{title}](api/{tag}.md)", routes))
        lines = markdown.heading(title, "Part of the [HTTP API](../api.md).")
        for request, described in requests:
            lines += operation(request, described)
        if own := [name for name, home in homes.items() if home == tag]:
            lines += ["## Objects", ""]
        for name in own:
            lines += component(name, schemas[name])
        made[f"api/{tag}.md"] = link_objects(markdown.page(lines), homes)
    index += markdown.table(("Subject", "Requests"), rows)
    return {"api.md": markdown.page(index), **made}


def by_tag(openapi: dict[str, Any]) -> dict[str, list[tuple[str, dict[str, Any]]]]:
    """Groups the operations, in the order of the index."""
    operations: dict[str, list[tuple[str, dict[str, Any]]]] = {}
    for path, item in sorted(openapi["paths"].items()):
        for method in METHODS:
            if method in item:
                request = f"{method.upper()} {path}"
                tag = item[method].get("tags", ["node"])[0]
                operations.setdefault(tag, []).append((request, item[method]))
    return {tag: operations[tag] for tag in [*TITLES, *sorted(operations)] if tag in operations}


def reachable(start: Any, schemas: dict[str, Any]) -> set[str]:
    """Names the objects to which a part of the document refers, directly or through others."""
    found: set[str] = set()
    pending = [start]
    while pending:
        names = set(REFERENCE.findall(json.dumps(pending.pop()))) - found
        found |= names
        pending += [schemas[name] for name in names]
    return found


def link_objects(text: str, homes: dict[str, str]) -> str:
    """Adds the page of each object to the links that `kind` has made."""
    return re.sub(r"\[(\w+)\]\(#", lambda link: f"[{link[1]}]({homes[link[1]]}.md#", text)


def operation(request: str, described: dict[str, Any]) -> list[str]:
    """Describes one request."""
    texts = [described.get("summary", ""), described.get("description", "")]
    lines = [f"## `{request}`", "", *paragraphs(" ".join(texts))]
    rows: list[tuple[str, ...]] = []
    for one in described.get("parameters", []):
        need = "required" if one.get("required") else "optional"
        values = kind(one.get("schema", {}))
        rows.append((markdown.code(one["name"]), f"{one['in']}, {need}", values, about(one)))
    lines += markdown.table(("Parameter", "Place", "Values", "Meaning"), rows)
    rows = []
    for status, answer in sorted(described["responses"].items()):
        if status not in COMMON:
            rows.append((status, content(answer), about(answer)))
    return lines + markdown.table(("Status", "Content", "Meaning"), rows)


def paragraphs(text: str) -> list[str]:
    """Writes a text as one paragraph with a full stop; nothing for an empty text."""
    text = " ".join(text.split())
    return [text if text.endswith((".", ":", "`")) else f"{text}.", ""] if text else []


def content(answer: dict[str, Any]) -> str:
    """Names the content of an answer."""
    found = []
    for name, body in answer.get("content", {}).items():
        schema = body.get("schema", {})
        is_object = "$ref" in schema or schema.get("type") == "array"
        found.append(kind(schema) if is_object else markdown.code(name))
    return ", ".join(found)


def about(described: dict[str, Any]) -> str:
    """Returns the description of a field or parameter."""
    return str(described.get("description", ""))


def component(name: str, schema: dict[str, Any]) -> list[str]:
    """Describes one object with its fields."""
    lines = [f"### {name}", "", *paragraphs(about(schema))]
    options = schema.get("oneOf", [])
    if options and all("title" in option for option in options):
        return lines + variants(options)
    if "properties" not in schema:
        return [*lines, f"Values: {kind(schema)}.", ""]
    return lines + markdown.table(FIELD_COLUMNS, fields(schema))


def variants(options: list[dict[str, Any]]) -> list[str]:
    """Describes the variants of a tagged object. Variants with the same fields share their rows."""
    meanings = []
    groups: dict[tuple[tuple[str, str, str], ...], list[str]] = {}
    tag = ""
    for option in options:
        title = markdown.code(option["title"])
        meanings.append((title, about(option)))
        own = dict(option["properties"])
        tag = next(field for field, of in own.items() if of.get("enum") == [option["title"]])
        del own[tag]
        groups.setdefault(tuple(fields({**option, "properties": own})), []).append(title)
    rows = []
    for shared, titles in groups.items():
        for index, row in enumerate(shared):
            rows.append(("" if index else ", ".join(titles), *row))
    lines = markdown.table((markdown.code(tag), "Meaning"), meanings)
    return lines + markdown.table((markdown.code(tag), *FIELD_COLUMNS), rows)


def fields(schema: dict[str, Any]) -> list[tuple[str, str, str]]:
    """Makes one row for each field of an object."""
    required = schema.get("required", [])
    rows = []
    for field, of in schema["properties"].items():
        mark = "" if field in required else " (optional)"
        rows.append((markdown.code(field) + mark, kind(of), about(of)))
    return rows


def kind(schema: dict[str, Any]) -> str:
    """Names the values that a schema allows."""
    if "$ref" in schema:
        name = schema["$ref"].rsplit("/", 1)[-1]
        return f"[{name}](#{name.lower()})"
    for several in ("oneOf", "anyOf", "allOf"):
        if several in schema:
            return " or ".join(dict.fromkeys(kind(one) for one in schema[several]))
    if "enum" in schema:
        return ", ".join(markdown.code(str(value)) for value in schema["enum"])
    types = schema.get("type", "any")
    names = []
    for one in types if isinstance(types, list) else [types]:
        if one == "array":
            names.append(f"list of {kind(schema.get('items', {}))}")
        elif one == "object" and "properties" in schema:
            names.append("object with " + ", ".join(map(markdown.code, schema["properties"])))
        else:
            names.append(one)
    least, most = schema.get("minimum", 0), schema.get("maximum")
    return " or ".join(names) + (f", {least} to {most:,}" if most else "")
