"""Behaviours that all four clients share: names, private streams, keys, results and repeats."""

# The name of a test states its case.
# ruff: noqa: D102

from __future__ import annotations

import re
import shutil
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial, wraps
from typing import TYPE_CHECKING, Any

import weft_client
from clients import REFUSED, USAGE, Adapter, ClientError
from network import ROOT
from program import PATIENCE, poll
from proxy import DELAY, TIMEOUT, Fault, Proxy, Step
from site_under_test import EXAMPLES, FUNDS, site

if TYPE_CHECKING:
    from collections.abc import Callable


def for_each_client(case: Callable[[Any, Adapter], None]) -> Callable[[Any], None]:
    """Runs a case for the four clients, side by side."""

    @wraps(case)
    def run(test: unittest.TestCase) -> None:
        with ThreadPoolExecutor(len(site().clients)) as pool:
            runs = {client.name: pool.submit(case, test, client) for client in site().clients}
        for name, ended in runs.items():
            with test.subTest(name):
                ended.result()

    return run


def error_of(client: Adapter, operation: str, key: str, **arguments: Any) -> ClientError:
    """The error of a call that must fail."""
    try:
        value = client.call(operation, key, **arguments)
    except ClientError as error:
        return error
    raise AssertionError(f"{operation} gave {value!r} in place of an error")


def await_texts(key: str, stream: str, texts: list[str], **arguments: Any) -> None:
    """Waits until a stream has these readings."""

    def has_texts() -> bool:
        with suppress(ClientError):
            return bool(site().rust.call("read", key, stream=stream, **arguments) == texts)
        return False

    poll(f"{texts} in {stream}", has_texts)


class Names(unittest.TestCase):
    """A name means one sensor, and a private stream gives its readings or an error."""

    owner: str
    stranger: str
    reader: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.owner, cls.stranger, cls.reader = (site().new_key(funds) for funds in (FUNDS, 0, 0))
        post = partial(site().rust.call, "post")
        post(cls.stranger, stream="box-7/temp", text="99")
        post(cls.stranger, stream="unpublished", text="1")
        post(cls.owner, stream="unpublished", text="2")
        new = partial(site().weft.value, "device", "new", "--claim", "--key", cls.owner)
        site().upload("box-7/temp", new("box-7")["token"], "4")
        site().upload(
            "lab/co2", new("lab", "--private", "--listen", site().readers)["token"], "415"
        )
        await_texts(cls.reader, "box-7/temp", ["99", "4"], issuer="all")
        await_texts(cls.owner, "lab/co2", ["415"])

    @for_each_client
    def test_published_name_beats_a_stranger_who_posted_first(self, client: Adapter) -> None:
        for key in self.owner, self.reader:
            self.assertEqual(client.call("read", key, stream="box-7/temp"), ["4"])

    @for_each_client
    def test_full_name_selects_the_device_of_its_owner(self, client: Adapter) -> None:
        stream = f"{site().address(self.owner)}/box-7/temp"
        self.assertEqual(client.call("read", self.stranger, stream=stream), ["4"])

    @for_each_client
    def test_issuer_is_a_device_name_or_an_address(self, client: Adapter) -> None:
        for issuer, text in ("box-7", "4"), (site().address(self.stranger), "99"):
            texts = client.call("read", self.owner, stream="box-7/temp", issuer=issuer)
            self.assertEqual(texts, [text])

    @for_each_client
    def test_ambiguous_name_lists_the_candidates(self, client: Adapter) -> None:
        error = error_of(client, "read", self.reader, stream="unpublished")
        self.assertEqual(error.code, "ambiguous")
        for key in self.owner, self.stranger:
            self.assertIn(site().address(key), error.text)

    @for_each_client
    def test_private_stream_opens_for_its_owner(self, client: Adapter) -> None:
        if client in site().complete:
            self.assertEqual(client.call("read", self.owner, stream="lab/co2"), ["415"])
            return
        for operation, stream in ("read", "lab/co2"), ("read", "lab/*"), ("follow", "lab/co2"):
            self.assertEqual(error_of(client, operation, self.owner, stream=stream).code, "sealed")

    @for_each_client
    def test_private_stream_is_sealed_for_a_stranger(self, client: Adapter) -> None:
        if client is site().command_line:
            # The released command succeeds, and shows the public record as a sealed batch.
            shown = site().weft.run("read", "lab/co2", "--key", self.stranger).ok()
            self.assertIn(b"sealed", shown.out)
            return
        error = error_of(client, "read", self.stranger, stream="lab/co2")
        self.assertEqual((error.kind, error.code), (REFUSED, "sealed"))


