"""Emulated boards: the build of their firmware from the archive, and their start in QEMU."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from program import StepError


@dataclass(frozen=True)
class Board:
    """A value of BOARD in the example's CMake files."""

    name: str
    processor: str
    # The library that CMake must select.
    target: str
    qemu: str
    tools: str = "arm-none-eabi"
    settings_address: int = 0x1F000
    # Options of QEMU that load a firmware, and that connect it to standard input and output.
    loader: str = "-kernel {}"
    console: tuple[str, ...] = ("-serial", "stdio")

    def build(self, source: Path, folder: Path, *options: str) -> Path:
        """Builds a project with CMake, without warnings, and returns its first firmware."""
        folder = folder / self.name
        run("cmake", "-S", str(source), "-B", str(folder), f"-DBOARD={self.name}", *options)
        output = run("cmake", "--build", str(folder), "--verbose")
        require("warning" not in output, f"the build for {self.name} warns: {output}")
        library = "libweft_portable.a" if self.target == "portable" else f"/{self.target}/"
        require(library in output, f"{self.name} does not link {self.target}: {output}")
        return min(folder.glob("*.elf"))

    def sizes(self, firmware: Path) -> tuple[int, int]:
        """Returns the bytes of flash and of static RAM."""
        row = run(f"{self.tools}-size", str(firmware)).splitlines()[1]
        text, data, bss = map(int, row.split()[:3])
        return text + data, data + bss

    @contextmanager
    def start(self, firmware: Path, *options: str) -> Iterator[subprocess.Popen[bytes]]:
        """Runs the firmware until the block ends."""
        common = ["-display", "none", "-monitor", "none", "-nic", "none"]
        loader = [word.format(firmware) for word in self.loader.split()]
        command = [*self.qemu.split(), *common, *loader, *options]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as qemu:
            try:
                yield qemu
            finally:
                qemu.kill()


MPS2 = "qemu-system-arm -M mps2-an386"
# The nRF51822 exists with 16 and with 32 KiB of RAM.
MICROBIT = "qemu-system-arm -M microbit -global nrf51-soc.sram-size=32768"
VIRT = "qemu-system-riscv32 -M virt -bios none -cpu rv32,a=off,f=off,d=off"
BOARDS = (
    Board("mps2", "Cortex-M4", "thumbv7em-none-eabihf", MPS2),
    Board("mps2-soft", "Cortex-M4, soft float", "thumbv7em-none-eabi", MPS2),
    Board("microbit", "Cortex-M0", "thumbv6m-none-eabi", MICROBIT),
    Board(
        "virt", "RV32IMC", "riscv32imc-unknown-none-elf", VIRT, "riscv64-unknown-elf", 0x8001F000
    ),
)


def run(*command: str) -> str:
    """Returns all output of a command that must succeed."""
    ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    output = ended.stdout.decode(errors="replace")
    require(ended.returncode == 0, f"{' '.join(command)}: ended with {ended.returncode}: {output}")
    return output


def require(condition: object, failure: str) -> None:
    """Ends the suite with this text unless the condition holds."""
    if not condition:
        raise StepError(failure)
