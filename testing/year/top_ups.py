"""The payment hook of the farm: its limit returns after a day, and it forgets no payment id."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from program import StepError, ask

if TYPE_CHECKING:
    from program import Weft

# Each credit uses the whole limit.
LIMIT = 2_000


class TopUps:
    """A provider that reports two payments at each check, and repeats all earlier ones."""

    def __init__(self, owner: Weft, url: str, customer: Weft) -> None:
        self.owner = owner
        self.url = url
        self.token = owner.value("market", "hook", "--limit", str(LIMIT))["token"]
        customer.run("key", "new", "customer.key").ok()
        self.address = customer.value("address", "--public", "--key", "customer.key")["address"]
        self.states: dict[str, str] = {}
        self.credited_on = -2.0

    def check(self, day: float) -> None:
        """The first payment of a day is credited, and the second one waits."""
        for name, state in self.states.items():
            self.report(name, state)
        if day - self.credited_on > 1.1:
            self.credited_on = day
            self.report(f"first-{day:.0f}", "credited")
            self.report(f"second-{day:.0f}", "waiting")
            self.owner.run("market", "credits", "decline", f"second-{day:.0f}").ok()
            self.states[f"second-{day:.0f}"] = "declined"
        balance = int(self.owner.value("balance", self.address)["balance"])
        if balance != LIMIT * list(self.states.values()).count("credited"):
            raise StepError(f"the customer has {balance} after {self.states}")

    def report(self, name: str, state: str) -> None:
        """Fails unless the payment gets this state."""
        body = json.dumps({"id": name, "to": self.address, "amount": LIMIT}).encode()
        headers = {"Authorization": f"Bearer {self.token}"}
        answer = ask(self.url, "POST", "/site/v1/credits", headers, body)
        if json.loads(answer.body).get("state") != state:
            raise StepError(f"the top-up {name} is not {state}: {answer}")
        self.states[name] = state
