"""A gateway that seals the readings of two devices into fleet chunks."""

import json
import urllib.request

from support import NetworkTest, free_port, until


class FleetTest(NetworkTest):
    """A node, and the steps of a gateway with `queue.seal = "fleet"`."""

    def add_devices(self) -> None:
        """Add the devices a and b."""
        made = {name: json.loads(self.weft(f"device new {name} --json")) for name in "ab"}
        self.tokens = {name: device["token"] for name, device in made.items()}
        endpoint = f"listen = '127.0.0.1:{free_port() + 100}'\nseed = '{'1' * 64}'\ndevices = []\n"
        (self.folder / "private.toml").write_text(endpoint)

    def start_gateway(self, *settings: str) -> None:
        """Start the gateway, and note its addresses."""
        listeners = [f"{name}.listen=127.0.0.1:0" for name in ["mqtt", "http", "coap"]]
        settings = (*listeners, "queue.seal=fleet", "queue.batch_wait_ms=300", *settings)
        self.gateway = self.spawn("weft", "gateway", "--json", *(f"--set={it}" for it in settings))
        self.ready = json.loads(self.read_line(self.gateway))
        self.source = f"--gateway {self.ready['fleet']} --key weft-gateway.key"

    def request(self, device: str, path: str, text: str = "") -> dict:
        """Send a request with the token of a device."""
        headers = {"authorization": f"Bearer {self.tokens[device]}"}
        request = urllib.request.Request(self.ready["http"] + path, text.encode() or None, headers)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(request) as response:
            return json.load(response)

    def send(self, values: range, wait: bool = True) -> None:
        """Send each value from both devices."""
        for value in values:
            for device in self.tokens:
                message = self.request(device, f"/up/{device}/temp", str(value))["messages"][0]
        receipt = f"/receipts/{device}/{message}"
        until("finality", lambda: not wait or self.request(device, receipt)["state"] == "final")

    def values(self, stream: str, history: str = "history") -> list:
        """Return the exported values of a stream."""
        return [int(row["value"]) for row in self.rows(stream, f"--history {history}")]
