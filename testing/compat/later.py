"""Files that older samples lack: an agreement, and a gateway queue with a fleet reading."""

from __future__ import annotations

from typing import Any

from expect import loosen
from program import Server, StepError, Weft, ask, wait

PROOF = "trip.agreement"


def propose(weft: Weft, seller: str, key: str) -> str:
    """Proposes an agreement to the address `seller`, and returns its id."""
    terms = ("cold-chain", "--profile", "gdp-2-8", "--pay", "1200", "--arrival-by", "3d")
    parties = ("--to", seller, "--sensor", f"{seller}/box/temp")
    return str(weft.value("agree", "new", *terms, *parties, "--key", key)["agreement"])


def start_agreement(weft: Weft) -> str:
    """Starts an agreement. Its parties are new accounts, because the bonds return after 30 days."""
    address = {}
    for name in ("buyer", "seller"):
        weft.run("key", "new", f"{name}.key").ok()
        address[name] = weft.value("address", "--key", f"{name}.key")["address"]
        weft.run("send", address[name], "1000000", "--key", "net/demo0.key").ok()
    agreement = propose(weft, address["seller"], "buyer.key")
    weft.run("agree", "accept", agreement, "--yes", "--key", "seller.key").ok()
    return agreement


def make_agreement(weft: Weft, facts: dict[str, str]) -> None:
    """Ends an agreement after a top-up and a vote, and retires a device."""
    facts["agreement"] = agreement = start_agreement(weft)
    weft.run("agree", "top-up", agreement, "5", "--key", "buyer.key").ok()
    weft.run("agree", "settle", agreement, "--refund", "--key", "buyer.key").ok()
    retired = weft.value("key", "new", "retired.key")["address"]
    weft.run("device", "claim", "--device-key", "retired.key", "--key", "seller.key").ok()
    weft.run("device", "retire", retired, "--yes", "--key", "seller.key").ok()
    for value in ("4.1", "8.3"):
        weft.run("agree", "report", agreement, value, "--key", "seller.key").ok()
    weft.run("agree", "save", agreement, PROOF).ok()


def fleet_gateway(weft: Weft, node: str) -> Server:
    """Starts a second gateway, which seals the readings of all devices together."""
    settings = ("gateway.data_dir=fleet", "gateway.key_file=fleet.key", "queue.seal=fleet")
    flags = [f"--set={setting}" for setting in settings]
    return weft.serve("ready", "gateway", "--config", "gateway.toml", "--node", node, *flags)


def make_fleet(weft: Weft, facts: dict[str, str], stopped_node: str) -> None:
    """Leaves a fleet reading that no node has received."""
    with fleet_gateway(weft, stopped_node) as server:
        headers = {"Authorization": f"Bearer {facts['token']}"}
        taken = ask(server.ready["http"], "POST", "/up/thermo/fleet", headers, b"21.4")
        if taken.status != 201:
            raise StepError(f"the gateway answered {taken.status}: {taken.body!r}")
        facts["fleet_receipt"] = taken.headers["location"]
        server.kill()


def answers(weft: Weft, node: str, facts: dict[str, str]) -> dict[str, Any]:
    """Reads the steps and the proof of the agreement, and lets the fleet reading become final."""
    if "agreement" not in facts:
        return {}
    verdict = weft.value("verify", PROOF, "--committee", "net/genesis.toml")
    steps = ask(node, "GET", f"/v1/agreements/{facts['agreement']}/steps").value()
    with fleet_gateway(weft, node) as server:
        headers = {"Authorization": f"Bearer {facts['token']}"}
        receipt = wait(server.ready["http"], facts["fleet_receipt"], headers, "final")
    return {"agreement proof": verdict, "agreement steps": steps, "fleet receipt": loosen(receipt)}
