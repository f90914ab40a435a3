"""A cold chain on the example sensor ends by itself at the first warm reading."""

from __future__ import annotations

from pathlib import Path

from boards import Board, require
from network import FAUCET, GATEWAY, Network
from program import poll

SELLER = "net/demo1.key"
# The sensor counts up from 20.0 °C in steps of 0.1 °C.
TERMS = "cold-chain --min 15 --max 20.5 --pay 5000 --arrival-by 1d"
PATIENCE = 180


def check_cold_chain(network: Network, board: Board, firmware: Path) -> None:
    """No command presents the readings to the agreement."""
    sensor = network.add_device(board, firmware, "box")
    seller = network.run(f"address --key {SELLER}")
    parties = f"--to {seller} --sensor {sensor.address}/{sensor.name}/temp --key {FAUCET}"
    agreement = network.weft.value(*f"agree new {TERMS} {parties}".split())["agreement"]
    network.run(f"agree accept {agreement} --yes --key {SELLER}")
    with network.start(sensor, network.port + GATEWAY, agreement):
        show = f"agree show {agreement}"
        poll(f"the end of {agreement}", lambda: "violated" in network.run(show), PATIENCE)
    steps = network.run(f"agree watch {agreement}")
    require("20.6 °C" in steps and "5,000 to buyer" in steps, f"{sensor.name} has caused {steps}")
    print(f"{board.processor}: the cold chain ends at 20.6 °C, and the buyer is refunded")
