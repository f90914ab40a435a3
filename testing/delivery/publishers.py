"""Publishers for delivery.py.

Each sends the numbers below COUNT, and ends with its standard input.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import aiomqtt
from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion

PORT, BROKER_PORT = int(os.environ["PORT"]), int(os.environ["BROKER_PORT"])
COUNT = int(os.environ["COUNT"])
DEVICE, TOKEN = os.environ["DEVICE"], os.environ["TOKEN"]
TOPIC = f"up/{DEVICE}/n"
IDENTIFIER = f"{DEVICE}-client"

BRIDGE = f"""\
listener {BROKER_PORT} 127.0.0.1
allow_anonymous true
max_queued_messages 0
connection weft
address 127.0.0.1:{PORT}
remote_clientid {IDENTIFIER}
remote_username {DEVICE}
remote_password {TOKEN}
restart_timeout 1
topic # out 1 sensors/ up/{DEVICE}/
"""


def publish_with_paho() -> None:
    """Publish with paho-mqtt, which queues and connects again by itself."""
    client = Client(CallbackAPIVersion.VERSION2, IDENTIFIER, clean_session=False)
    client.username_pw_set(DEVICE, TOKEN)
    client.reconnect_delay_set(1, 1)
    client.connect("127.0.0.1", PORT)
    client.loop_start()
    for number in range(COUNT):
        client.publish(TOPIC, str(number), qos=1)
    sys.stdin.read()
    client.disconnect()
    client.loop_stop()


async def publish_with_aiomqtt() -> None:
    """Publish with aiomqtt, connected again by hand; 20 calls wait at a time."""
    client = aiomqtt.Client(
        "127.0.0.1",
        PORT,
        username=DEVICE,
        password=TOKEN,
        identifier=IDENTIFIER,
        clean_session=False,
    )
    numbers = iter(range(COUNT))
    while True:
        with contextlib.suppress(aiomqtt.MqttError):
            async with client:
                while batch := [str(one) for one in itertools.islice(numbers, 20)]:
                    calls = [client.publish(TOPIC, one, qos=1, timeout=2) for one in batch]
                    if any(await asyncio.gather(*calls, return_exceptions=True)):
                        # The connection is broken. The library has queued the messages all
                        # the same, and sends them on the next one.
                        break
                else:
                    # Ends with an error when the connection breaks.
                    async for _ in client.messages:
                        pass
        await asyncio.sleep(0.2)


def publish_with_mosquitto(port: int, topic: str, login: list[str]) -> None:
    """Publish with the command line client, a line for each reading."""
    command = ["mosquitto_pub", "-p", str(port), "-q", "1", "-t", topic, "-l", *login]
    lines = "".join(f"{number}\n" for number in range(COUNT))
    subprocess.run(command, input=lines.encode(), check=True)


def publish_with_bridge() -> None:
    """Publish to a broker of its own, which forwards with default settings."""
    Path("bridge.conf").write_text(BRIDGE, encoding="utf-8")
    broker = subprocess.Popen(["mosquitto", "-c", "bridge.conf"])
    try:
        probe = ["mosquitto_pub", "-p", str(BROKER_PORT), "-t", "x", "-n"]
        while subprocess.run(probe, check=False).returncode:
            pass
        publish_with_mosquitto(BROKER_PORT, "sensors/n", [])
        sys.stdin.read()
    finally:
        broker.terminate()
        broker.wait()


async def until_input_ends() -> None:
    """Run the aiomqtt publisher until standard input ends."""
    publishing = asyncio.create_task(publish_with_aiomqtt())
    await asyncio.to_thread(sys.stdin.read)
    publishing.cancel()


def main() -> None:
    """Publish with the client that is named."""
    login = ["-c", "-i", IDENTIFIER, "-u", DEVICE, "-P", TOKEN]
    publishers: dict[str, Callable[[], None]] = {
        "paho": publish_with_paho,
        "aiomqtt": lambda: asyncio.run(until_input_ends()),
        "mosquitto": lambda: publish_with_mosquitto(PORT, TOPIC, login),
        "bridge": publish_with_bridge,
    }
    publishers[sys.argv[1]]()


if __name__ == "__main__":
    main()
