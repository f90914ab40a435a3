"""A proxy fails each request of each operation that moves money, one at a time.

An undisturbed run shows the requests of an operation, and its cost. After each fault, the reported
result must agree with the ledger, and a repeat must leave the same cost.
"""

# The name of a test states its case.
# ruff: noqa: D102

from __future__ import annotations

import os
import sys
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import Any

from clients import Adapter, ClientError
from program import PATIENCE, poll
from proxy import TIMEOUT, Fault, Proxy, Step, faults_of
from site_under_test import FUNDS, site

IS_FULL = os.environ.get("WEFT_MATRIX") == "full"

# Cases that run side by side. They mostly wait for commits and delays.
WORKERS = 8

TERMS = {"min": 2, "max": 8, "pay": 5_000, "arrival_by": "3d", "start_at_loading": True}

Call = dict[str, Any]


@cache
def partner() -> str:
    """The key of the other party. Its first proposal publishes the module, which has a bond."""
    key = site().new_key(100 * FUNDS)
    site().rust.call("propose", key, **proposal(site().new_key(FUNDS)))
    return key


@cache
def offer() -> str:
    """The id of a running offer. A repeated purchase continues, so it has several chunks."""
    return str(site().sell(30, 1, site().new_key(FUNDS)).ready["offer"])


def proposal(seller: str) -> Call:
    """The arguments of a proposal to the account of this key."""
    address = site().address(seller)
    return {"terms": TERMS, "to": address, "sensor": f"{address}/trip"}


def prepare(operation: str) -> Call:
    """Creates an account, and all else that the operation needs. Returns the arguments.

    An acceptance, a claim and a purchase take no id: agreement, name and directory identify them.
    """
    key, rust = site().new_key(FUNDS), site().rust
    call: Call = {"operation": operation, "key": key}
    if operation == "send":
        return call | {"to": site().address(partner()), "amount": 7, "once": "id"}
    if operation == "propose":
        return call | proposal(partner()) | {"once": "id"}
    if operation == "grant":
        return call | {"to": site().address(partner()), "read": "lab/*", "once": "id"}
    if operation == "buy":
        return call | {"offer": offer(), "amount": 1_000, "directory": site().unique("purchase")}
    if operation == "claim_device":
        return call | {"name": site().client(key).add_device(site().unique("sensor")).name}
    if operation == "accept":
        return call | {"agreement": rust.call("propose", partner(), **proposal(key))}
    agreement = rust.call("propose", key, **proposal(partner()))
    rust.call("accept", partner(), agreement=agreement)
    return call | {"agreement": agreement, "amount": 500, "once": "id"}


class Account:
    """The changes of an account on the ledger since this object was created."""

    def __init__(self, key: str) -> None:
        self.address = site().address(key)
        self.balance = site().balance(self.address)
        self.earlier: set[str] = set()
        self.earlier = set(self.applied())

    def applied(self) -> list[str]:
        """The applied bodies. Waits for each body that the node has."""

        def is_settled() -> bool:
            account = site().get(f"/v1/accounts/{self.address}")
            return bool(account["next"] == account["consumed"])

        poll(f"the outcomes of {self.address}", is_settled)
        entries = site().get(f"/v1/accounts/{self.address}/history")["bodies"]
        return [
            entry["body"]
            for entry in entries
            if entry["outcome"]["code"] == "applied" and entry["body"] not in self.earlier
        ]

    def cost(self) -> tuple[int, int]:
        """The number of applied bodies, and the amount that has left the balance."""
        return len(self.applied()), self.balance - site().balance(self.address)


def observe(client: Adapter, operation: str) -> tuple[list[Step], tuple[int, int]]:
    """Runs an operation undisturbed, and returns its requests and its cost."""
    call = prepare(operation)
    account = Account(call["key"])
    with Proxy(site().url) as proxy:
        client.call(node=proxy.url, **call)
    return proxy.steps, account.cost()