class Keys(unittest.TestCase):
    """A key file is one account, whichever programs use it."""

    @for_each_client
    def test_posts_beside_a_command_lose_nothing(self, client: Adapter) -> None:
        key, stream = site().new_key(), site().unique("shared")
        texts = [str(number) for number in range(6)]

        def post(poster: Adapter, part: list[str]) -> None:
            for text in part:
                poster.call("post", key, stream=stream, text=text)

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(post, (client, site().command_line), (texts[:3], texts[3:])))
        self.assertCountEqual(client.call("read", key, stream=stream), texts)

    @for_each_client
    def test_rotated_key_is_the_same_account(self, client: Adapter) -> None:
        old, new, stream = site().new_key(), site().new_key(), site().unique("rotated")
        address = client.call("address", old)
        client.call("post", old, stream=stream, text="1")
        site().weft.run("rotate", "--key", old, "--to", new).ok()
        self.assertEqual(client.call("address", new), address)
        client.call("post", new, stream=stream, text="2")
        self.assertEqual(client.call("read", new, stream=stream, issuer=address), ["1", "2"])

    @for_each_client
    def test_dilithium_key_signs_or_is_named(self, client: Adapter) -> None:
        key = site().unique("draft") + ".key"
        site().weft.run("key", "new", "--scheme", "dilithium2", key).ok()
        if client in site().complete:
            self.assertEqual(client.call("address", key), site().address(key))
            return
        error = error_of(client, "post", key, stream="draft", text="1")
        self.assertEqual((error.kind, error.code), (USAGE, "unsupported"))
        self.assertIn("dilithium2", error.text)


class Results(unittest.TestCase):
    """A result is applied, refused or open."""

    @for_each_client
    def test_refused_reading_is_reported(self, client: Adapter) -> None:
        key, stream = site().new_key(), site().unique("twice")
        client.call("post", key, stream=stream, text="1")
        copy = shutil.copy(key, f"copy-of-{key}")
        with Proxy(site().url) as proxy:
            # A second machine takes the sequence number while the reading is on its way.
            proxy.before_post = partial(site().rust.call, "post", copy, stream=stream, text="2")
            error = error_of(client, "post", key, node=proxy.url, stream=stream, text="3")
        self.assertEqual((error.kind, error.code, error.result), (REFUSED, "seq_used", "refused"))
        self.assertEqual(client.call("read", key, stream=stream), ["1", "2"])

    @for_each_client
    def test_payment_is_applied_refused_or_open(self, client: Adapter) -> None:
        key, to = site().new_key(2 * FUNDS), site().address(site().new_key())
        client.call("send", key, to=to, amount=FUNDS)
        self.assertEqual(site().balance(to), FUNDS)
        error = error_of(client, "send", key, to=to, amount=FUNDS + 1)
        self.assertEqual((error.code, error.result), ("insufficient", "refused"))
        with Proxy(site().url) as proxy:
            proxy.before_post = partial(time.sleep, DELAY)
            error = error_of(client, "send", key, node=proxy.url, timeout=TIMEOUT, to=to, amount=7)
            self.assertEqual((error.kind, error.code, error.result), (REFUSED, "late", "open"))
            poll("the open payment", lambda: site().balance(to) == FUNDS + 7)
        self.assertEqual(site().get(f"/v1/bodies/{error.body}")["body"], error.body)

    @for_each_client
    def test_id_pays_once_in_all_clients(self, client: Adapter) -> None:
        key, to = site().new_key(FUNDS), site().address(site().new_key(FUNDS))
        body = client.call("send", key, to=to, amount=7, once="invoice 1")
        for other in site().clients:
            self.assertEqual(other.call("send", key, to=to, amount=7, once="invoice 1"), body)
        error = error_of(client, "send", key, to=to, amount=8, once="invoice 1")
        self.assertEqual((error.kind, error.code), (USAGE, "id_used"))
        self.assertEqual(site().balance(to), FUNDS + 7)


class Repeats(unittest.TestCase):
    """An equal call continues the one whose result never arrived. Each other one pays."""

    @staticmethod
    def payment() -> dict[str, Any]:
        """The arguments of a payment between new accounts. The receiver has `FUNDS`."""
        key, to = site().new_key(2 * FUNDS), site().address(site().new_key())
        site().client(key).send(to, FUNDS)
        return {"operation": "send", "key": key, "to": to, "amount": 7}

    def leave_open(self, client: Adapter, payment: dict[str, Any]) -> str | None:
        """Ends a payment before its result, and returns its body."""
        error = error_of(client, timeout=0, **payment)
        self.assertEqual(error.result, "open")
        return error.body

    def assert_paid(self, payment: dict[str, Any], count: int) -> None:
        self.assertEqual(site().balance(payment["to"]), FUNDS + count * payment["amount"])

    @for_each_client
    def test_each_client_continues_an_unanswered_call(self, client: Adapter) -> None:
        payment = self.payment()
        for other in site().clients:
            body = self.leave_open(client, payment)
            self.assertEqual(other.call(**payment), body, other.name)
        self.assert_paid(payment, len(site().clients))

    @for_each_client
    def test_again_pays_beside_an_unanswered_call(self, client: Adapter) -> None:
        payment = self.payment()
        body = self.leave_open(client, payment)
        self.assertNotEqual(client.call(again=True, **payment), body)
        self.assertEqual(client.call(**payment), body)
        # That call has delivered the result, so the next one is another payment.
        self.assertNotEqual(client.call(**payment), body)
        self.assert_paid(payment, 3)

    @for_each_client
    def test_equal_calls_beside_a_waiting_one_all_pay(self, client: Adapter) -> None:
        payment, others = self.payment(), site().clients
        outcome = Step("GET /v1/bodies/*", 1)
        with Proxy(site().url) as proxy, ThreadPoolExecutor(1 + len(others)) as pool:
            proxy.arm(Fault(outcome, "delay", is_after=False))
            calls = [pool.submit(client.call, node=proxy.url, **payment)]
            poll("the wait for the outcome", lambda: outcome in proxy.steps)
            calls += [pool.submit(other.call, **payment) for other in others]
        self.assertEqual(len({call.result() for call in calls}), len(calls))
        self.assert_paid(payment, len(calls))

    @for_each_client
    def test_old_unanswered_call_refuses_one_equal_call(self, client: Adapter) -> None:
        payment = self.payment()
        with Proxy(site().url) as proxy:
            proxy.before_post = partial(time.sleep, DELAY)
            body = error_of(client, node=proxy.url, timeout=TIMEOUT, **payment).body
            poll("the open payment", lambda: site().balance(payment["to"]) > FUNDS)
            proxy.clock_lead = 3_700
            error = error_of(client, node=proxy.url, **payment)
        self.assertEqual((error.kind, error.code, error.result), (REFUSED, "repeated", None))
        self.assertIn(str(body), error.text)
        self.assertNotEqual(client.call(**payment), body)
        self.assert_paid(payment, 2)


