"""Files of traces: `trace.toml`, two trace stores, a queued event, and a trace file."""

from __future__ import annotations

import json
from typing import Any

from program import Server, StepError, Weft, ask, free_port, poll

REGISTRY = "companies/devices.toml"
FILE = "lot.trace"
LOT = "B1217"


def gateway(weft: Weft, node: str) -> Server:
    """Starts the gateway of the companies."""
    files = ("data_dir=companies/queue", "key_file=companies/key", f"devices_file={REGISTRY}")
    flags = [f"--set=gateway.{setting}" for setting in files]
    return weft.serve("ready", "gateway", "--config", "gateway.toml", "--node", node, *flags)


def get(server: Server, token: str, path: str) -> Any:
    """Sends a request of a company."""
    return ask(server.ready["http"], "GET", path, {"X-API-Key": token}).value()


def capture(server: Server, token: str, base: str, step: str) -> Any:
    """Captures one event of the lot, and returns the job."""
    time = "2026-06-01T08:00:00Z"
    event = {
        "type": "ObjectEvent",
        "eventTime": time,
        "eventTimeZoneOffset": "+00:00",
        "action": "OBSERVE",
        "bizStep": step,
        "quantityList": [{"epcClass": f"urn:epc:class:lgtin:9521321.010001.{LOT}", "quantity": 6}],
    }
    document = {
        "@context": "https://ref.gs1.org/standards/epcis/2.0.0/epcis-context.jsonld",
        "type": "EPCISDocument",
        "schemaVersion": "2.0",
        "creationDate": time,
        "epcisBody": {"eventList": [event]},
    }
    body = json.dumps(document).encode()
    taken = ask(server.ready["http"], "POST", f"{base}/capture", {"X-API-Key": token}, body)
    if taken.status != 202:
        raise StepError(f"the gateway answered {taken.status}: {taken.body!r}")
    return json.loads(taken.body)


def finish(server: Server, token: str, job: str) -> None:
    """Waits for a capture of the packer."""
    path = f"/epcis/packer/capture/{job}"
    poll("a capture", lambda: get(server, token, path)["body"].get("running") is False)


def make(weft: Weft, facts: dict[str, str], node: str) -> None:
    """Shares an event and revokes the Grant, so that the shop has the event from its store only."""
    owner = ("--key", "seller.key", "--devices", REGISTRY)
    company = ("--private", "--claim", "--listen", f"127.0.0.1:{free_port()}", *owner)
    (weft.folder / REGISTRY).parent.mkdir()
    with gateway(weft, node) as server:
        for name in ("packer", "shop"):
            facts[f"{name}_token"] = weft.value("device", "new", name, *company)["token"]
        grant = weft.value("trace", "share", "packer", "shop", *owner)["grant"]
        job = capture(server, facts["packer_token"], "/epcis/packer/to/shop", "shipping")
        finish(server, facts["packer_token"], job["captureID"])
        path = f"/epcis/shop/trace/{LOT}?proofs=true"
        file = poll("a trace", lambda: get(server, facts["shop_token"], path)["body"].get("file"))
    (weft.folder / FILE).write_text(json.dumps(file))
    weft.run("grant", "revoke", grant, *owner).ok()


def queue_event(weft: Weft, facts: dict[str, str], stopped_node: str) -> None:
    """Leaves an event that no node has received."""
    with gateway(weft, stopped_node) as server:
        job = capture(server, facts["packer_token"], "/epcis/packer", "inspecting")
        facts["capture"] = job["captureID"]
        server.kill()


def answers(weft: Weft, node: str, facts: dict[str, str]) -> dict[str, Any]:
    """Lets the queued event become final, and reads both stores and the file."""
    if "capture" not in facts:
        return {}
    packer, shop = facts["packer_token"], facts["shop_token"]
    with gateway(weft, node) as server:
        finish(server, packer, facts["capture"])
        traced = get(server, shop, f"/epcis/shop/trace/{LOT}?proofs=true&refresh=false")["body"]
        for event in traced["trace"]["events"]:
            # Text for people may change.
            del event["summary"]
        return {
            "repeated capture": capture(server, packer, "/epcis/packer/to/shop", "shipping"),
            "own events": get(server, packer, "/epcis/packer/events"),
            "shared events": get(server, packer, "/epcis/packer/to/shop/events"),
            "followed events": traced["trace"]["events"],
            "proofs of followed events": traced["file"]["batches"],
            "trace file": weft.value("verify", FILE, "--committee", "net/genesis.toml"),
        }
