"""Network isolation: the commands of a page reach only servers that the page started."""

from __future__ import annotations

import fcntl
import re
import shutil
import socket
import struct
import subprocess

UNSHARE = ["unshare", "--map-root-user", "--net"]
# Node, seller, gateway, and the four nodes of `weft dev`.
DEFAULT_PORTS = {*range(4810, 4814), 1883, 4880, 4882, 4883, 4884, 4885, 5683, 8883}
DEFAULT_PORTS |= {*range(14265, 14269), *range(14365, 14369)}
NAMED_PORT = re.compile(r"(?:\.\d+:|localhost:|-port | -p )(\d{4,5})\b")
SIOCSIFFLAGS = 0x8914
IFF_UP = 1


def has_namespaces() -> bool:
    """Whether this process may create a network namespace."""
    if not shutil.which("unshare"):
        return False
    return subprocess.run([*UNSHARE, "true"], capture_output=True).returncode == 0


def start_loopback() -> None:
    """Starts the loopback interface, which is down in a new namespace."""
    with socket.socket() as handle:
        fcntl.ioctl(handle, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))


def named_ports(page: str) -> set[int]:
    """The ports in the addresses and options of a page."""
    return set(map(int, NAMED_PORT.findall(page)))


def taken(ports: set[int]) -> list[int]:
    """The ports that a program uses on loopback. Connects to none of them."""
    return [port for port in sorted(ports) if not _is_free(port)]


def _is_free(port: int) -> bool:
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        # Closed connections of the previous page do not count.
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            tcp.bind(("127.0.0.1", port))
            udp.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