def select(operation: str, steps: list[Step], client: Adapter) -> list[Fault]:
    """The faults of this run. In the slice, the clients share the kinds of fault among them."""
    if IS_FULL:
        return [fault for step in steps for fault in faults_of(step)]
    turn = site().clients.index(client)
    posts = [step for step in steps if step.route.startswith("POST")]
    if operation != "send":
        lost = [fault for fault in faults_of(posts[-1]) if fault.is_after]
        return [lost[(turn + len(operation)) % len(lost)]]
    gets = [faults_of(step) for step in steps if step not in posts]
    rotated = [faults[(turn + place) % len(faults)] for place, faults in enumerate(gets)]
    return faults_of(posts[-1]) + rotated


class FailingRequests(unittest.TestCase):
    """One test per operation."""

    def check(self, client: Adapter, operation: str, fault: Fault, cost: tuple[int, int]) -> str:
        """Runs one case, and returns the reported result."""
        call = prepare(operation)
        account = Account(call["key"])
        with Proxy(site().url) as proxy:
            proxy.arm(fault)
            error = None
            try:
                client.call(node=proxy.url, timeout=TIMEOUT, **call)
            except ClientError as failure:
                error = failure
            # The number of polls differs between runs.
            is_reached = fault.step in proxy.steps
            self.assertTrue(not is_reached or proxy.delivered.wait(PATIENCE))
            proxy.arm(None)
            self.check_result(error, account, cost)
            try:
                client.call(node=proxy.url, **call)
            except ClientError as refusal:
                # Without an id, the repeat of a finished operation may be refused.
                if "once" in call or refusal.result == "open":
                    raise
        self.assertEqual(account.cost(), cost, f"after the repeat of: {error}")
        return "not reached" if not is_reached else str(error.result) if error else "applied"

    def check_result(
        self, error: ClientError | None, account: Account, cost: tuple[int, int]
    ) -> None:
        """Compares a reported result with the ledger."""
        if error is None:
            self.assertEqual(account.cost(), cost, "reported as applied")
        elif error.result is None:
            # The registration of an account is a body too, but moves no money.
            self.assertEqual(account.cost()[1], 0, f"reported as not sent: {error}")
        elif error.result == "open":
            self.assertIsNotNone(error.body, error)
        else:
            self.assertEqual(error.body in account.applied(), error.result == "applied", error)

    def run_matrix(self, operation: str, clients: list[Adapter]) -> None:
        """Discovers and runs the cases of an operation."""
        partner()
        if operation == "buy":
            offer()
        results: Counter[str] = Counter()
        with ThreadPoolExecutor(WORKERS) as pool:
            observed = list(pool.map(observe, clients, [operation] * len(clients)))
            cases = [
                (client, fault, pool.submit(self.check, client, operation, fault, cost))
                for client, (steps, cost) in zip(clients, observed)
                for fault in select(operation, steps, client)
            ]
            for client, fault, case in cases:
                with self.subTest(f"{client.name}: {fault}"):
                    results[case.result()] += 1
        print(f"\n{operation}: {len(cases)} cases, {dict(results)}", file=sys.stderr)
        self.assertTrue(all(bodies > 0 for _, (bodies, _) in observed))
        self.assertLess(results["not reached"], len(cases) / 2)

    def test_payment(self) -> None:
        self.run_matrix("send", site().clients)

    def test_proposal(self) -> None:
        self.run_matrix("propose", site().complete)

    def test_acceptance(self) -> None:
        self.run_matrix("accept", site().complete)

    def test_top_up(self) -> None:
        self.run_matrix("top_up", site().complete)

    def test_purchase(self) -> None:
        self.run_matrix("buy", site().complete)

    def test_device_claim(self) -> None:
        self.run_matrix("claim_device", site().complete)

    def test_grant(self) -> None:
        self.run_matrix("grant", site().complete)
