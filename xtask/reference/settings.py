"""Page of the configuration: each setting with the doc comment of its field."""

from __future__ import annotations

import re
from pathlib import Path

import markdown
import source

PURPOSE = """\
All settings of nodes and gateways. Both read three layers: a TOML file, environment variables and
flags. A later layer replaces an earlier one. `weft config print` shows the values in force and the
layer that set each of them; `weft config check` tests them without starting the node."""
NODE = """\
The environment variable of `api.listen` is `WEFT_API__LISTEN`, and the flag is
`--set api.listen=VALUE`."""
GATEWAY = """\
The environment variable of `mqtt.listen` is `WEFT_GATEWAY_MQTT__LISTEN`, and the flag is
`--set mqtt.listen=VALUE`."""
# The sentence of a doc comment that states the default, with the reason behind it.
DEFAULT = re.compile(r"(?:^| )Default:? (`[^`]*`|[^.:;,]*(?:[.,]\d+[^.:;,]*)*)(.*)$")


def page(root: Path) -> str:
    """Makes the page."""
    lines = markdown.heading("Configuration", PURPOSE)
    for title, package, note in (("Node", "node", NODE), ("Gateway", "gateway", GATEWAY)):
        structs = source.structs("\n".join(source.texts(root / package / "src")))
        lines += [f"## {title}", "", note, ""]
        for section in structs["Config"]:
            lines += [f"### {title}: `[{section.name}]`", "", section.doc, ""]
            rows = [(markdown.code(one.name), *split(one.doc)) for one in structs[section.kind]]
            lines += markdown.table(("Key", "Default", "Meaning"), rows)
    return markdown.page(lines)


def split(doc: str) -> tuple[str, str]:
    """Splits a doc comment into the default and the rest."""
    match = DEFAULT.search(doc)
    if match is None:
        return "", links(doc)
    reason = match[2].strip(" .:;,")
    rest = doc[: match.start()].strip()
    if reason:
        rest += f" {reason[0].upper()}{reason[1:]}."
    return match[1].strip(), links(rest)


def links(text: str) -> str:
    """Removes the brackets of links to Rust items, and names sections instead of structs."""
    text = re.sub(r"\[(`[^`]*`)\]", r"\1", text)
    return re.sub(r"`(\w+)Config`", lambda match: f"`[{match[1].lower()}]`", text)
