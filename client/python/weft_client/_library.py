"""The Rust library of this package."""

import ctypes
import sys
from pathlib import Path

_ENDING = "dylib" if sys.platform == "darwin" else "so"

LIBRARY = ctypes.CDLL(str(Path(__file__).with_name("_native") / f"lib_native.{_ENDING}"))
