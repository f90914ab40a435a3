"""Ports for a network that restarts its servers, beside other runs on this machine."""

from __future__ import annotations

import socket

from program import StepError

# Above the ports of the other tests, and below the ephemeral range.
BASE_PORTS = range(31_000, 31_100, 10)
# A bound socket at this distance from the base port is the lock, until the process ends.
LOCK_PORT = 9

_locks: dict[int, socket.socket] = {}


def reserve_ports(wanted: int | None = None) -> int:
    """Reserves the ports of one network, and returns its base port."""
    for base_port in BASE_PORTS if wanted is None else [wanted]:
        if base_port == wanted and base_port in _locks:
            return base_port
        lock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            lock.bind(("127.0.0.1", base_port + LOCK_PORT))
        except OSError:
            lock.close()
            continue
        _locks[base_port] = lock
        return base_port
    raise StepError(f"other runs use the ports from {wanted or BASE_PORTS.start}; wait for them")
