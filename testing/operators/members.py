"""Thirty sites agree on their members within a minute of each change, and then stop calling.

members.sh starts this program, with `weft` and an empty folder as its arguments.
"""

from __future__ import annotations

import socket
import struct
import sys
import time
from pathlib import Path

from local_site import LocalSite
from program import StepError, Weft

SITES = 30
# Each site invites that many others, so the last ones are three links from the founder.
INVITEES = 3
AGREEMENT_S = 60
POLL_S = 0.5
# Longer than an exchange of cards can last.
SILENCE_S = 35
FIRST_PORT = 20_000
# The ports of a UDP header, and the first byte of its content.
DATAGRAM = struct.Struct("!HH4xB")
# Only the handshake of a QUIC connection has packets with a long header.
LONG_HEADER = 0x80


class Site(LocalSite):
    """A running site, with the commands of its owner."""

    def __init__(self, program: Path, top: Path, number: int, inviter: Site | None) -> None:
        self.name = f"site{number}"
        super().__init__(Weft(program, top / self.name), port=FIRST_PORT + 10 * number)
        ticket = ["--join", inviter.weft.value("invite", self.name)["code"]] if inviter else []
        self.start(f"--name={self.name}", *ticket)

    def rename(self, name: str) -> None:
        """Restarts the site under another name."""
        self.stop()
        self.name = name
        self.resume(f"--name={name}")

    def members(self) -> set[str]:
        """Returns the names in the cards of all members, with this site."""
        cards = self.get("/site/v1/members")
        return {it["claimed_name"] or it["name"] for it in cards} | {self.name}


def await_agreement(sites: list[Site], change: str, start: float) -> None:
    """Waits until each site lists exactly these, and prints the time since `start`."""
    names = {site.name for site in sites}

    while behind := [site.name for site in sites if site.members() != names]:
        if time.monotonic() > start + AGREEMENT_S:
            raise StepError(f"{AGREEMENT_S} s after {change}, {behind} list other members")
        time.sleep(POLL_S)
    seconds = time.monotonic() - start
    if seconds > AGREEMENT_S:
        raise StepError(f"the sites agree only {seconds:.1f} s after {change}")
    print(f"ok  {len(sites)} sites agree {seconds:.1f} s after {change}", flush=True)


def await_silence() -> None:
    """Each exchange of cards has a connection of its own, while those of the ledger stay open."""
    start = time.monotonic()
    last_handshake = start
    packets = 0
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP) as tap:
        tap.settimeout(1)
        while time.monotonic() < last_handshake + SILENCE_S:
            try:
                packet = tap.recv(128)
            except TimeoutError:
                continue
            packets += 1
            ip_header_bytes = 4 * (packet[0] & 0x0F)
            source, target, first_byte = DATAGRAM.unpack_from(packet, ip_header_bytes)
            if first_byte & LONG_HEADER:
                last_handshake = time.monotonic()
                if last_handshake > start + AGREEMENT_S:
                    raise StepError(f"port {source} still calls {target}, although all sites agree")
    if not packets:
        raise StepError("no packet of the ledger was seen, so the calls were not seen either")
    seconds = last_handshake - start
    print(f"ok  the calls end {seconds:.1f} s later; none in the next {SILENCE_S} s", flush=True)


def main(program: Path, top: Path) -> None:
    """Builds the network, and makes three changes at its edge."""
    sites = [Site(program, top, 0, None)]
    for number in range(1, SITES - 1):
        sites.append(Site(program, top, number, sites[(number - 1) // INVITEES]))
    await_agreement(sites, "the last of their starts", time.monotonic())

    start = time.monotonic()
    sites.append(Site(program, top, SITES - 1, sites[-1]))
    await_agreement(sites, "a join", start)

    start = time.monotonic()
    sites[SITES // 2].rename("renamed")
    await_agreement(sites, "a new name", start)
    await_silence()

    start = time.monotonic()
    removed = sites.pop()
    sites[-1].weft.run("invite", removed.name, "--end", "--yes").ok()
    await_agreement(sites, "the end of a link", start)
    # A removed site keeps asking for its admission.
    removed.stop()
    await_silence()


try:
    main(Path(sys.argv[1]), Path(sys.argv[2]))
except StepError as error:
    sys.exit(f"BROKEN  {error}")
