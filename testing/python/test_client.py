"""Quick tests: each call of the Python package, on one network."""

from __future__ import annotations

import asyncio
import ctypes
import fcntl
import json
import logging
import shutil
import signal
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from itertools import islice
from pathlib import Path
from subprocess import PIPE, Popen
from typing import Any
from unittest.mock import patch
from urllib.error import HTTPError

import weft_client as weft
from network import ROOT, Network
from program import PATIENCE, Server, ask, free_port, poll

FUNDED = "weft-dev/demo0.key"


class ClientTest(unittest.TestCase):
    """Each test has its own streams."""

    net: Network
    dev: Server
    client: weft.Client

    @classmethod
    def setUpClass(cls) -> None:
        """Starts the network."""
        logging.getLogger("weft_client").addHandler(logging.NullHandler())
        cls.net = Network()
        cls.addClassCleanup(cls.net.close)
        cls.dev = cls.net.start_dev()
        cls.client = cls.net.client(FUNDED)
        cls.client.proof(cls.client.post("first", 1))

    def followed(self, stream: str, count: int, after: str = "0") -> list[weft.FollowedReading]:
        """The next readings after a cursor."""
        return list(islice(self.client.follow(stream, after=after, timeout=PATIENCE), count))

    def test_values(self) -> None:
        """Each type reads back with its digits and its time, in all three forms."""
        values: list[Any] = [21.5, 2**64 + 1, Decimal("0.10"), True, "ü", b"\xff", {"a": {"b": 1}}]
        start = datetime(2024, 3, 1, tzinfo=timezone(timedelta(hours=2)))
        times = [start + timedelta(milliseconds=step) for step in range(len(values))]
        self.client.post_many("types/v", values[:2], times=times[:2])
        posted = self.client.post_many("types/v", values[2:], times=times[2:], batch=True)
        self.assertEqual(posted, posted[:1] * 5)
        fields = [*({"v": one} for one in (21.5, 2**64 + 1, 0.1, 1, "ü")), {}, {"a.b": 1}]
        for readings in self.followed("types/*", len(values)), self.client.read("types/v"):
            self.assertEqual([(r.time, r.values) for r in readings], list(zip(times, fields)))
        [binary] = self.client.read("types/#", since=times[5], until=times[6].timestamp())
        self.assertEqual(binary.data, b"\xff")
        self.assertEqual([one.readings for one in self.client.streams("types/*")], [len(values)])
        table = self.client.table("types/v").to_pydict()
        self.assertEqual((table["time"], table["a.b"]), (times, [None] * 6 + [1.0]))
        self.assertEqual(table["v"][:3], ["21.5", str(2**64 + 1), "0.10"])
        self.assertEqual(self.client.table("types/v", since=timedelta(hours=1)).num_rows, 0)

    def test_follow(self) -> None:
        """A follower resumes inside of a batch and of a large commit, and hides other issuers."""
        now, size = int(time.time()), 700
        rows = [{"n": "x", "t": now - 9_000 + n, "v": n} for n in range(4 * size)]
        live = self.client.follow("packs", timeout=PATIENCE)
        packs = [rows[first : first + size] for first in range(0, len(rows), size)]
        self.client.proof(self.client.post_many("packs", packs)[-1])
        self.client.proof(self.net.client().post("packs", -1))
        self.client.post("packs", len(rows))
        readings = list(islice(live, len(rows) + 1))
        self.assertEqual([one.value for one in readings], list(range(len(rows) + 1)))
        for at in (0, size - 1, len(rows) - 1):
            self.assertEqual(self.followed("packs", 1, readings[at].cursor), [readings[at + 1]])
        self.assertEqual(list(self.client.follow("packs", timeout=0)), [])

    def test_shared_key(self) -> None:
        """Threads, tasks and commands use each sequence once, and tasks keep their order."""

        async def tasks() -> list[int]:
            client = weft.AsyncClient([f"127.0.0.1:{free_port()}", self.net.url], key=FUNDED)
            posted = await asyncio.gather(*(client.post("tasks", n) for n in range(5)))
            readings = client.follow("tasks", after="0", timeout=PATIENCE)
            self.assertEqual([(await readings.__anext__()).value for _ in posted], [0, 1, 2, 3, 4])
            return [one.sequence for one in posted]

        command = f"post shared --data 1 --key {FUNDED}".split()
        with ThreadPoolExecutor(6) as pool:
            commands = pool.map(lambda _: self.net.weft.value(*command)["sequence"], range(3))
            threads = pool.map(lambda n: self.client.post("shared", n).sequence, range(3))
            sequences = [*asyncio.run(tasks()), *commands, *threads]
        self.assertEqual(len(set(sequences)), 11)

    def test_killed_command(self) -> None:
        """The sequence of a body is on disk while the command that sent the body still runs."""
        weft.create_key("killed.key")
        command = [
            str(self.net.weft.program),
            *f"post killed - --key killed.key --node {self.net.url}".split(),
        ]
        with Popen(command, stdin=PIPE, stdout=PIPE, stderr=PIPE, bufsize=0) as running:
            assert running.stdin and running.stdout
            running.stdin.write(b"1\n2\n")
            list(islice(running.stdout, 2))
            running.kill()
        self.assertEqual([*json.loads(Path("killed.key.next").read_text()).values()], [2])

    def test_interrupt(self) -> None:
        """Ctrl-C ends a call that waits in the library, and a cancelled call posts nothing."""
        calls = [f"Client(key={FUNDED!r}).post('cancelled', 1)"]
        calls.append(f"import asyncio; asyncio.run(Async{calls[0]})")
        # A shell starts its background jobs with this signal ignored.
        handler = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)"
        with Path(f"{FUNDED}.next").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            for program in [self.net.python(f"{handler}\n{call}") for call in calls]:
                assert program.stderr
                self.assertIn("waiting for another command", program.stderr.readline())
                program.send_signal(signal.SIGINT)
                self.assertIn("KeyboardInterrupt", program.communicate(timeout=PATIENCE)[1])
            post = weft.AsyncClient(self.net.url, key=FUNDED).post("cancelled", 2)
            self.assertRaises(asyncio.TimeoutError, asyncio.run, asyncio.wait_for(post, 0.2))
        self.client.post("cancelled", 3)
        self.client.flush()
        self.assertEqual(self.followed("cancelled", 1)[0].value, 3)

    def test_payment_and_proof(self) -> None:
        """A payment arrives with each digit, and its proof fails after a change."""
        weft.create_key("~/payee.key")
        payee, faucet = self.net.client("~/payee.key"), self.net.client("weft-dev/faucet.key")
        amount = faucet.balance() // 2 + 1
        paid = faucet.send(payee.address(), amount, reference="rent", once="May")
        self.assertEqual(faucet.send(payee.address(), amount, once="May"), paid)
        self.assertRaises(weft.UsageError, faucet.send, payee.address(), 1, once="May")
        with self.assertRaises(weft.RefusedError) as refused:
            faucet.send(payee.address(), amount, once="June")
        self.assertEqual(refused.exception.result, "refused")
        hasty = weft.Client(self.net.url, key="weft-dev/faucet.key", timeout=0)
        with self.assertRaises(weft.RefusedError) as late:
            hasty.send(faucet.address(), 1, once="July")
        self.assertEqual(late.exception.result, "open")
        self.assertEqual(faucet.send(faucet.address(), 1, once="July").body, late.exception.body)
        proof = faucet.proof(paid)
        self.assertEqual(payee.balance(), amount)
        Path("rent.proof").write_bytes(proof)
        self.net.weft.run("verify", "rent.proof", "--committee", "weft-dev/genesis.toml").ok()
        proven, genesis = weft.verify("rent.proof", "weft-dev/genesis.toml"), payee.genesis()
        self.assertTrue(proven.applied)
        self.assertEqual(proven.payload["outputs"], [[payee.address(), str(amount)]])
        self.assertEqual(weft.verify(proof, genesis), proven)
        unpaid = weft.verify(faucet.proof(str(refused.exception.body)), genesis)
        self.assertEqual((unpaid.applied, unpaid.payload), (False, {"kind": "transfer"}))
        for at in range(0, len(proof), 61):
            changed = proof[:at] + bytes([proof[at] ^ 1]) + proof[at + 1 :]
            self.assertRaises(weft.ProofError, weft.verify, changed, genesis)

    def test_interrupted_payment(self) -> None:
        """A result that the library has is not delivered before the program has it too."""
        weft.create_key("payer.key")
        payer = self.net.client("payer.key")
        self.client.send(payer.address(), 100_000)
        to = self.client.address()
        payer.send(to, 1)
        # The note of a repeat comes when the payment is final, and just before its result.
        setup = (
            "import asyncio, logging, os\n"
            "def interrupt(note):\n"
            "    if 'whose result never arrived' in note.getMessage(): {}\n"
            "logging.getLogger('weft_client').addFilter(interrupt)\n"
        )
        send = f"Client(key='payer.key').send({to!r}, 7)"
        with self.assertRaises(weft.RefusedError) as late:
            weft.Client(self.net.url, key="payer.key", timeout=0).send(to, 7)
        for action, call, error in (
            ("raise KeyboardInterrupt", send, "KeyboardInterrupt"),
            ("asyncio.current_task().cancel()", f"asyncio.run(Async{send})", "CancelledError"),
            ("os.kill(os.getpid(), 9)", send, ""),
        ):
            program = self.net.python(setup.format(action) + call)
            self.assertIn(error, program.communicate(timeout=PATIENCE)[1])
            self.assertNotEqual(program.returncode, 0, action)
        with self.assertLogs("weft_client") as notes:
            self.assertEqual(payer.send(to, 7).body, late.exception.body)
        self.assertIn("for a second one, pass `again`", notes.output[-1])
        # A program that ends at once has got its result.
        for call in f"asyncio.run(Async{send})", send:
            self.assertEqual(self.net.python(f"import asyncio\n{call}").wait(PATIENCE), 0)
        payer.send(to, 7)
        self.assertEqual(payer.balance(), 100_000 - 1 - 4 * 7)

    def test_errors(self) -> None:
        """Each failure has its class and its code."""
        client, own = self.client, self.client.address()
        cases: list[tuple[type[weft.WeftError], str, Callable[[], object]]] = [
            (weft.UsageError, "usage", lambda: client.post("bad", float("nan"))),
            (weft.UsageError, "usage", lambda: client.post("bad", "x" * 100_000)),
            (weft.UsageError, "usage", lambda: client.post("bad", 1, time="03/04/2026")),
            (weft.UsageError, "usage", lambda: client.post_many("bad", "21.5")),
            (weft.UsageError, "usage", lambda: client.post_many("bad", [1, 2], times=["1h"])),
            (weft.UsageError, "usage", lambda: client.send(own, 2**64)),
            (weft.UsageError, "usage", lambda: client.send(own, 1, once="May", again=True)),
            (weft.UsageError, "usage", lambda: client.follow("bad", after="17")),
            (weft.NotFoundError, "not_found", lambda: list(client.read("bad"))),
            (weft.RefusedError, "insufficient", lambda: client.send(own, client.balance() + 1)),
            (weft.UnreachableError, "unreachable", weft.Client(f"127.0.0.1:{free_port()}").streams),
        ]
        for number, (kind, code, call) in enumerate(cases):
            with self.subTest(number):
                with self.assertRaises(kind) as raised:
                    call()
                self.assertEqual(raised.exception.code, code)

    def test_buy(self) -> None:
        """An unfinished chunk comes again, and a raised limit continues. A chunk costs 600."""
        seller = self.net.sell(30, price=100)
        [offer] = self.client.offers("paid/count")
        for limit, count, values in (
            (1_500, 2, range(2)),
            (2_400, 17, range(17)),
            (2_400, 99, range(15, 20)),
            (2_400, 99, range(0)),
        ):
            bought = islice(self.client.buy(offer, limit, first_chunk=0), count)
            self.assertEqual([one.value for one in bought], list(values))
        # A rest that buys no chunk ends the command with 4, and a raised limit continues.
        command = f"market buy {offer.id} --from 0 --dir command --key {FUNDED} --max".split()
        for limit, code, count in ((1_000, 4, 5), (1_000, 4, 0), (1_800, 0, 10)):
            ended = self.net.weft.run(*command, str(limit))
            self.assertEqual((ended.code, len(ended.out.splitlines())), (code, count))
        # A channel without a rest is not resumed. The next one starts after the bought chunks.
        for limit, values in ((1_200, range(10)), (2_400, range(10, 20))):
            readings = self.client.buy(offer, limit, first_chunk=0, directory="exact")
            self.assertEqual([one.value for one in readings], list(values))
        seller.process.terminate()
        self.assertEqual(seller.next("summary")["ticks"], "66")
        self.assertEqual([one.value for one in self.client.read("paid/count")], list(range(20)))
        shutil.rmtree("home/.local/share/weft/market")
        self.assertRaisesRegex(weft.RefusedError, "sealed", self.client.table, "paid/count")
        self.client.post("paid/open", 1)
        with self.assertLogs("weft_client") as notes:
            self.assertEqual(self.followed("paid/*", 1)[0].stream, "paid/open")
        self.assertIn("sealed paid/count", str(notes.output))

    def test_buy_period(self) -> None:
        """A search finds the offer, a period is paid once, and the statement has the payment."""
        seller = self.net.client("weft-dev/demo2.key")
        place, listen = (52.5, 13.4), "127.0.0.1:0"
        with seller.sell("roof/air", 3, per="net-reading", place=place, listen=listen) as sale:
            for hour in range(20):
                sale.publish({"temp": hour}, time=f"2026-01-01T{hour:02}:00Z")
            [offer] = self.client.offers(words="roof", near=(52.4, 13.1))
            self.assertEqual(offer.place, (52.5, 13.4))
            poll("the chunks", lambda: self.client.quote(offer).readings == 20)
            for _ in range(2):
                bought = self.client.buy(offer, 1_000, since="2026-01-01", directory="period")
                self.assertEqual([one.value for one in bought], list(range(20)))
            self.assertEqual(self.client.quote(offer, directory="period"), weft.Quote(20, 0, 0, 60))
            self.assertEqual(self.client.refund(offer, directory="period"), [])
        statement = self.client.statement()
        changes = sum(entry.change for entry in statement.entries)
        self.assertEqual(statement.opening + changes, statement.closing)
        channel = self.client.statement(cause="channel").entries[-1].id
        paid = [it.amount for it in statement.entries if (it.id, it.kind) == (channel, "debit")]
        self.assertEqual(sum(paid), 60)
        rows = self.client.bill(directory="period").rows
        self.assertEqual({(row.side, row.partner) for row in rows}, {("bought", offer.seller)})
        self.assertEqual(sum(row.amount - row.unconfirmed for row in rows), 60)

    def test_subscribe(self) -> None:
        """Both clients continue one subscription, which logs its notes and returns its deposit."""
        poll("offers", lambda: sum("telemetry/" in it.stream for it in self.client.offers()) == 3)
        [demo] = self.client.offers("telemetry/paid")
        terms: dict[str, Any] = {"seller": demo.seller, "max_price": demo.price, "limit": 1}
        terms["directory"] = "subscribed"
        # The demo sells three streams, and each needs a deposit.
        with self.assertRaisesRegex(weft.RefusedError, "`budget` to at least 3000"):
            next(self.client.subscribe("telemetry/#", budget=999, **terms))
        with self.assertLogs("weft_client") as notes:
            first = list(self.client.subscribe("+/paid", budget=5_000, **terms))
        self.assertIn('following "telemetry/paid"', str(notes.output))

        async def resume() -> list[int]:
            client = weft.AsyncClient(self.net.url, key=FUNDED)
            readings = client.subscribe("+/paid", budget=5_000, refund=True, **terms)
            return [one.chunk async for one in readings]

        self.assertEqual(asyncio.run(resume())[0], first[-1].chunk + 1)
        self.assertEqual(self.client.statement(cause="channel").entries[-1].kind, "refund")

    def test_private_stream(self) -> None:
        """A Grant opens a private stream for its reader alone."""
        owner = self.net.weft
        token = owner.value(*f"device new vault --claim --private --key {FUNDED}".split())["token"]
        gateway, login = self.dev.ready["gateway"]["http"], {"Authorization": f"Bearer {token}"}
        poll("the gateway", lambda: ask(gateway, "POST", "/up/vault/t", login, b"4.5").status < 300)
        for key in ("reader.key", "stranger.key"):
            weft.create_key(key)
        reader, stranger = self.net.client("reader.key"), self.net.client("stranger.key")
        given = self.client.grant(
            "vault", reader.address(), read="vault/#", since="all", until=timedelta(1)
        )
        share = given.share
        self.assertEqual([(one.id, one.scope) for one in reader.grants()], [(given.id, "vault/*")])

        def values() -> list[float | None]:
            with suppress(weft.NotFoundError, weft.UnreachableError):
                return [one.value for one in reader.read("vault/t", share=share)]
            return []

        poll("the private reading", lambda: values() == [4.5])
        self.assertRaises(weft.RefusedError, list, stranger.read("vault/t", share=share))
        [first] = self.followed("vault/*", 1)
        live = reader.follow("vault/t", after=first.cursor, share=share, timeout=PATIENCE)
        ask(gateway, "POST", "/up/vault/t", login, b"4.6")
        self.assertEqual([first.value, next(live).value], [4.5, 4.6])
        self.client.revoke(given)
        with self.assertRaises(weft.RefusedError) as raised:
            reader.follow("vault/t", share=share)
        self.assertEqual((raised.exception.code, reader.grants()), ("sealed", []))
        later = self.client.grant("vault", reader.address(), read="vault/#")
        self.assertIsNotNone(reader.grants()[0].since)
        self.assertEqual(list(reader.read("vault/t", share=later.share)), [])
        self.client.revoke(later)
        with self.assertRaisesRegex(weft.UsageError, "deletes its private readings"):
            self.client.retire_device("vault")

    def test_agreement(self) -> None:
        """A trip runs from its proposal to a settlement, and a warning stops an acceptance."""
        buyer, seller = self.client, self.net.client("weft-dev/demo2.key")
        terms = {"min": 2, "max": 8.5, "pay": 5_000, "arrival_by": timedelta(days=3)}
        others: dict[str, Any] = {"to": seller.address(), "sensors": f"{seller.address()}/trip"}
        for wrong, cause in ({"alow": "1h"}, "alow"), ({"pay": None}, "pay"), ({"max": 1}, "`min`"):
            with self.assertRaisesRegex(weft.UsageError, cause):
                buyer.propose("cold-chain", {**terms, **wrong}, **others)
        trip = buyer.propose("cold-chain", {**terms, "start_at_loading": True}, **others)
        self.assertEqual((trip.status, trip.sources[0].key_holder_role), ("proposed", "seller"))
        self.assertRaisesRegex(weft.RefusedError, "no arbiter", seller.accept, trip)
        self.assertEqual(seller.accept(trip.id[:8], despite_warnings=True).status, "active")
        seller.say(trip, "loaded")
        self.assertEqual(seller.report(trip, 4.1).steps[0][0], "reading")
        buyer.top_up(trip, 500)
        self.assertEqual(seller.agreement(trip).parties[0].remaining, 5_500)
        self.assertRaises(weft.UsageError, buyer.settle, trip)
        before = seller.balance()
        buyer.settle(trip, pay="buyer:seller:3000")
        vote = weft.AsyncClient(self.net.url, key="weft-dev/demo2.key").settle
        self.assertEqual(asyncio.run(vote(trip, pay="buyer:seller:3000")).result, "settled")
        self.assertEqual(seller.balance() - before, 3_000)
        self.assertEqual([(a.id, a.role) for a in seller.agreements()], [(trip.id, "seller")])

    def test_claimed_name(self) -> None:
        """A name that only its author has published leaves the owner unconfirmed."""
        buyer = self.net.client("weft-dev/demo1.key")
        signer = self.client.address()
        Path("elsewhere").mkdir()
        claim = "device new ghost --claim --devices elsewhere/devices.toml --key weft-dev/demo1.key"
        self.net.weft.run(*claim.split(), "--signed-by", signer).ok()
        terms = {"profile": "gdp-2-8", "pay": 5_000, "arrival_by": "3d"}
        trip = buyer.propose("cold-chain", terms, to=signer, sensors="ghost/temp")
        [source] = trip.sources
        self.assertEqual((source.key_holder_role, source.is_owner_confirmed), ("seller", False))
        self.assertIn("key holder: seller, as the gateway of ghost", trip.text)
        self.assertRaisesRegex(weft.RefusedError, "has not confirmed", self.client.accept, trip)

    def test_sell(self) -> None:
        """A sale outlasts an invalid reading and a stop, with the key of the demo sensor."""
        key, address = "weft-dev/sensor.key", f"127.0.0.1:{free_port()}"
        seller = self.net.client(key)

        async def resume() -> str:
            async with await weft.AsyncClient(self.net.url, key=key).sell(
                "sold", 7, listen=address
            ) as sale:
                await sale.publish(3)
                return sale.offer

        with seller.sell("sold", 7, listen=address, title="Sold") as sale:
            sale.publish(1)
            self.assertRaises(weft.UsageError, sale.publish, 9, time="03/04/2026")
            sale.publish({"v": 2})
            bought = self.client.buy(sale.offer, 1_000, first_chunk=0, limit=2)
            self.assertEqual([one.value for one in bought], [1, 2])
            self.assertEqual(sale.stop().channels, 1)
        self.assertRaises(weft.RefusedError, sale.publish, 3)
        self.assertEqual(asyncio.run(resume()), sale.offer)
        self.assertEqual([one.title for one in seller.offers("sold")], ["Sold"])
        self.assertEqual([one.id for one in seller.end_offer("sold")], [sale.offer])
        self.assertEqual(seller.offers("sold"), [])
        self.assertTrue(all(one.ticks >= 2 for one in seller.claim()))
        [demo] = self.client.offers("telemetry/paid")
        self.assertEqual(len(list(self.client.buy(demo, 1_000, limit=1))), 1)

    def test_device(self) -> None:
        """A device posts numbers and dicts through the gateway."""
        token = self.net.weft.value("device", "new", "probe")["token"]
        network = ask(self.net.url, "GET", "/v1/tips").value()["body"]["network"]
        device = weft.Device(
            "probe.seed", self.dev.ready["gateway"]["http"], "probe", token, network
        )

        self.addCleanup(vars(device)["_lock"].close)

        def registration() -> str | None:
            with suppress(HTTPError):
                return device.register()
            return None

        poll("the gateway", registration)
        for value in (21.5, 22, {"rpm": 900}):
            device.post("probe/t", value)
        texts = [one.text for one in self.followed("probe/t", 3)]
        self.assertCountEqual(texts, ["21.5", "22", '{"rpm":900}'])

    def test_command(self) -> None:
        """Both clients send a command once, and a refusal has its code."""
        gateway = self.dev.ready["gateway"]["http"]
        token = self.net.weft.value("device", "new", "valve", "--claim", "--key", FUNDED)["token"]
        self.net.weft.run("command", "define", "valve", "heat", "--range", "16..24").ok()
        headers = {"Authorization": f"Bearer {token}"}
        with ThreadPoolExecutor() as pool:
            fetched = pool.submit(ask, gateway, "DELETE", "/dn/valve/command?wait=60", headers)
            report = self.net.client(FUNDED).command("valve", "heat", 21.5, id="a", expires=60)
        self.assertEqual((report.result, fetched.result().body), ("sent", b"21.5"))
        other = weft.AsyncClient(self.net.url, key=FUNDED)
        again = other.command("valve", "heat", 21.5, id="a", gateway=gateway)
        self.assertTrue(asyncio.run(again).repeat)
        with self.assertRaises(weft.RefusedError) as refused:
            self.net.client(FUNDED).command("valve", "heat", 32)
        self.assertEqual(refused.exception.code, "invalid")

    def test_management(self) -> None:
        """Both clients manage a device through the routes of its gateway."""
        gateway, owner = self.dev.ready["gateway"]["http"], "weft-dev/demo2.key"
        token = Path("weft-dev/operator.token").read_text(encoding="utf-8")
        client = weft.Client(self.net.url, key=owner, devices=gateway, operator_token=token)
        other = weft.AsyncClient(self.net.url, key=owner, devices=gateway, operator_token=token)

        def upload(made: weft.DeviceToken) -> int:
            login = {"Authorization": f"Bearer {made.token}"}
            return ask(gateway, "POST", "/up/fan/t", login, b"1").status

        settings = weft.InputSettings(ignore=["config/#"])
        first = client.add_device("fan", quota={"messages_per_day": 9}, settings=settings)
        self.assertRaisesRegex(weft.UsageError, "already exists", client.add_device, "fan")
        second = asyncio.run(other.replace_device_token("fan"))
        self.assertEqual([upload(first), upload(second)], [401, 201])
        self.assertIsNone(asyncio.run(other.disable_device("fan")))
        self.assertEqual(upload(second), 401)
        self.assertIsNone(client.enable_device("fan"))
        claimed = client.claim_device("fan")
        self.assertEqual(client.name_device(claimed.address, "fan"), claimed)
        [fan] = [one for one in asyncio.run(other.devices()) if one.name == "fan"]
        self.assertEqual((fan.enabled, fan.address, fan.input), (True, claimed.address, settings))
        client.set_device_input("fan", weft.InputSettings(reply="done"))
        [fan] = [one for one in client.devices() if one.name == "fan"]
        self.assertEqual(fan.input, weft.InputSettings(ignore=["config/#"], reply="done"))
        client.set_device_input("fan", weft.InputSettings(reply="ok"), reset=True)
        self.assertIsNotNone(client.disable_device("fan", reason="stolen"))
        self.assertRaisesRegex(weft.RefusedError, "stolen", client.enable_device, "fan")
        self.assertIsNotNone(client.replace_device("fan"))
        client.retire_device("fan")
        [fan] = [one for one in client.devices() if one.name == "fan"]
        self.assertEqual((fan.state, fan.input), ("retired", weft.InputSettings(reply="ok")))

    def test_vectors(self) -> None:
        """Keys, sealed readings and proofs give the results that all clients share."""
        lines = (ROOT / "core/tests/data/clients.txt").read_text(encoding="utf-8").splitlines()
        folder, kinds = Path("vectors"), set()
        folder.mkdir()
        for kind, name, *rest in (line.split() for line in lines if line[:1].isalpha()):
            kinds.add(kind)
            with self.subTest(f"{kind} {name}"):
                if kind == "value":
                    (folder / name).touch(0o600)
                    (folder / name).write_bytes(bytes.fromhex(rest[0]))
                elif kind == "key":
                    self.assertEqual(self.net.client(f"{folder}/{rest[0]}").address(), rest[1])
                elif kind == "reading":
                    self.assertEqual(_seal(folder, *rest[:-1]), (folder / rest[-1]).read_bytes())
                elif rest[0] == "ok":
                    proven = weft.verify(folder / rest[2], folder / rest[1])
                    stated = [proven.issuer, proven.payload["stream"], proven.payload["text"]]
                    self.assertEqual(stated, [*rest[3:5], (folder / rest[5]).read_text()])
                else:
                    self.assertRaises(
                        weft.ProofError, weft.verify, folder / rest[2], folder / rest[1]
                    )
        self.assertEqual(kinds, {"value", "key", "reading", "proof"})


def _seal(
    folder: Path, key: str, sequence: str, time_ms: str, stream: str, kind: str, content: str
) -> object:
    """Seals with a fixed clock and sequence, which only the inside of `Device` can set."""
    network, library = (folder / "network").read_bytes().hex(), vars(weft.device)["_LIBRARY"]
    with patch.object(weft.Device, "_now", staticmethod(lambda _: int(time_ms))):
        device: Any = weft.Device(folder / key, "http://127.0.0.1", "", "", network)
    with device._lock, patch.object(device, "send", lambda body, _: body):
        if sequence == "0":
            return device.register()
        address = ctypes.create_string_buffer(32)
        library.weft_device_address(device._memory, address)
        library.weft_device_sign_for(device._memory, address, ctypes.c_uint64(int(sequence)))
        return device.post(stream, (folder / content).read_bytes(), int(kind))
