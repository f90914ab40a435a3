"""Speaks MQTT 3.1.1 and CoAP as a device does, byte by byte, and notes what it hears."""

from __future__ import annotations

import json
import socket
from typing import Any
from urllib.parse import urlsplit

from expect import loosen
from program import PATIENCE, StepError

CONNACK, PUBLISH, PUBACK, SUBACK = 2, 3, 4, 9
# What a device is told of a message, in this order.
STATES = ["accepted", "attached", "final"]


def text(value: str) -> bytes:
    """Encodes a string of MQTT."""
    return len(value).to_bytes(2, "big") + value.encode()


def packet(head: int, content: bytes) -> bytes:
    """Encodes a packet of MQTT of at most 127 bytes."""
    return bytes([head, len(content)]) + content


def receive(link: socket.socket) -> tuple[int, bytes]:
    """Reads a packet: its type and its content."""

    def read(count: int) -> bytes:
        found = b""
        while len(found) < count:
            found += link.recv(count - len(found)) or b"\0" * (count - len(found))
        return found

    head, length, shift = read(1)[0], 0, 0
    while True:
        byte = read(1)[0]
        length |= (byte & 127) << shift
        shift += 7
        if byte < 128:
            return head >> 4, read(length)


def connect(port: int, user: str, token: str, is_clean: bool = True) -> socket.socket:
    """Logs in on loopback. The user is also the client id."""
    link = socket.create_connection(("127.0.0.1", port), PATIENCE)
    head = text("MQTT") + (b"\x04\xc2" if is_clean else b"\x04\xc0") + b"\x00\x3c"
    link.sendall(packet(0x10, head + text(user) + text(user) + text(token)))
    kind, content = receive(link)
    if kind != CONNACK or content[1] != 0:
        link.close()
        raise StepError(f"the MQTT login of {user} got packet {kind} with {content.hex()}")
    return link


def await_packet(link: socket.socket, wanted: int) -> bytes:
    """Returns the content of the next packet of a type."""
    while True:
        try:
            kind, content = receive(link)
        except OSError as error:
            raise StepError(f"no MQTT packet of type {wanted}: {error}") from error
        if kind == wanted:
            return content
        if kind == 0:
            raise StepError(f"the MQTT connection ended before a packet of type {wanted}")


def next_message(link: socket.socket, qos: int) -> list[str]:
    """Returns the topic and the payload of the next message, which has an id from QoS 1 on."""
    content = await_packet(link, PUBLISH)
    end = 2 + int.from_bytes(content[:2], "big")
    return [content[2:end].decode(), content[end + 2 * qos :].decode()]


def subscribe(link: socket.socket, topic: str) -> None:
    """Subscribes at QoS 1."""
    link.sendall(packet(0x82, b"\x00\x01" + text(topic) + b"\x01"))
    await_packet(link, SUBACK)


def publish_retained(link: socket.socket, topic: str, payload: str) -> None:
    """Publishes at QoS 1 with the flag RETAIN."""
    link.sendall(packet(0x33, text(topic) + b"\x00\x07" + payload.encode()))
    await_packet(link, PUBACK)


def mqtt(address: str, token: str) -> dict[str, Any]:
    """Connects, subscribes to receipts, posts at QoS 1, and listens until all is said."""
    host, port = address.split(":")
    answers: dict[str, Any] = {}
    with socket.create_connection((host, int(port)), PATIENCE) as link:
        head = text("MQTT") + b"\x04\xc2\x00\x3c"
        link.sendall(packet(0x10, head + text("c1") + text("thermo") + text(token)))
        link.sendall(packet(0x82, b"\x00\x01" + text("dn/thermo/#") + b"\x00"))
        link.sendall(packet(0x32, text("up/thermo/mqtt") + b"\x00\x07" + b"21.4"))
        # Receipts of an earlier upload of the device can arrive before the own answers.
        while any(name not in answers for name in ("puback", *STATES)):
            kind, content = receive(link)
            if kind in (CONNACK, PUBACK, SUBACK):
                answers[{CONNACK: "connack", PUBACK: "puback", SUBACK: "suback"}[kind]] = (
                    content.hex()
                )
            elif kind == PUBLISH:
                size = int.from_bytes(content[:2], "big")
                receipt = json.loads(content[2 + size :])
                answers[receipt["state"]] = [content[2 : 2 + size].decode(), loosen(receipt)]
    return {f"mqtt {name}": answer for name, answer in answers.items()}


def coap(url: str, token: str) -> dict[str, Any]:
    """Posts a reading in a confirmable message, and one with a wrong token."""
    address = urlsplit(url)
    found = {}
    for name, query in [("a reading", f"token={token}"), ("a wrong token", "token=x")]:
        options = b"\xb2up" + b"\x06thermo" + b"\x04coap"
        # Uri-Query, number 15: 4 above Uri-Path. Its length stands in a byte of its own from 13 on.
        long = len(query) >= 13
        extended = bytes([len(query) - 13]) if long else b""
        options += bytes([0x40 | (13 if long else len(query))]) + extended + query.encode()
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as link:
            link.settimeout(PATIENCE)
            message = b"\x41\x02\x12\x34\x07" + options + b"\xff21.4"
            link.sendto(message, (str(address.hostname), int(address.port or 0)))
            answer = link.recv(1500)
        # An acknowledgement with the same number and token, and its code: 2.04 is 0x44.
        found[f"coap {name}"] = {"head": answer[:5].hex()}
    return found
