"""Builds firmware from the archive with CMake and a C compiler, and checks it in QEMU."""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

import figures
import leaks
from boards import BOARDS, run
from cold_chain import check_cold_chain
from network import start_network
from payments import check_payments
from program import StepError, Weft
from sensors import check_sensors

HERE = Path(__file__).resolve().parent
GUIDE = HERE.parents[1] / "docs/reference/tiny-client.md"
PARTS = ("figures", "leaks", "gateway", "agreement", "payments")


def check(arguments: argparse.Namespace, folder: Path) -> None:
    """Runs the selected parts in an empty folder outside of the repository."""
    parts = arguments.parts or PARTS
    run("tar", "-xzf", str(arguments.archive), "-C", str(folder))
    archive = next(folder.iterdir())
    sensors = {
        board: board.build(archive / "examples/sensor", folder / "sensor") for board in BOARDS
    }
    probes = {
        board: board.build(HERE, folder / "probe", f"-DARCHIVE={archive}") for board in BOARDS
    }
    if "leaks" in parts:
        for board, probe in probes.items():
            leaks.check_erasure(board, probe)
            count = leaks.check_branches(board, probe)
            print(f"{board.processor}: no secret stays, and {count} functions branch on no data")
    if "gateway" in parts:
        check_sensors(Weft(arguments.weft, folder), arguments.port, sensors)
    if "agreement" in parts:
        with start_network(arguments.weft, folder / "agreement", arguments.port) as network:
            for board, sensor in sensors.items():
                check_cold_chain(network, board, sensor)
    if "payments" in parts:
        source = archive / "examples/charging"
        builds = {board: board.build(source, folder / "charging").parent for board in BOARDS}
        # Each run takes a minute, and the two float conventions differ only in their linking.
        builds = {board: path for board, path in builds.items() if board.name != "mps2-soft"}
        with start_network(arguments.weft, folder / "payments", arguments.port) as network:
            check_payments(network, builds)
    if "figures" in parts:
        columns = {board: figures.measure(board, probes[board], sensors[board]) for board in BOARDS}
        print(figures.table(columns))
        for board, column in columns.items():
            figures.check_limits(board, column)
        figures.check_guide(GUIDE, columns)


def main() -> None:
    """Parses the arguments of run.sh."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"some of {', '.join(PARTS)}; the default is all")
    parser.add_argument("--archive", type=Path, required=True)
    parser.add_argument("--weft", type=Path, required=True)
    parser.add_argument("--port", type=int, default=31_400)
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f"unknown parts {sorted(unknown)}; choose from {', '.join(PARTS)}")
    with tempfile.TemporaryDirectory(prefix="weft-firmware-") as folder:
        try:
            check(arguments, Path(folder))
        except StepError as error:
            sys.exit(f"firmware: {error}")


main()
