"""Links the library that fits the compiler's flags. PlatformIO runs this file in its folder."""

import sys
from pathlib import Path

from SCons.Script import DefaultEnvironment

CORES_WITH_DSP = ("cortex-m4", "cortex-m7", "cortex-m33")

environment = DefaultEnvironment()
command = environment.subst("$CC $CCFLAGS $LINKFLAGS")
if "riscv" in command:
    target = "riscv32imc-unknown-none-elf"
elif "-mfloat-abi=hard" in command:
    target = "thumbv7em-none-eabihf"
elif any(f"-mcpu={core}" in command for core in CORES_WITH_DSP):
    target = "thumbv7em-none-eabi"
elif "-mcpu=cortex-m" in command:
    target = "thumbv6m-none-eabi"
else:
    sys.exit(f"weft: no library fits `{command}`; name weft-arduino-VERSION.zip in lib_deps")
environment.Append(LIBPATH=[str(Path.cwd() / "lib" / target)], LIBS=["weft_client"])
