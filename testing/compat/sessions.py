"""Goes on where the programs of a sample stopped: the gateway's queue, the seller and a buyer."""

from __future__ import annotations

import json
from typing import Any

import devices
import http_api
import sample
from expect import loosen
from program import Weft, ask, wait

STATES = ["final", "attached", "accepted"]


def gateway(weft: Weft, url: str, facts: dict[str, str]) -> dict[str, Any]:
    """Lets the gateway finish its queue, and notes receipts, readings and answers."""
    found: dict[str, Any] = {}
    with weft.serve("ready", *sample.GATEWAY, "--node", url) as server:
        http = server.ready["http"]
        found["event of weft gateway"] = server.ready
        tokens = {"thermo": facts["token"], "pack": facts["pack_token"]}
        for device, token in tokens.items():
            authorization = {"Authorization": f"Bearer {token}"}
            for state in STATES:
                place = facts[f"{device}_{state}"]
                receipt = wait(http, place, authorization, "final")
                found[f"receipt of {device}, once {state}"] = loosen(receipt)
                keyed = {**authorization, "Idempotency-Key": f"{device}-{state}"}
                again = ask(http, "POST", f"/up/{device}/temp", keyed, b"21.4")
                is_known = again.headers.get("location") == place
                found[f"repeat of {device}, once {state}"] = {**again.value(), "known": is_known}
            path = f"/v1/streams/{device}%2Ftemp/readings"
            found[f"readings of {device}"] = loosen(json.loads(ask(url, "GET", path).body))
        authorization = {"Authorization": f"Bearer {facts['token']}"}
        sealed = wait(http, facts["thermo_sealed"], authorization, "final")
        found["receipt of a sealed body"] = sealed
        for name, headers, body in [
            ("a reading", authorization, b"21.5"),
            ("JSON", {**authorization, "Content-Type": "application/json"}, b'{"v": 1.50}'),
            ("no JSON", {**authorization, "Content-Type": "application/json"}, b"{"),
            ("an unknown type", {**authorization, "Content-Type": "image/png"}, b"x"),
            ("a wrong token", {"Authorization": "Bearer x"}, b"1"),
        ]:
            found[f"upload of {name}"] = ask(http, "POST", "/up/thermo/temp", headers, body).value()
        found["upload without a token"] = ask(http, "POST", "/up/thermo/temp", {}, b"1").value()
        found |= devices.mqtt(server.ready["mqtt"], facts["token"])
        found |= devices.coap(server.ready["coap"], facts["token"])
        found["health of a gateway"] = ask(http, "GET", "/healthz").value()
        found |= http_api.metrics(http, "gateway")
    return found


def market(weft: Weft, facts: dict[str, str]) -> dict[str, Any]:
    """Sells and buys on in the channel of the sample, and claims what was paid."""
    found: dict[str, Any] = {}
    buyer = ("--key", "net/demo0.key", "--dir", "net/demo0.key.market")
    with sample.sell(weft, readings=sample.readings(15, 20)) as seller:
        found["event of weft market sell"] = seller.ready
        found["event published"] = loosen(seller.next("published"))
        given = weft.run("--json", "market", "sample", facts["offer"], *buyer).ok()
        found["sample of the market"] = given.lines()
        what = (facts["offer"], "--max", "1000", "--limit", "10", "--csv", "bought.csv")
        bought = weft.run("--json", "market", "buy", *what, *buyer).ok()
        found["bought on"] = bought.lines()
    found["table of what was bought"] = (weft.folder / "bought.csv").read_text().split("\n")[0]
    channel = weft.value("market", "channels", "--key", "net/demo0.key")
    found["claimed of the channel"] = [channel["claimed"], channel["paid_out"]]
    return {f"market session: {place}": value for place, value in found.items()}
