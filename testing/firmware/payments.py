"""The example car pays the example charger, over links that lose answers and offer other proofs."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from boards import Board, require
from network import FAUCET, LINKS, Device, Network, start_nodes
from program import Answer, StepError, Weft, ask, poll
from relay import BAD_GATEWAY, Relay

PRICE = 1_000
REPEATED = "this payment or a later one is accepted"
# RAM of the whole charger, with its stack.
RAM_BYTES_MAX = 32_000
# Offset and value of the payload kind in a transfer.
KIND, TRANSFER = 94, b"\x01"
# Distance of the port of the other network.
OTHER_NETWORK = 40
# Longest wait for a device, in seconds.
PATIENCE = 180


class Link(Relay):
    """Connects a device to the gateway, and can cut the power while the device waits."""

    def __init__(self, network: Network, device: Device) -> None:
        super().__init__(network.gateway)
        self.network = network
        self.device = device
        self.cuts_power = False

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> Answer:
        """Passes a request on, before a power cut if one is due."""
        answer = ask(self.network.gateway, method, path, headers, body)
        if self.cuts_power:
            self.device.reset()
            self.cuts_power = False
            return BAD_GATEWAY
        return answer

    def restart(self) -> None:
        """Cuts the power at the next request."""
        self.cuts_power = True
        poll(f"a request of {self.device.name}", lambda: not self.cuts_power, PATIENCE)

    @contextmanager
    def run(self, offset: int, word: str) -> Iterator[None]:
        """Runs the device until the block ends."""
        port = self.network.port + LINKS + offset
        with self.listen(port), self.network.start(self.device, port, word):
            yield


class CarLink(Link):
    """Loses the first answer to each transfer, and cuts the power after that of the second."""

    def __init__(self, network: Network, device: Device) -> None:
        super().__init__(network, device)
        self.transfers: set[bytes] = set()

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> Answer:
        """Passes each request on, also if the car gets no answer."""
        is_transfer = path.endswith("/sealed") and body[KIND:].startswith(TRANSFER)
        if not is_transfer or body in self.transfers:
            return super().forward(method, path, headers, body)
        self.cuts_power |= len(self.transfers) == 1
        self.transfers.add(body)
        super().forward(method, path, headers, body)
        return BAD_GATEWAY


class ChargerLink(Link):
    """Collects the log of the charger, and can offer a proof in place of the gateway."""

    def __init__(self, network: Network, device: Device) -> None:
        super().__init__(network, device)
        self.log: list[str] = []
        self._offered = b""

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> Answer:
        """Answers with a piece of the offered proof until the charger has logged its result."""
        if path.endswith("/log"):
            self._offered = b""
            self.log.append(body.decode())
        elif proof := self._offered:
            first, last = map(int, re.findall(r"\d+", headers["Range"]))
            piece = proof[first : last + 1]
            content_range = f"bytes {first}-{first + len(piece) - 1}/{len(proof)}"
            return Answer(206, {"content-range": content_range}, piece)
        return super().forward(method, path, headers, body)

    def wait_for(self, text: str, count: int) -> None:
        """Waits until so many lines of the log begin with the text."""

        def is_logged() -> bool:
            return sum(line.startswith(text) for line in self.log) >= count

        try:
            poll(f"{count} times `{text}` from {self.device.name}", is_logged, PATIENCE)
        except StepError as error:
            raise StepError(f"{error}; its log is {self.log}") from error

    def require_refusal(self, proof: bytes, text: str) -> None:
        """Offers a proof to the idle charger, whose next line must begin with the text."""
        count = len(self.log)
        self._offered = proof
        self.wait_for("", count + 1)
        require(self.log[count].startswith(text), f"expected `{text}`, the log is {self.log}")


def check_payments(network: Network, builds: dict[Board, Path]) -> None:
    """Runs car and charger on each board. Changes the committee at the end."""
    pairs = [
        [network.add_device(board, folder / f"{role}.elf", role) for role in ("car", "charger")]
        for board, folder in builds.items()
    ]
    other = Weft(network.weft.program, network.weft.folder / "other")
    with start_nodes(other, network.port + OTHER_NETWORK, 1):
        foreign = [_prove(other, _pay(other, FAUCET, charger.address)) for _, charger in pairs]
    network.run("key new strong.key --scheme ml-dsa-65")
    _pay(network.weft, FAUCET, network.run("address --key strong.key"), 100 * PRICE)
    for (car, charger), proof in zip(pairs, foreign, strict=True):
        link = ChargerLink(network, charger)
        with link.run(0, charger.address):
            proofs = _check_car(CarLink(network, car), link)
            _check_charger(link, proofs, proof)
    _check_handover(network, builds)


def _check_car(link: CarLink, charger: ChargerLink) -> list[bytes]:
    """Returns the proofs of two payments, and of one that the balance does not cover."""
    network, car = link.network, link.device
    _pay(network.weft, FAUCET, car.address, 5 * PRICE // 2)

    def transfers() -> list[Any]:
        history = network.weft.run("--json", "history", car.address).lines()
        return [line for line in history if line["content"]["kind"] == "transfer"]

    with link.run(1, charger.device.address):
        poll(f"three orders of {car.name}", lambda: len(link.transfers) >= 3, PATIENCE)
        charger.wait_for("on", 2)
        link.restart()
        network.run(f"device claim {car.name} --key {FAUCET} --gateway {network.gateway}")
        link.restart()
        network.run(f"device presence {car.address} --gateway {network.gateway}")
    history = transfers()
    outcomes = [line["outcome"]["code"] for line in history]
    require(outcomes == ["applied", "applied", "insufficient"], f"{car.name} has {history}")
    require(len(link.transfers) == 3, f"{car.name} has signed {len(link.transfers)} transfers")
    print(f"{car.board.processor}: the car pays each order once, and answers claim and presence")
    return [_prove(network.weft, line["id"]) for line in history]


def _check_charger(link: ChargerLink, proofs: list[bytes], other_network: bytes) -> None:
    weft, charger = link.network.weft, link.device
    first, second, refused = proofs
    other_receiver = _prove(weft, _pay(weft, FAUCET, link.network.run("address --key strong.key")))
    link.require_refusal(second, REPEATED)
    link.require_refusal(refused, "the ledger refused")
    link.require_refusal(other_receiver, "the transfer pays another account")
    link.require_refusal(other_network, "the payment is from another network")
    link.require_refusal(_flip(second, -500), "the trusted committee did not sign")
    link.require_refusal(_flip(second, 1_000), "invalid proof")
    count = sum(line.startswith(REPEATED) for line in link.log)
    link.restart()
    # Without its cursor, the charger gets its last payment from the gateway again.
    link.wait_for(REPEATED, count + 1)
    link.require_refusal(first, REPEATED)
    _pay(weft, FAUCET, charger.address, PRICE - 1)
    _pay(weft, "strong.key", charger.address)
    link.wait_for("on", 3)
    is_exact = link.log[-2:] == ["wrong amount or reference", "on"] and link.log.count("on") == 3
    require(is_exact, f"{charger.name} has the log {link.log}")
    print(f"{charger.board.processor}: the charger switches on 3 times, and refuses 8 proofs")


def _check_handover(network: Network, builds: dict[Board, Path]) -> None:
    """Two of four validators leave, so the first committee has no quorum for new proofs."""
    keys = [f"--key=net/node{index}/node.key" for index in range(3)]
    for validator in network.weft.value("committee")["validators"][:1:-1]:
        network.run(f"committee remove {validator['node']} --yes", *keys)
    for board, folder in builds.items():
        charger = network.add_device(board, folder / "charger.elf", "late")
        link = ChargerLink(network, charger)
        _pay(network.weft, "strong.key", charger.address)
        with link.run(0, charger.address):
            link.wait_for("new committee", 1)
            static, stack = charger.measure_ram()
        require(link.log == ["on", "new committee"], f"{charger.name} has the log {link.log}")
        require(static + stack <= RAM_BYTES_MAX, f"{charger.name}: {static} + {stack} bytes of RAM")
        flash = board.sizes(charger.firmware)[0]
        sizes = f"{static:,} bytes of static RAM, {stack:,} of stack and {flash:,} of flash"
        print(f"{board.processor}: the charger follows a handover with {sizes}")


def _pay(weft: Weft, key: str, address: str, amount: int = PRICE) -> str:
    return str(weft.value("send", address, str(amount), "--reference=plug 1", "--key", key)["id"])


def _prove(weft: Weft, transaction: str) -> bytes:
    return weft.run("proof", transaction, "--out", "-").ok().out


def _flip(proof: bytes, offset: int) -> bytes:
    changed = bytearray(proof)
    changed[offset] ^= 1
    return bytes(changed)
