"""The libraries of the archive replace no function of a firmware, and cause no warning."""

from __future__ import annotations

import re
from pathlib import Path

from boards import BOARDS, require, run

PROCESSORS = {
    "thumbv6m-none-eabi": "-mcpu=cortex-m0plus",
    "thumbv7em-none-eabi": "-mcpu=cortex-m33",
    "thumbv7em-none-eabihf": "-mcpu=cortex-m4 -mfloat-abi=hard -mfpu=fpv4-sp-d16",
}
NEWLIB = "-lm --specs=nano.specs --specs=nosys.specs -Wl,--gc-sections,--fatal-warnings"


def check_guest(archive: Path, folder: Path) -> None:
    """Each library exports only `weft_*` and imports nothing. Those for Arm link beside newlib."""
    for board in BOARDS:
        library = f"{archive}/lib/{board.target}/libweft_client.a"
        listed = run(f"{board.tools}-nm", "--extern-only", library)
        symbols = re.findall(r"^.{8} (. \S+)$", listed, re.MULTILINE)
        foreign = [symbol for symbol in symbols if not symbol.startswith("T weft_")]
        require(symbols and not foreign, f"{board.target} has the symbols {foreign}")
        if board.target in PROCESSORS:
            run(
                *("arm-none-eabi-gcc", "-mthumb", *PROCESSORS[board.target].split()),
                *(f"-I{archive}/include", str(Path(__file__).with_suffix(".c"))),
                # Zephyr links all members.
                *("-Wl,--whole-archive", library, "-Wl,--no-whole-archive", *NEWLIB.split()),
                *("-o", f"{folder}/guest.elf"),
            )
    print("The libraries export only weft_*, and link beside newlib without a warning")
