"""Builds firmware from the archive with CMake and a C compiler, and checks it in QEMU."""

from __future__ import annotations

import argparse
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

import figures
import leaks
from boards import BOARDS, Board, run
from cold_chain import check_cold_chain
from guest import check_guest
from network import start_network
from payments import check_payments
from portable import XTENSA, XtensaBuild, check_arduino, check_signatures
from power_cuts import check_power_cuts
from program import StepError, Weft
from sensors import check_sensors

HERE = Path(__file__).resolve().parent
GUIDE = HERE.parents[1] / "docs/reference/tiny-client.md"
LIBRARY_PARTS = ("figures", "leaks", "gateway", "agreement", "payments", "guest")
PORTABLE_PARTS = ("portable-leaks", "portable-payments", "power-cuts", "signatures", "examples")
PARTS = LIBRARY_PARTS + PORTABLE_PARTS
PORTABLE = "-DWEFT_TARGET=portable"
PORTABLE_BOARDS = [
    replace(board, target="portable", processor=f"{board.processor}, portable")
    for board in BOARDS
    if board.name != "mps2-soft"
]


def check(arguments: argparse.Namespace, folder: Path) -> None:
    """Runs the selected parts in an empty folder outside of the repository."""
    run("tar", "-xzf", str(arguments.archive), "-C", str(folder))
    archive = next(folder.iterdir())
    if set(arguments.parts) & set(LIBRARY_PARTS):
        check_libraries(arguments, archive, folder)
    if set(arguments.parts) & set(PORTABLE_PARTS):
        (folder / "portable").mkdir()
        check_portable(arguments, archive, folder / "portable")


def check_portable(arguments: argparse.Namespace, archive: Path, folder: Path) -> None:
    """Runs the selected parts for the generated C."""
    parts = arguments.parts
    build = XtensaBuild(archive, folder)
    if "portable-leaks" in parts:
        probes = {XTENSA: build.link(HERE / "probe.c", archive / "examples/sensor/ram_flash.c")}
        for board in PORTABLE_BOARDS:
            probes[board] = board.build(HERE, folder, f"-DARCHIVE={archive}", PORTABLE)
        check_leaks(probes)
        for board, probe in probes.items():
            print(f"{board.processor}: {figures.describe_seals(board, probe)}")
    if "power-cuts" in parts:
        firmware = build.link(HERE / "xtensa/thermometer.c", archive / "src/weft_sensor.c")
        check_power_cuts(Weft(arguments.weft, folder), firmware)
    if "portable-payments" in parts:
        board = PORTABLE_BOARDS[0]
        built = board.build(archive / "examples/charging", folder / "charging", PORTABLE)
        with start_network(arguments.weft, folder / "payments", arguments.port) as network:
            check_payments(network, {board: built.parent})
    if "examples" in parts:
        example = archive / "examples/esp-idf/main/thermometer.c"
        build.compile(example, "-std=gnu17", "-DESP_PLATFORM")
        name = archive.name.replace("tiny", "arduino")
        check_arduino(arguments.archive.with_name(f"{name}.zip"), folder)
    if "signatures" in parts:
        check_signatures(build, folder)


def check_leaks(probes: dict[Board, Path]) -> None:
    """Runs both checks on secrets."""
    for board, probe in probes.items():
        leaks.check_erasure(board, probe)
        count = leaks.check_branches(board, probe)
        print(f"{board.processor}: no secret stays, and {count} functions branch on no data")


def check_libraries(arguments: argparse.Namespace, archive: Path, folder: Path) -> None:
    """Runs the selected parts for the built libraries."""
    parts = arguments.parts
    if "guest" in parts:
        check_guest(archive, folder)
    sensors = {
        board: board.build(archive / "examples/sensor", folder / "sensor") for board in BOARDS
    }
    probes = {
        board: board.build(HERE, folder / "probe", f"-DARCHIVE={archive}") for board in BOARDS
    }
    if "leaks" in parts:
        check_leaks(probes)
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
    arguments.parts = arguments.parts or PARTS
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f"unknown parts {sorted(unknown)}; choose from {', '.join(PARTS)}")
    with tempfile.TemporaryDirectory(prefix="weft-firmware-") as folder:
        try:
            check(arguments, Path(folder))
        except StepError as error:
            sys.exit(f"firmware: {error}")


main()