class Ranges(unittest.TestCase):
    """The libraries prove the same complete log."""

    def test_ended_count_has_one_statement(self) -> None:
        key, stream = site().new_key(FUNDS), site().unique("counted")
        client = site().client(key)
        [count] = client.count_streams(stream)
        client.post_many(stream, [4.5, "warm"])
        client.flush()
        client.range_proof(stream)
        [ended] = client.end_counts(stream)
        self.assertEqual((ended.id, ended.readings, client.counts(stream)), (count.id, 2, [ended]))
        file = client.range_proof(stream)
        proven = weft_client.verify_range(file, client.genesis(), issuer=count.issuer)
        self.assertEqual((proven.since, proven.until), (count.provable_since, ended.end))
        self.assertEqual([reading.value for reading in proven.readings], [4.5, None])
        stated = [proven.statement, [reading.text for reading in proven.readings]]
        self.assertEqual(site().typescript.call("prove_range", key, stream=stream), stated)
        verify = partial(weft_client.verify_range, trust="net/genesis.toml")
        self.assertRaises(weft_client.ProofError, verify, file.replace(b"warm", b"cold"))
        self.assertRaises(weft_client.ProofError, verify, file, since=count.start)


class Abilities(unittest.TestCase):
    """A client that lacks an operation says so, and the examples of the library work."""

    def test_typescript_has_or_refuses_each_operation_of_the_library(self) -> None:
        sources = "".join(path.read_text() for path in ROOT.glob("client/sdk/src/client/*.rs"))
        methods = "".join(re.findall(r"^impl Client \{.*?^\}", sources, re.DOTALL | re.MULTILINE))
        operations = set(re.findall(r"(?<!hidden\)\])\n    pub async fn (\w+)", methods))
        present = (
            "address balance balance_of buy flush follow post post_batches post_many proof read "
            "range_proof send series streams offers quote refund statement bill"
        )
        # The options of `offers` are the search.
        present += " search_offers subscribe"
        self.assertLess(set(present.split()), operations)
        key = site().new_key()
        for operation in sorted(operations - set(present.split())):
            with self.subTest(operation):
                error = error_of(site().typescript, operation, key)
                self.assertEqual((error.kind, error.code), (USAGE, "unsupported"))

    def test_typescript_refuses_keys_outside_of_files(self) -> None:
        for key in "agent:key.sock", "credential:key", "pkcs11:object=key":
            self.assertEqual(error_of(site().typescript, "address", key).code, "unsupported")

    def test_examples_of_the_library(self) -> None:
        buyer, seller = site().new_key(FUNDS), site().new_key(FUNDS)

        def run(name: str, *arguments: str) -> str:
            environment = {**site().weft.environment, "WEFT_KEY": buyer}
            command = [str(EXAMPLES / name), *arguments]
            return subprocess.check_output(command, env=environment, text=True, timeout=PATIENCE)

        self.assertRegex(run("readings"), r"^read 21.4\nread 21.6\nfollowed 21.9 at ")
        for result in "^paid", "^already paid":
            self.assertRegex(run("pay", site().address(seller), "7", "2041"), result)
        self.assertEqual(site().balance(site().address(seller)), FUNDS + 7)
        self.assertIn("the agreement is Active", run("agreement", buyer, seller))

        # A program that selects no receiver of notes still tells its user.
        newcomer = {**site().weft.environment, "HOME": str(site().weft.folder / "newcomer")}
        command = [str(EXAMPLES / "readings")]
        ended = subprocess.run(
            command, env=newcomer, capture_output=True, text=True, timeout=PATIENCE, check=True
        )
        self.assertIn("created a key in", ended.stderr)
