"""A separate gateway with final fleet chunks and a private device. Samples have it since 0.4.0."""

from __future__ import annotations

from typing import Any

import bundles
import commands
from program import Server, Weft, wait, wait_for_port

REGISTRY = "trucks/devices.toml"
KEY = "trucks/gateway.key"
READERS = "127.0.0.1:28813"
OWNER = f"--key=seller.key --devices={REGISTRY}"
DEVICES = {
    "truck-1": ("--claim",),
    "truck-2": (),
    "safe": ("--claim", "--private", f"--listen={READERS}"),
}
READINGS = (
    (("truck-1/cargo", "4.1"), ("truck-2/cargo", "8.1"), ("safe/door", "open")),
    (("truck-1/cargo", "4.2"), ("truck-2/fuel", '{"litres":80}'), ("safe/door", "closed")),
)
READS = f"""
device list --devices={REGISTRY}
grant read fleet --gateway={{endpoint}} --key={KEY}
grant read truck-1/cargo --gateway={{endpoint}} {OWNER}
grant read safe/door --gateway={{endpoint}} {OWNER}
read truck-1/cargo
"""


def start(weft: Weft, node: str) -> Server:
    """Starts the gateway."""
    wait_for_port(READERS)
    files = ("data_dir=trucks/queue", f"key_file={KEY}", f"devices_file={REGISTRY}")
    flags = [f"--set=gateway.{setting}" for setting in files]
    fleet = ("--set=queue.seal=fleet", "--node", node)
    return weft.serve("ready", "gateway", "--config", "gateway.toml", *flags, *fleet)


def make(weft: Weft, facts: dict[str, str], node: str) -> None:
    """Leaves at least two chunks of each kind."""
    (weft.folder / REGISTRY).parent.mkdir()
    facts["fleet_account"] = account = weft.value("key", "new", KEY)["address"]
    tokens = {}
    for name, flags in DEVICES.items():
        signer = ("--signed-by", account) if flags else ()
        tokens[name] = weft.value("device", "new", name, *flags, *signer, *OWNER.split())["token"]
    with start(weft, node) as server:
        url = server.ready["http"]
        for chunk in READINGS:
            sent = []
            for stream, text in chunk:
                token = tokens[stream.split("/")[0]]
                sent.append((bundles.upload(url, token, f"/up/{stream}", text), token))
            for place, token in sent:
                wait(url, place, {"Authorization": f"Bearer {token}"}, "final")


def answers(weft: Weft, node: str, facts: dict[str, str]) -> dict[str, Any]:
    """Reads the chunks as the gateway's account and as the owner of a device."""
    if "fleet_account" not in facts:
        return {}
    with start(weft, node) as server:
        return commands.transcript(weft, READS, {"endpoint": server.ready["fleet"]})
