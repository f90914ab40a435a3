"""NATS JetStream: a cluster that loses its leaders, shared streams, and logins with keys."""

from __future__ import annotations

import asyncio
import json
import ssl
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import nats
from forwarding import CLIENT_CERTIFICATE, ForwardTest
from nats_keys import NKey
from support import free_port, until, until_above


def ask(port: int, action: Callable[[Any], Any], **options: Any) -> Any:
    """Repeat a request to JetStream until it has an answer."""

    async def attempt() -> Any:
        client = await nats.connect(f"nats://127.0.0.1:{port}", **options)
        try:
            return await action(client.jetstream(timeout=2))
        except nats.errors.Error:
            return None
        finally:
            await client.close()

    return until("an answer of JetStream", lambda: asyncio.run(attempt()))


def add_stream(port: int, replicas: int = 1, **options: Any) -> None:
    """Create the stream `weft`."""
    settings = {"name": "weft", "subjects": ["weft.>"], "num_replicas": replicas}
    ask(port, lambda context: context.add_stream(**settings), **options)


def describe(port: int) -> Any:
    """Return the state of the stream."""
    return ask(port, lambda context: context.stream_info("weft"))


class Nats(ForwardTest):
    """Each test has its own servers."""

    def start(self, port: int, **settings: Any) -> subprocess.Popen[str]:
        """Start a server whose name ends with its port."""
        settings |= {"listen": f"127.0.0.1:{port}", "server_name": f"n{port}"}
        (self.folder / f"{port}.conf").write_text(json.dumps(settings, indent=1))
        return self.serve(port, *f"nats-server -js -sd {port} -c {port}.conf".split())

    def forward(self, url: str, **env: Any) -> str:
        """Forward three readings with a new cursor."""
        (self.folder / "weft-forward.cursor").unlink(missing_ok=True)
        return self.weft(f"forward {url} --once --streams odd*", **env)

    def test_ten_leader_stops_lose_nothing(self) -> None:
        """Readings arrive all the time. A leader stays down until its successor has new ones."""
        routes = {free_port(): f"127.0.0.1:{free_port()}" for _ in range(3)}
        cluster = {"name": "test", "routes": [f"nats://{route}" for route in routes.values()]}
        settings = {port: cluster | {"listen": route} for port, route in routes.items()}
        servers = {port: self.start(port, cluster=settings[port]) for port in routes}
        add_stream(alive := min(routes), replicas=3)
        url = "nats://" + ",".join(f"127.0.0.1:{port}" for port in routes)
        connector = self.spawn("weft", "forward", url, "--cursor", "cluster")
        done = threading.Event()

        def post() -> None:
            while not done.wait(0.2):
                self.post("hall/room", [json.dumps(dict.fromkeys("abcdefghij", 1))])

        def count() -> int:
            self.assertIsNone(connector.poll())
            return int(describe(alive).state.messages)

        def healthy_leader() -> int | None:
            group = describe(alive).cluster
            is_healthy = group.leader and all(replica.current for replica in group.replicas)
            return int(group.leader[1:]) if is_healthy else None

        self.addCleanup(done.set)
        poster = ThreadPoolExecutor().submit(post)
        for stop in [subprocess.Popen.terminate, subprocess.Popen.kill] * 5:
            leader = until("three current replicas", healthy_leader)
            stop(servers[leader])
            servers[leader].wait()
            alive = min(routes.keys() - {leader})
            until_above("a message at the new leader", count, count())
            servers[leader] = self.start(leader, cluster=settings[leader])
        done.set()
        poster.result()
        until_above("all messages", count, len(self.all_rows()) - 1)

        async def read(context: Any) -> list[Any]:
            last = (await context.stream_info("weft")).state.last_seq
            return [await context.get_msg("weft", number + 1) for number in range(last)]

        self.check_messages([json.loads(message.data) for message in ask(alive, read)])

    def test_two_prefixes_share_a_stream(self) -> None:
        """The server drops only the repeats of one prefix."""
        self.start(port := free_port())
        add_stream(port)
        for site, total in [("a", 3), ("b", 6), ("a", 6)]:
            self.forward(f"nats://127.0.0.1:{port}/weft/{site}")
            self.assertEqual(describe(port).state.messages, total)

    def test_a_server_without_jetstream_is_reported(self) -> None:
        """The connector does not wait for a leader."""
        port = free_port()
        self.serve(port, *f"nats-server -a 127.0.0.1 -p {port}".split())
        self.assertIn("no JetStream", self.forward(f"nats://127.0.0.1:{port}", code=5))

    def test_a_credentials_file(self) -> None:
        """The server trusts an operator."""
        kinds = ["operator", "account", "account", "user", "user"]
        operator, system, account, user, other = (NKey(self.folder, kind) for kind in kinds)
        free = dict.fromkeys(["subs", "data", "payload"], -1)
        limits = free | dict.fromkeys(["conn", "disk_storage", "streams"], -1)
        self.start(
            port := free_port(),
            operator=operator.issue(operator),
            system_account=system.public,
            resolver="MEMORY",
            resolver_preload={
                system.public: operator.issue(system, limits=free),
                account.public: operator.issue(account, limits=limits),
            },
        )
        bearer = account.issue(other, bearer_token=True, **free)
        add_stream(port, user_jwt_cb=bearer.encode, signature_cb=lambda _: b"")
        jwt = account.issue(user, **free)
        for text, code, output in [
            (user.credentials(jwt), 0, "sent 3"),
            (user.credentials(jwt).replace("\n", "\r\n"), 0, "sent 3"),
            (other.credentials(jwt), 3, "authorization"),
            (jwt, 2, "nsc generate creds"),
        ]:
            (self.folder / "creds").write_text(text)
            url = f"nats://127.0.0.1:{port}"
            self.assertIn(output, self.forward(url, code=code, WEFT_TARGET_CREDS="creds"))

    def test_a_seed_and_a_client_certificate(self) -> None:
        """The server requires both."""
        self.certificates()
        user, admin = NKey(self.folder, "user"), {"user": "admin", "password": "word"}
        (self.folder / "seed").write_text(user.seed + "\n")
        self.start(
            port := free_port(),
            authorization={"users": [{"nkey": user.public}, admin]},
            tls={
                "cert_file": "tls.pem",
                "key_file": "tls.key",
                "ca_file": "client.pem",
                "verify": True,
            },
        )
        context = ssl.create_default_context(cafile=self.folder / "tls.pem")
        context.load_cert_chain(self.folder / "client.pem", self.folder / "client.key")
        add_stream(port, 1, tls=context, **admin)
        url = f"nats+tls://localhost:{port} --ca tls.pem"
        self.forward(url, code=3, **CLIENT_CERTIFICATE)
        self.forward(url, code=3, WEFT_TARGET_CREDS="seed")
        self.assertIn("sent 3", self.forward(url, WEFT_TARGET_CREDS="seed", **CLIENT_CERTIFICATE))
