"""Observes commands: flags, exit codes, and the JSON that they print."""

from __future__ import annotations

import json
import re
import shlex
from typing import Any

from expect import loosen, shape
from program import Ended, Weft

OPTION = re.compile(r"^ +(?:-\w, )?(--[a-z][a-z0-9-]*)( <)?", re.MULTILINE)
COMMAND = re.compile(r"^  ([a-z][a-z0-9_-]*)(?: |$)", re.MULTILINE)
ID = re.compile(r"[0-9a-f]{64}")
# Commands whose values change by themselves: the types of their fields count.
MOVING = (
    "weft config check",
    "weft doctor",
    "weft proof",
    "weft status",
    "weft verify again",
    "weft committee",
    "weft network",
)
UNKNOWN = ("unexpected argument", "unrecognized subcommand")

# Commands that change nothing. Names in braces are facts of the sample.
READS = """
key show net/demo1.key
address --key net/demo1.key
address --key net/demo1.key --public
address --key next.key
config check --config net/node0.toml
config check --config all.toml
device list
device set old
device show meter
device history meter
grant list --key net/demo0.key
balance --key net/demo0.key
balance --key next.key
balance {payee}
history --key net/demo0.key --limit 3
history --received {payee} --from 0 --limit 2
tail hall/table --from 0 --limit 2
tail hall/temp --from 0 --limit 1 --issuer {own}
streams hall/t*
read hall/table --last 2
read hall/nothing
export hall/table --jsonl
token list --dir net
label list
context list
committee
network
market list --stream hall/price
market channels --key net/demo0.key
market channels {payee}
market revenue --key net/demo1.key
status
doctor
get 0000000000000000000000000000000000000000000000000000000000000000
get xyz
balance nobody
balance --key photo.raw
status --node http://127.0.0.1:1
status --node ftp://x
verify photo.raw --committee net/genesis.toml
verify proofs/data --committee table.csv
verify changed.proof --committee net/genesis.toml
node --config missing.toml
node --config net/node0.toml --set api.nonsense=1
gateway --config net/node0.toml
verify proofs/pack --committee net/genesis.toml --reading 1
init --nodes 0 --out other
init --out net
post hall/temp
market buy xyz --max 1
"""

# Commands that change something, in this order. A line may begin with its standard input.
WRITES = """
post hall/temp --data 21.4
post hall/temp --data=-3 --attach node --key net/demo1.key
'1\\n2\\n' post hall/count -
'v,u\\n1,Cel\\n' post hall/table --csv -
post hall/photo --file photo.raw --content-type raw
send {payee} 5 --key net/demo0.key --reference rent
send {payee} 5 --key net/demo0.key --wait attached
send {payee} 999999999999999 --key net/demo0.key
send nobody 5 --key net/demo0.key
faucet {payee} --amount 10 --faucet-key net/faucet.key
faucet {payee} --amount 10 --faucet-key net/faucet.key
proof {transfer_tx} --out again.proof --patience 5
verify again.proof --committee net/genesis.toml
key new new.key
key new new.key
key new --scheme ml-dsa-65 large.key
post hall/temp --data 1 --key new.key
rotate --key new.key --to large.key
post hall/temp --data 2 --key large.key
post hall/temp --data 3 --key new.key
device new extra --batch --messages 5 --bytes 6 --work 7
device new extra
device off extra
device on extra
device token extra
device on nobody
init --nodes 2 --out other --base-port 28500 --work-bits 8 --label other
"""

# What scripts read without `--json`: the first line counts.
TEXTS = """
address --key net/demo1.key
post hall/temp --data 21.4
send {payee} 5 --key net/demo0.key
balance --key next.key
completions bash
config print --config net/node0.toml
"""

_help_answers: dict[str, Ended] = {}


def flags(weft: Weft, recorded: dict[str, Any]) -> dict[str, Any]:
    """Lists the flags of every command, with recorded ones that still work but are not listed."""
    found: dict[str, Any] = {}
    pending = ["weft"]
    pending += [place.removeprefix("flags of ") for place in recorded]
    while pending:
        command = pending.pop()
        place = f"flags of {command}"
        if place in found:
            continue
        said = ask_help(weft, command)
        if said.code != 0:
            continue
        if b"--help-all" in said.out:
            said = ask_help(weft, f"{command} --help-all")
        text = said.out.decode()
        listed = {flag: "value" if value else "switch" for flag, value in OPTION.findall(text)}
        for flag, kind in recorded.get(place, {}).items():
            if flag not in listed and accepts(weft, command, flag):
                listed[flag] = kind
        found[place] = listed
        if "Commands:\n" in text:
            listing = text.split("Commands:\n")[1].split("\n\n")[0]
            pending += [f"{command} {name}" for name in COMMAND.findall(listing) if name != "help"]
    return found


def ask_help(weft: Weft, command: str) -> Ended:
    """Runs a command with `--help`, once for all samples, whose files do not change the help."""
    key = f"{weft.program} {command}"
    if key not in _help_answers:
        _help_answers[key] = weft.run(*command.split()[1:], "--help")
    return _help_answers[key]


def accepts(weft: Weft, command: str, flag: str) -> bool:
    """Tells whether a flag that the help does not list is known: an old name, for example."""
    said = ask_help(weft, f"{command} {flag}").err
    return not any(unknown in said for unknown in UNKNOWN)


def transcript(weft: Weft, lines: str, facts: dict[str, str]) -> dict[str, Any]:
    """Runs commands with `--json` and notes how they end and what they print."""
    found: dict[str, Any] = {}
    for line in lines.strip().splitlines():
        place = f"weft {line}"
        if place in found:
            place += " (again)"
        words = shlex.split(line.format_map(facts))
        stdin = words.pop(0).replace("\\n", "\n") if line.startswith("'") else ""
        ended = weft.run("--json", *words, stdin=stdin)
        output = shape(ended.lines()) if place.startswith(MOVING) else ended.lines()
        found[place] = {"exit": ended.code, "output": output, "error": error(ended.err)}
        if words[0] == "doctor":
            # What it finds depends on the machine.
            found[place].update(exit="<number>", error=None)
    return found


def changes(weft: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Runs the commands that change something. Their counters depend on what ran before."""
    found = transcript(weft, WRITES, facts)
    return {place: {**ended, "output": loosen(ended["output"])} for place, ended in found.items()}


def each_kind(weft: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Shows a transaction of each kind, and checks its proof."""
    kinds = [name.removesuffix("_tx") for name in sorted(facts) if name.endswith("_tx")]
    shown = [f"get {{{kind}_tx}}" for kind in kinds]
    proven = [f"verify proofs/{kind} --committee net/genesis.toml" for kind in kinds]
    return transcript(weft, "\n".join(shown + proven), facts)


def error(said: str) -> Any:
    """Returns the error that a command printed; notes are for people."""
    for line in said.splitlines():
        if line.startswith("{"):
            value = json.loads(line)
            if "error" in value:
                return value
    return None


def texts(weft: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Notes the first line of commands whose text scripts read."""
    found = {}
    for line in TEXTS.strip().splitlines():
        ended = weft.run(*shlex.split(line.format_map(facts)))
        first = ended.out.decode().split("\n")[0]
        found[f"text of weft {line}"] = {"exit": ended.code, "line": ID.sub("ID", first)}
    return found


def settings(weft: Weft) -> dict[str, Any]:
    """Lists the settings of a node with their defaults."""
    shown = weft.value("config", "print")
    return {"settings of a node": {setting["key"]: setting["value"] for setting in shown}}
