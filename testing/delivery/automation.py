"""Runs a home automation against a site with default settings: a button opens a gate.

    sensors -> mosquitto -> bridge -> site -> Node-RED -> command -> site -> bridge -> gate

After a crash of the site and a restart of Node-RED, no press comes again, and the site retains
the same messages as mosquitto.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from local_site import LocalSite
from program import PATIENCE, StepError, Weft, free_port, poll

HOST = "127.0.0.1"
PREFIX = "weft/home/"
LONG_TOPIC = "zigbee2mqtt/ground floor/kitchen/lower left fridge temperature"


def require_equal(subject: str, actual: object, expected: object) -> None:
    """Fails unless both values are equal."""
    if actual != expected:
        raise StepError(f"{subject}: {actual}, expected {expected}")


def flow(port: int, output: Path) -> list[dict[str, Any]]:
    """Returns a flow that notes each message, and passes each press on with its flag."""
    broker = {"type": "mqtt-broker", "broker": HOST, "port": port, "protocolVersion": "5"}
    reader = {"type": "mqtt in", "broker": "reader", "qos": "1", "datatype": "utf8", "rap": True}
    sender = {"type": "mqtt out", "broker": "sender", "qos": "1"}
    note = "return {payload: JSON.stringify([msg.topic, msg.payload, msg.retain])}"
    press = "return msg.topic.endsWith('/button') ? {...msg, payload: ''} : null"
    file = {"type": "file", "filenameType": "str", "appendNewline": True, "overwriteFile": "false"}
    nodes: list[dict[str, Any]] = [
        {**reader, "id": "in", "topic": f"{PREFIX}zigbee2mqtt/#", "wires": [["note", "press"]]},
        {"id": "note", "type": "function", "func": note, "wires": [["file"]]},
        {"id": "press", "type": "function", "func": press, "wires": [["out"]]},
        {**file, "id": "file", "filename": str(output), "encoding": "none", "wires": []},
        {**sender, "id": "out", "topic": "command/home/open", "wires": []},
    ]
    return [
        {"id": "tab", "type": "tab"},
        {**broker, "id": "reader"},
        {**broker, "id": "sender"},
        *({**node, "z": "tab", "x": 0, "y": 0} for node in nodes),
    ]


class Home:
    """The programs of one home, and their files."""

    def __init__(self, weft: Weft, node_red: Path) -> None:
        self.weft = weft
        self.folder = weft.folder
        self.node_red = node_red
        self.site = LocalSite(weft, "--dir=site", f"--host={HOST}")
        self.site_port = self.site.ports["mqtt"]
        self.broker_port = free_port()
        self.device_token = ""

    def set_up(self, privacy: str) -> None:
        """Adds the device, and writes the settings of mosquitto and Node-RED."""
        value = self.weft.value
        self.device_token = value("device", "new", "home", privacy)["token"]
        reader_token = value("token", "new", "flows", "--read", "home/*")["token"]
        value("command", "define", "home", "open", "--topic", "cmnd/gate", "--payload", "OPEN")
        account = value("key", "new", "flows.key")["address"]
        grant = value("grant", "create", "--all", "--command", "*", "--to", account)["grant"]
        command_token = value("command", "token", grant, "--key", "flows.key")["token"]
        (self.folder / "mosquitto.conf").write_text(
            f"listener {self.broker_port} {HOST}\nallow_anonymous true\n"
            f"connection site\naddress {HOST}:{self.site_port}\nbridge_protocol_version mqttv50\n"
            f"remote_username home\nremote_password {self.device_token}\n"
            "notifications false\ntopic zigbee2mqtt/# out 1\ntopic cmnd/# in 1\n"
        )
        files = {
            "settings.json": {
                "httpAdminRoot": False,
                "httpNodeRoot": False,
                "credentialSecret": False,
            },
            "flows.json": flow(self.site_port, self.folder / "seen.log"),
            "flows_cred.json": {
                "reader": {"user": "flows", "password": reader_token},
                "sender": {"user": "flows", "password": command_token},
            },
        }
        for name, content in files.items():
            (self.folder / name).write_text(json.dumps(content))

    def running(self, name: str, *command: str) -> AbstractContextManager[None]:
        """Runs a program until the end of the block, with its output in `NAME.log`."""
        return self.weft.running(f"{name}.log", *command)

    def start_flows(self) -> AbstractContextManager[None]:
        """Starts Node-RED without its editor."""
        (self.folder / "seen.log").write_text("")
        files = ("--userDir", str(self.folder), "--settings", str(self.folder / "settings.json"))
        return self.running("flows", str(self.node_red), "--no-telemetry", *files, "flows.json")

    def log(self, name: str) -> str:
        """Returns the output of a program so far."""
        return (self.folder / f"{name}.log").read_text()

    def publish(self, topic: str, payload: str, *flags: str) -> None:
        """Publishes as a sensor does: at mosquitto, unless the flags have another port."""
        command = ["mosquitto_pub", "-h", HOST, "-p", str(self.broker_port), "-q", "1", *flags]
        subprocess.run([*command, "-t", topic, "-m", payload], check=True, timeout=PATIENCE)

    def subscriber(self, topic: str) -> list[str]:
        """Returns the command of a subscriber at mosquitto."""
        return ["mosquitto_sub", "-h", HOST, "-p", str(self.broker_port), "-t", topic]

    def seen(self, payload: str) -> list[Any]:
        """Waits until Node-RED has this payload. Returns topic, payload and flag of all so far."""

        def find() -> list[Any]:
            rows = [json.loads(line) for line in self.log("seen").split("\n")[:-1]]
            return rows if any(row[1] == payload for row in rows) else []

        return list(poll(f"{payload!r} in Node-RED", find, 3 * PATIENCE))


def check_live(home: Home) -> None:
    """Each message arrives with the flag of its sender, and a press opens the gate."""
    home.publish("zigbee2mqtt/door", "closed", "-r")
    home.seen("closed")
    poll("both logins", lambda: home.log("flows").count("Connected to broker") == 2)
    for topic, payload, flags in [
        ("zigbee2mqtt/door", "knock", []),
        ("zigbee2mqtt/lamp", "on", ["-r"]),
        ("zigbee2mqtt/lamp", "", ["-r"]),
        ("zigbee2mqtt/window", "tilted", ["-r"]),
        (LONG_TOPIC, "4", []),
        ("zigbee2mqtt/button", "single", []),
    ]:
        home.publish(topic, payload, *flags)
        require_equal(topic, home.seen(payload)[-1][1:], [payload, bool(flags)])
    poll("the gate", lambda: "OPEN" in home.log("gate"))


def run(home: Home, privacy: str) -> None:
    """Runs the automation, and then restarts site and Node-RED without mosquitto."""
    with home.site.start() as site:
        home.set_up(privacy)
        with home.running("broker", "mosquitto", "-c", "mosquitto.conf"):
            poll("mosquitto", lambda: " running" in home.log("broker"))
            with home.running("gate", *home.subscriber("cmnd/gate")), home.start_flows():
                check_live(home)
            with home.running("states", *home.subscriber("zigbee2mqtt/#"), "-v"):
                poll("the states at mosquitto", lambda: "tilted" in home.log("states"))
        site.kill()
    with home.site.start(), home.start_flows():
        home.seen("tilted")
        # A live message follows all retained ones.
        login = ("-p", str(home.site_port), "-u", "home", "-P", home.device_token)
        home.publish("zigbee2mqtt/end", "end", *login)
        rows = home.seen("end")[:-1]
    states = [f"{topic.removeprefix(PREFIX)} {payload}" for topic, payload, _ in rows]
    require_equal("retained messages", sorted(states), sorted(home.log("states").splitlines()))
    print(f"automation {privacy}: true flags, and {len(states)} retained messages as at mosquitto")


def main() -> None:
    """Checks a private and a public device."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--weft", type=Path, required=True)
    parser.add_argument("--node-red", type=Path, required=True)
    args = parser.parse_args()
    for privacy in ("--private", "--public"):
        with tempfile.TemporaryDirectory() as folder:
            run(Home(Weft(args.weft, Path(folder)), args.node_red), privacy)


if __name__ == "__main__":
    main()
