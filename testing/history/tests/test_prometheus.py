"""`weft forward` to Prometheus."""

from __future__ import annotations

import json
import re
import time
import urllib.parse
import urllib.request
from typing import Any

from forwarding import CLIENT_CERTIFICATE, ForwardTest
from support import free_port


class Prometheus(ForwardTest):
    """Remote write."""

    def setUp(self) -> None:
        """Start a server with the setting of the guide."""
        self.port, self.now = free_port(), int(time.time())
        self.start()

    def start(self, *more: str) -> None:
        """Start the server on its files."""
        settings = {"storage": {"tsdb": {"out_of_order_time_window": "1h"}}}
        (self.folder / "prometheus.yml").write_text(json.dumps(settings))
        command = (
            f"prometheus --config.file=prometheus.yml --storage.tsdb.path=prometheus-{self.port} "
            f"--web.listen-address=127.0.0.1:{self.port} --web.enable-remote-write-receiver"
        )
        self.server = self.serve(self.port, *command.split(), *more)

    def forward(self, stream: str, flags: str = "", scheme: str = "http", **env: Any) -> str:
        """Forward a stream with its own cursor."""
        command = f"forward prometheus+{scheme}://127.0.0.1:{self.port} --once {flags}"
        return self.weft(
            f"{command} --streams {stream} --cursor {stream.replace('/', '-')}", **env
        ).strip()

    def post_ages(self, stream: str, ages: range) -> None:
        """Post one text and one number per age in seconds."""
        lines = [json.dumps({"at": self.now - age, "age": age, "note": "a"}) for age in ages]
        self.post(stream, lines, "--time at")

    def fetch(self, path: str) -> str:
        """Return a page of the server."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.port}/{path}") as response:
            return str(response.read().decode())

    def check_ages(self, stream: str, ages: range) -> None:
        """Compare the stored samples."""
        query = urllib.parse.quote(f'weft_reading{{stream="{stream}",name="age"}}[1d]')
        (series,) = json.loads(self.fetch(f"api/v1/query?query={query}"))["data"]["result"]
        self.assertEqual(series["values"], [[self.now - age, str(age)] for age in ages])

    def test_old_samples_are_counted_and_do_not_stop_the_others(self) -> None:
        """They take few requests. A lost cursor repeats all samples, which changes nothing."""
        self.post_ages("late", range(200, 100, -1))
        self.forward("late")
        self.post_ages("late", range(100, 50, -1))
        self.post_ages("late", range(50_550, 50_000, -1))
        self.post_ages("late", range(50, 0, -1))
        # The field `at` is a number too.
        self.assertEqual(self.forward("late"), "sent 200 messages; 1100 refused, 650 skipped")
        self.assertEqual(self.losses(), {("refused", "late"): "1100"})
        counts = re.findall(r'requests_total{.*"/api/v1/write"} (\d+)', self.fetch("metrics"))
        self.assertIn(requests := sum(map(int, counts)), range(1, 200))
        self.check_ages("late", range(200, 0, -1))
        (self.folder / "late").unlink()
        self.forward("late")
        self.check_ages("late", range(200, 0, -1))
        print(f"1100 old samples, {requests} requests", end=" ", flush=True)

    def test_a_clock_that_is_ahead_costs_no_other_stream_a_sample(self) -> None:
        """The sample from the future would end the time in which late samples count."""
        self.post("clock/ahead", [json.dumps({"at": self.now + 3_500})], "--time at")
        self.post_ages("clock/right", range(900, 890, -1))
        self.assertIn("sent 0 messages; 0 refused, 1 skipped", self.forward("clock/ahead"))
        self.forward("clock/right")
        self.check_ages("clock/right", range(900, 890, -1))
        self.assertEqual(self.losses(), {("clock_ahead", "clock/ahead"): "1"})

    def losses(self) -> dict[tuple[str, str], str]:
        """Return the lost samples by cause and stream."""
        query = urllib.parse.quote("sum_over_time(weft_forward_lost_samples[15m])")
        found = json.loads(self.fetch(f"api/v1/query?query={query}"))["data"]["result"]
        return {(it["metric"]["cause"], it["metric"]["stream"]): it["value"][1] for it in found}

    def test_each_tag_set_and_record_is_a_series(self) -> None:
        """Samples of equal time do not collide, and no tag replaces a label of the connector."""
        points = [
            f"tagged,room={room},issuer=x,a.b=c t={value} {self.now}"
            for room, value in [("kitchen", 21), ("freezer", -18)]
        ]
        self.post("tagged", [*points, '{"l":[{"name":"rain","value":3}]}'], "--content-type text")
        self.assertIn("sent 3 messages; 0 refused", self.forward("tagged"))
        query = urllib.parse.quote('weft_reading{stream="tagged"}')
        found = []
        for series in json.loads(self.fetch(f"api/v1/query?query={query}"))["data"]["result"]:
            labels = series["metric"]
            self.assertRegex(labels.pop("issuer"), "^tweft1")
            del labels["__name__"], labels["stream"]
            found.append((labels, series["value"][1]))
        shared = {"name": "t", "tag_issuer": "x", "a_b": "c"}
        expected = [
            (shared | {"room": "kitchen"}, "21"),
            (shared | {"room": "freezer"}, "-18"),
            ({"name": "l.0.value", "field": "l.rain.value"}, "3"),
        ]
        self.assertCountEqual(found, expected)

    def test_no_sample_is_lost_when_the_server_gets_tls(self) -> None:
        """The server then answers HTTP 400. The cursor stays valid for the new URL."""
        self.post_ages("secure", range(100, 50, -1))
        self.forward("secure")
        self.kill(self.server)
        self.certificates()
        (self.folder / "web.yml").write_text(
            "tls_server_config: {cert_file: tls.pem, key_file: tls.key, "
            "client_ca_file: client.pem, client_auth_type: RequireAndVerifyClientCert}"
        )
        self.start("--web.config.file=web.yml")
        self.post_ages("secure", range(50, 0, -1))
        self.assertIn("prometheus+https://", self.forward("secure", code=4))
        sent = self.forward("secure", "--ca tls.pem", "https", **CLIENT_CERTIFICATE)
        self.assertEqual(sent, "sent 100 messages; 0 refused, 50 skipped")
