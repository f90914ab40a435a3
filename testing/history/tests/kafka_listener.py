"""A Kafka listener with TLS, SASL and faults, in front of a broker that has none of them."""

from __future__ import annotations

import hashlib
import hmac
import socket
import socketserver
import ssl
import struct
import threading
from base64 import b64encode
from contextlib import suppress

PRODUCE, METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 0, 3, 17, 18, 36
UNSUPPORTED_MECHANISM, UNSUPPORTED_VERSION, AUTHENTICATION_FAILED = 33, 35, 58
USER, PASSWORD = "sender", "pass, word="


def text(value: str) -> bytes:
    """Encode a string of the protocol."""
    return struct.pack(">h", len(value)) + value.encode()


def send(peer: socket.socket, frame: bytes) -> None:
    """Write a frame."""
    peer.sendall(struct.pack(">i", len(frame)) + frame)


def receive(peer: socket.socket, length: int | None = None) -> bytes:
    """Read a frame, or `length` bytes."""
    wanted, data = length or int.from_bytes(receive(peer, 4), "big"), b""
    while len(data) < wanted:
        if not (more := peer.recv(wanted - len(data))):
            raise ConnectionError
        data += more
    return data


class Listener(socketserver.ThreadingTCPServer):
    """Serves until `shutdown`."""

    daemon_threads = True

    def __init__(self, broker_port: int, tls: ssl.SSLContext) -> None:
        """Listen on a free port."""
        super().__init__(("127.0.0.1", 0), Connection)
        self.broker_port, self.port, self.tls = broker_port, self.server_address[1], tls
        self.mechanism = "PLAIN"
        self.throttle_ms = 0
        # Error codes for the next requests to produce, which must have one partition.
        self.errors: list[int] = []
        # Error codes for the first partition of the next requests. The broker gets the others.
        self.partition_errors: list[int] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Connection(socketserver.BaseRequestHandler):
    """One client. A request before the login ends the connection."""

    server: Listener

    def handle(self) -> None:
        """Answer requests."""
        self.is_authenticated, self.transcript = False, ""
        with (
            suppress(OSError),
            self.server.tls.wrap_socket(self.request, server_side=True) as client,
            socket.create_connection(("127.0.0.1", self.server.broker_port)) as self.broker,
        ):
            while request := receive(client):
                send(client, request[4:8] + self.answer(request))

    def relay(self, request: bytes) -> bytes:
        """Return the response of the broker, without the correlation id."""
        send(self.broker, request)
        return receive(self.broker)[4:]

    def answer(self, request: bytes) -> bytes:
        """Return a response without the correlation id."""
        key, version, _, name_length = struct.unpack_from(">hhih", request)
        body, server = request[10 + name_length :], self.server
        if key == API_VERSIONS:
            return self.versions(request, version)
        if key == SASL_HANDSHAKE:
            error = 0 if body == text(server.mechanism) else UNSUPPORTED_MECHANISM
            return struct.pack(">hi", error, 1) + text(server.mechanism)
        if key == SASL_AUTHENTICATE:
            reply = self.authenticate(body[4:].decode())
            error, data = AUTHENTICATION_FAILED if reply is None else 0, (reply or "").encode()
            return struct.pack(">hhi", error, -1, len(data)) + data + bytes(8 * version)
        if not self.is_authenticated:
            raise ConnectionError
        if key == PRODUCE:
            return self.produce(request, body)
        old, new = (b"127.0.0.1" + struct.pack(">i", n) for n in [server.broker_port, server.port])
        return self.relay(request).replace(old, new) if key == METADATA else self.relay(request)

    def versions(self, request: bytes, version: int) -> bytes:
        """Add SASL to the requests of the broker."""
        if version > 0:
            return struct.pack(">hi3h", UNSUPPORTED_VERSION, 1, API_VERSIONS, 0, 0)
        sasl = struct.pack(">6h", SASL_HANDSHAKE, 0, 1, SASL_AUTHENTICATE, 0, 1)
        entries = self.relay(request)[6:] + sasl
        return struct.pack(">hi", 0, len(entries) // 6) + entries

    def produce(self, request: bytes, body: bytes) -> bytes:
        """Answer in version 8. Kafka stores the records of a throttled request."""
        if self.server.partition_errors:
            return self.fail_first_partition(request, body)
        if not self.server.errors:
            return self.relay(request)[:-4] + struct.pack(">i", self.server.throttle_ms)
        topic_and_partition = body[8 : 22 + int.from_bytes(body[12:14], "big")]
        result = struct.pack(">h3qihi", self.server.errors.pop(0), -1, -1, -1, 0, -1, 0)
        return topic_and_partition + result

    def fail_first_partition(self, request: bytes, body: bytes) -> bytes:
        """Remove the first partition from a request, and add its error to the response."""
        at = 14 + int.from_bytes(body[12:14], "big")
        count, index, length = struct.unpack_from(">3i", body, at)
        failed = struct.pack(
            ">ih3qih", index, self.server.partition_errors.pop(0), *[-1] * 3, 0, -1
        )
        topic, rest = body[8:at], bytes(4)
        if count > 1:
            others = body[:at] + struct.pack(">i", count - 1) + body[at + 12 + length :]
            rest = self.relay(request[: -len(body)] + others)[len(topic) + 4 :]
        return topic + struct.pack(">i", count) + failed + rest

    def authenticate(self, message: str) -> str | None:
        """Take one step of RFC 4616 or RFC 5802. Return None for a wrong login."""
        if self.server.mechanism == "PLAIN":
            self.is_authenticated = message == f"\0{USER}\0{PASSWORD}"
            return "" if self.is_authenticated else None
        if message.startswith(first := f"n,,n={USER},"):
            challenge = f"{message.removeprefix(first)}x,s={b64encode(b'salt').decode()},i=4096"
            self.transcript = f"{message[3:]},{challenge},"
            return challenge
        digest, (final, _, proof) = "sha" + self.server.mechanism[-3:], message.partition(",p=")
        salted = hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), b"salt", 4096)
        client, own = (hmac.digest(salted, name, digest) for name in [b"Client Key", b"Server Key"])
        signed = (self.transcript + final).encode()
        signature = hmac.digest(hashlib.new(digest, client).digest(), signed, digest)
        expected = bytes(byte ^ signature[index] for index, byte in enumerate(client))
        self.is_authenticated = proof.encode() == b64encode(expected)
        verifier = b64encode(hmac.digest(own, signed, digest)).decode()
        return f"v={verifier}" if self.is_authenticated else None
