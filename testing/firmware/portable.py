"""The portable client: its builds for Xtensa, its signatures, and its packages."""

from __future__ import annotations

import os
import subprocess
import zipfile
from pathlib import Path

from boards import Board, require, run

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# Debian's compiler is for the LX106, whose instructions the larger cores also have.
XTENSA = Board(
    "xtensa",
    "Xtensa",
    "portable",
    "qemu-system-xtensa -M sim -cpu dc233c -semihosting",
    "xtensa-lx106-elf",
    loader="-serial none -device loader,cpu-num=0,file={}",
    console=(),
)
PICOLIBC = "/usr/lib/xtensa-lx106-elf"
STRICT = ("-std=c99", "-Os", "-Wall", "-Wextra", "-pedantic", "-Werror")


class XtensaBuild:
    """Firmware from the sources of the unpacked archive."""

    def __init__(self, archive: Path, folder: Path) -> None:
        self._folder = folder
        self._compile = (
            *(f"{XTENSA.tools}-gcc", *STRICT, "-ffunction-sections", "-fdata-sections"),
            *(f"-isystem{PICOLIBC}/include", f"-I{archive}/include"),
            f"-I{archive}/examples/sensor",
        )
        self._client = self.compile(archive / "src/weft_client.c")

    def compile(self, source: Path, *options: str) -> Path:
        """Returns the object of a source, which must cause no warning."""
        made = self._folder / f"{source.stem}.o"
        run(*self._compile, *options, "-c", str(source), "-o", str(made))
        return made

    def link(self, main: Path, *more: Path | str) -> Path:
        """Returns a firmware. The linker refuses one of more than 96 kB."""
        made = self._folder / f"{main.stem}.elf"
        inputs = (main, *more, HERE / "xtensa/board.c", self._client, f"{PICOLIBC}/lib/libc.a")
        options = ("-nostdlib", "-Wl,--gc-sections", f"-T{HERE}/xtensa/firmware.ld")
        run(*self._compile, *options, *map(str, inputs), "-lgcc", "-o", str(made))
        return made


def check_signatures(build: XtensaBuild, folder: Path) -> None:
    """The emulated Xtensa makes the signatures of the library for this machine."""
    inputs = int(os.environ.get("PORTABLE_INPUTS", "10000"))
    source = ROOT / "client/c/tests/signatures.c"
    native = folder / "signatures"
    library = f"{ROOT}/target/tiny/release/libweft_client.a"
    options = (f"-DINPUTS={inputs}", f"-I{ROOT}/client/c/include", "-Wl,--gc-sections")
    run("cc", *options, str(source), library, "-o", str(native))
    expected = subprocess.check_output(native)
    require(len(set(expected.splitlines())) == inputs, "the native library has not signed")
    with XTENSA.start(build.link(source, f"-DINPUTS={inputs}")) as qemu:
        actual, _ = qemu.communicate(timeout=60 + inputs)
    require(actual == expected, "the signatures on Xtensa differ from the native ones")
    print(f"Xtensa: {inputs:,} signatures equal the native ones")


def check_arduino(library: Path, folder: Path) -> None:
    """Arduino's builder accepts the library, and compiles it and its example for Xtensa.

    The ESP32 core is missing, so the example gets only declarations, and weft_esp32.c stays empty.
    """
    libraries = folder / "libraries"
    built = folder / "sketch"
    built.mkdir()
    with zipfile.ZipFile(library) as packed:
        packed.extractall(libraries)
    output = run(
        *("arduino-builder", "-compile", "-fqbn=weft:esp32:xtensa", f"-build-path={built}"),
        *("-hardware=/usr/share/arduino-builder", f"-hardware={HERE}/arduino", "-tools=/usr/bin"),
        f"-libraries={libraries}",
        f"{libraries}/Weft/examples/Thermometer/Thermometer.ino",
    )
    require("warning" not in output.lower(), f"the Arduino library causes a warning: {output}")
    missing = run(f"{XTENSA.tools}-nm", "--undefined-only", f"{built}/sketch.o").split()
    missing = [name for name in missing if "weft_" in name]
    require(missing == ["weft_esp32_start"], f"the Arduino library lacks {missing}")
    print("Arduino: the library and its example compile, without the ESP32 core")
