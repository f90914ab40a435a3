"""Upgrades the protocol of a sample, and replays its whole history into an empty archive node.

A sync by commits executes each commit under the rules of its protocol. Equal ids therefore show
that this program still applies those rules as the recording program did.
"""

from __future__ import annotations

import json
from typing import Any

import sample
from program import StepError, Weft, ask, poll

PROTOCOL = 8
GOVERNOR = ("--key=net/node0/node.key", "--yes")


def check(weft: Weft) -> int:
    """Starts the node of the sample, and returns the number of replayed commits."""
    # The settings of some samples limit the protocol, which their operator would lift now.
    with sample.node(weft, f"--set=machine.protocol_max={PROTOCOL}") as node:
        _upgrade(weft, node.ready["api"])
        return _replay(weft, node.ready)


def _upgrade(weft: Weft, url: str) -> None:
    weft.run("network", "upgrade", *GOVERNOR).ok()
    protocol = _get(url, "/v1/network")["config"]["protocol"]
    if protocol != PROTOCOL:
        raise StepError(f"the network has protocol {protocol} after its upgrade")
    weft.run("send", weft.value("address")["address"], "5", "--key=net/demo0.key").ok()


def _replay(weft: Weft, validator: Any) -> int:
    url = validator["api"]
    last = int(_get(url, "/v1/commits/latest")["index"])
    joining = ("--join=net/genesis.toml", f"--peer={validator['peer']}", "--out=archive")
    weft.run("init", *joining).ok()
    with weft.serve("ready", "node", "--config=archive/node.toml", "--archive", *sample.NODE) as it:
        archive, path = it.ready["api"], f"/v1/commits/{last}"
        poll(f"commit {last} at the archive", lambda: ask(archive, "GET", path).status == 200)
        # A node that began at a snapshot would lack the first commits.
        for index in range(1, last + 1):
            stored, replayed = (_get(at, f"/v1/commits/{index}")["id"] for at in (url, archive))
            if replayed != stored:
                raise StepError(f"commit {index} is {stored}, but its replay gives {replayed}")
    return last


def _get(url: str, path: str) -> Any:
    answer = ask(url, "GET", path)
    if answer.status != 200:
        raise StepError(f"GET {url}{path}: status {answer.status}: {answer.body!r}")
    return json.loads(answer.body)
