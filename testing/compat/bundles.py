"""Protocol 8: its files in a sample, and released clients on a network with bundles."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

from expect import loosen
from program import StepError, Weft, ask, wait

JOURNAL = "home/.config/weft/key.imports"
IMPORT = ("post", "hall/rows", "--lines", "rows.txt")
ROWS = [str(row) for row in range(300)]
# A gateway sends the first four readings of a second alone.
STREAMS = "abcdefghi"


def upload(gateway: str, token: str, path: str, value: str) -> str:
    """Posts a reading to a gateway, and returns the place of its receipt."""
    taken = ask(gateway, "POST", path, {"Authorization": f"Bearer {token}"}, value.encode())
    if taken.status != 201:
        raise StepError(f"the gateway answered {taken.status}: {taken.body!r}")
    return taken.headers["location"]


def texts(weft: Weft, *command: str) -> list[str]:
    """Returns the contents of the readings that a command prints."""
    lines = weft.run("--json", *command).ok().lines()
    return [str(line.get("text", line.get("content"))) for line in lines]


def await_bundle(weft: Weft, pattern: str, count: int, *more: str) -> None:
    """Waits for `count` readings, and requires that some of them share a body."""
    seen = weft.run("--json", "tail", pattern, "--from=0", f"--limit={count}", *more).ok().lines()
    if len({line["sequence"] for line in seen}) == count:
        raise StepError("the gateway has made no bundle")


def make(weft: Weft) -> None:
    """Leaves a counted stream, and an import that has stopped after its first batch."""
    weft.run("post", "hall/counted", "-", "--counted", stdin="1\n2\n").ok()
    (weft.folder / "rows.txt").write_text("\n".join(ROWS) + "\n")
    with Path("/dev/full").open("wb") as full:
        command = [str(weft.program), *IMPORT, "--batch"]
        subprocess.run(
            command, stdout=full, stderr=full, cwd=weft.folder, env=weft.environment, check=False
        )
    if not json.loads((weft.folder / JOURNAL).read_text())[-1]["batch"]:
        raise StepError("the import has left no batch in its journal")


def leave_in_flight(weft: Weft, facts: dict[str, str], gateway: str, follower: str) -> None:
    """Lets the gateway attach a bundle at a node that has no finality."""
    for name in STREAMS:
        facts["bundled"] = upload(gateway, facts["token"], f"/up/thermo/bundled/{name}", name)
    await_bundle(weft, "thermo/bundled/*", len(STREAMS), "--node", follower)


def answers(weft: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Continues the import, and reads what the sample has. The gateway has emptied its queue."""
    if "bundled" not in facts:
        return {}
    ids = len(weft.run(*IMPORT).ok().out.splitlines())
    weft.run("proof", "hall/counted", "--out", "counted.range").ok()
    verdict = weft.value("verify", "counted.range", "--committee", "net/genesis.toml", "--summary")
    rows = texts(weft, "read", "hall/rows", "--last", "1000")
    members = [texts(weft, "read", f"thermo/bundled/{name}", "--last", "9") for name in STREAMS]
    return {
        "resumed import": {"ids": ids, "each row once": sorted(rows) == sorted(ROWS)},
        "members of a bundle in flight": {"texts": str(members)},
        "range proof": {**loosen(verdict), "count": verdict["count"]},
    }


def read_with_released(old: Weft, new: Weft) -> None:
    """Requires that the released `tail` and `export` get each member of a bundle once."""
    token = new.value("device", "new", "bundled")["token"]
    ports = [f"--set={name}.listen=127.0.0.1:0" for name in ("mqtt", "http", "coap")]
    with new.serve("ready", "gateway", *ports) as gateway:
        url = gateway.ready["http"]
        values = [(name, f"{name}{number}") for number in range(8) for name in STREAMS]
        # A repeated member would take the place of the last reading.
        for messages in (values, [(STREAMS[-1], "end")]):
            places = [upload(url, token, f"/up/bundled/{name}", value) for name, value in messages]
            for place in places:
                wait(url, place, {"Authorization": f"Bearer {token}"}, "final")
    await_bundle(new, "bundled/*", len(values))
    expected = sorted([*(value for _, value in values), "end"])
    commands = [
        ("tail", "--from", "0", "--limit", str(len(expected))),
        ("export", "--jsonl", "--all-issuers"),
    ]
    for command in commands:
        if sorted(found := texts(old, *command, "bundled/*")) != expected:
            raise StepError(f"the released `weft {command[0]}` gets {found}")
    print("ok  the released program reads each member of a bundle once")


def trade_with_released(old: Weft, new: Weft) -> None:
    """Lets the released program pay, and buy from a seller of each program."""
    expected = ["1", "2", "3"]
    for seller, name in [(old, "old"), (new, "new")]:
        what = (f"sold/{name}", "-", "--price", "1", "--listen", "127.0.0.1:0")
        who = ("--key", "net/demo1.key", "--dir", f"{name}.market")
        with seller.serve("open", "market", "sell", *what, *who, stdin="1\n2\n3\n") as server:
            order = (server.ready["offer"], "--max", "1000", "--from", "0")
            rest = ("--limit", str(len(expected)), "--key", "net/demo0.key")
            rows = old.run("--json", "market", "buy", *order, *rest).ok().lines()
        bought = [row.get("text", row["content_type"]) for row in rows]
        if bought != expected:
            raise StepError(f"the released program has bought {bought}")
    payee = old.value("address", "--key", "net/demo1.key")["address"]
    old.run("send", payee, "5", "--key", "net/demo0.key").ok()
    print("ok  the released program pays, and buys from a released and a new seller")
