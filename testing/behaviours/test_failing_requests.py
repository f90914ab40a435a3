"""A proxy fails each request of each operation that moves money, one at a time.

An undisturbed run shows the requests of an operation, and its cost. After each fault, the reported
result must agree with the ledger, and a repeat must leave the same cost. Each case runs as a plain
call, or with an id.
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

# `plain` and `ids` are the two parts of `full`.
MATRIX = os.environ.get("WEFT_MATRIX", "slice")
ID_CHOICES = {"full": (False, True), "plain": (False,), "ids": (True,)}

# Equal calls of these operations both take effect, unless the second one is a repeat. Agreement,
# name and directory identify an acceptance, a claim and a purchase, which take no id.
TAKE_IDS = ("send", "propose", "top_up", "grant")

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
    """Creates an account, and all else that the operation needs. Returns the arguments."""
    key, rust = site().new_key(FUNDS), site().rust
    call: Call = {"operation": operation, "key": key}
    if operation == "send":
        return call | {"to": site().address(partner()), "amount": 7}
    if operation == "propose":
        return call | proposal(partner())
    if operation == "grant":
        return call | {"to": site().address(partner()), "read": "lab/*"}
    if operation == "buy":
        return call | {"offer": offer(), "amount": 1_000, "directory": site().unique("purchase")}
    if operation == "claim_device":
        return call | {"name": site().client(key).add_device(site().unique("sensor")).name}
    if operation == "accept":
        return call | {"agreement": rust.call("propose", partner(), **proposal(key))}
    agreement = rust.call("propose", key, **proposal(partner()))
    rust.call("accept", partner(), agreement=agreement)
    return call | {"agreement": agreement, "amount": 500}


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


def select(operation: str, steps: list[Step], client: Adapter) -> list[tuple[Fault, bool]]:
    """The faults of this run, each with whether its call has an id."""
    takes_id = operation in TAKE_IDS
    if MATRIX != "slice":
        choices = [has_id for has_id in ID_CHOICES[MATRIX] if takes_id or not has_id]
        return [(fault, it) for step in steps for fault in faults_of(step) for it in choices]
    # In the slice, the clients share the kinds of fault and the ids among them.
    turn = site().clients.index(client)
    posts = [step for step in steps if step.route.startswith("POST")]
    if operation != "send":
        turn += len(operation)
        if takes_id and turn % 2 == 1:
            # A client gets over the other faults by itself, and then nothing is repeated.
            return [(Fault(posts[-1], "delay", is_after=True), False)]
        lost = [fault for fault in faults_of(posts[-1]) if fault.is_after]
        return [(lost[turn % len(lost)], takes_id)]
    gets = [faults_of(step) for step in steps if step not in posts]
    rotated = [faults[(turn + place) % len(faults)] for place, faults in enumerate(gets)]
    # Two neighbours are the two moments of one kind of fault.
    selected = enumerate(faults_of(posts[-1]) + rotated)
    return [(fault, (turn + place // 2) % 2 == 1) for place, fault in selected]


class FailingRequests(unittest.TestCase):
    """One test per operation."""

    def check(
        self, client: Adapter, operation: str, fault: Fault, has_id: bool, cost: tuple[int, int]
    ) -> str:
        """Runs one case, and returns the reported result."""
        call = prepare(operation) | ({"once": "id"} if has_id else {})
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
            # After a result, an equal call without an id would be a deliberate second one.
            if error or has_id or operation not in TAKE_IDS:
                self.repeat(client, call | {"node": proxy.url}, error)
        self.assertEqual(account.cost(), cost, f"after the repeat of: {error}")
        return "not reached" if not is_reached else str(error.result) if error else "applied"

    def repeat(self, client: Adapter, call: Call, error: ClientError | None) -> None:
        """Repeats the call that has ended with `error`, or with its result."""
        operation = call["operation"]
        try:
            client.call(**call)
        except ClientError as refusal:
            # The repeat of a finished acceptance, claim or purchase may be refused.
            must_succeed = operation in TAKE_IDS or (operation == "accept" and error is not None)
            if must_succeed or refusal.result == "open":
                raise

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
        if MATRIX == "ids" and operation not in TAKE_IDS:
            self.skipTest("the operation takes no id")
        partner()
        if operation == "buy":
            offer()
        results: Counter[str] = Counter()
        with ThreadPoolExecutor(WORKERS) as pool:
            observed = list(pool.map(observe, clients, [operation] * len(clients)))
            cases = [
                (
                    f"{client.name}{' with an id' if has_id else ''}: {fault}",
                    pool.submit(self.check, client, operation, fault, has_id, cost),
                )
                for client, (steps, cost) in zip(clients, observed)
                for fault, has_id in select(operation, steps, client)
            ]
            for name, case in cases:
                with self.subTest(name):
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
