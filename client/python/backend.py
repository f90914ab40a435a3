"""Build backend (PEP 517): maturin, with the options that WEFT_PYTHON_BUILD stands for."""

import os
import sys

from maturin import (
    build_editable,
    build_sdist,
    build_wheel,
    get_requires_for_build_editable,
    get_requires_for_build_sdist,
    get_requires_for_build_wheel,
    prepare_metadata_for_build_wheel,
)

__all__ = [
    "build_editable",
    "build_sdist",
    "build_wheel",
    "get_requires_for_build_editable",
    "get_requires_for_build_sdist",
    "get_requires_for_build_wheel",
    "prepare_metadata_for_build_wheel",
]

OPTIONS = {"release": "", "debug": "--profile dev", "device": "--no-default-features"}

if (build := os.environ.get("WEFT_PYTHON_BUILD") or "release") not in OPTIONS:
    sys.exit(f"invalid WEFT_PYTHON_BUILD {build!r}; set release, debug or device")
os.environ["MATURIN_PEP517_ARGS"] = f"{OPTIONS[build]} {os.environ.get('MATURIN_PEP517_ARGS', '')}"
os.environ["MATURIN_NO_MISSING_BUILD_BACKEND_WARNING"] = "1"
