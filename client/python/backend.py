"""Builds the wheel: the Python files and two shared libraries (PEP 517), or `backend.py FOLDER`.

Needs cargo and cc, and nothing from the network but what cargo needs (docs/decisions/devices.md).
WEFT_PYTHON_BUILD selects the library of `Client`: `release`, `debug`, or `device` for none.
"""

from __future__ import annotations

import base64
import hashlib
import os
import pathlib
import re
import subprocess
import sys
import sysconfig
import zipfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
VERSION = re.findall(r'^version = "(.+)"', (ROOT / "Cargo.toml").read_text("utf-8"), re.M)[0]
INFO = f"weft_client-{VERSION}.dist-info"
METADATA = f"""Metadata-Version: 2.1
Name: weft-client
Version: {VERSION}
License: Apache-2.0
Requires-Python: >=3.9
Provides-Extra: arrow
Requires-Dist: pyarrow>=14; extra == "arrow"
"""
BUILDS = {
    "release": "cargo rustc --release --locked --package weft-python -- -C strip=symbols",
    # The selection of the tests, so that no dependency is built again.
    "debug": "cargo build --workspace --all-features --lib --example weft-compat-client",
}


def device_library() -> pathlib.Path:
    """Builds client/c and returns the path of the shared library made of it."""
    target = ROOT / "target" / "tiny"
    manifest = str(ROOT / "client" / "c" / "Cargo.toml")
    build = ["cargo", "build", "--release", "--locked", "--manifest-path", manifest]
    subprocess.run([*build, "--target-dir", str(target)], check=True)
    made = target / "release" / "libweft_client.so"
    archive = target / "release" / "libweft_client.a"
    link = ["cc", "-shared", "-o", str(made), "-Wl,--whole-archive", str(archive)]
    subprocess.run([*link, "-Wl,--no-whole-archive", "-Wl,--gc-sections"], check=True)
    return made


def client_library(profile: str) -> pathlib.Path:
    """Builds the Rust package of this folder and returns the path of its library."""
    if profile not in BUILDS:
        sys.exit(f"invalid WEFT_PYTHON_BUILD {profile!r}; set release, debug or device")
    subprocess.run(BUILDS[profile].split(), cwd=ROOT, check=True)
    return ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / profile / "libweft_python.so"


def build_wheel(wheel_directory: str, *_settings: object, **_named: object) -> str:
    """PEP 517: writes the wheel and returns its name. Any Python 3, this platform."""
    platform = sysconfig.get_platform().replace("-", "_").replace(".", "_")
    tag = f"py3-none-{platform}"
    sources = sorted((HERE / "weft_client").iterdir())
    parts = [source for source in sources if source.suffix in (".py", ".pyi", ".typed")]
    if (profile := os.environ.get("WEFT_PYTHON_BUILD") or "release") != "device":
        parts.append(client_library(profile))
    files = {
        **{f"weft_client/{part.name}": part.read_bytes() for part in [*parts, device_library()]},
        f"{INFO}/METADATA": METADATA.encode(),
        f"{INFO}/WHEEL": "Wheel-Version: 1.0\nGenerator: weft\nRoot-Is-Purelib: false\n"
        f"Tag: {tag}\n".encode(),
    }
    compression = zipfile.ZIP_STORED if profile == "debug" else zipfile.ZIP_DEFLATED
    name = f"weft_client-{VERSION}-{tag}.whl"
    record = ""
    with zipfile.ZipFile(pathlib.Path(wheel_directory) / name, "w", compression) as wheel:
        for path, content in files.items():
            wheel.writestr(path, content)
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=")
            record += f"{path},sha256={digest.decode()},{len(content)}\n"
        wheel.writestr(f"{INFO}/RECORD", f"{record}{INFO}/RECORD,,\n")
    return name


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit("usage: backend.py FOLDER")
    folder = pathlib.Path(sys.argv[1])
    folder.mkdir(parents=True, exist_ok=True)
    print(folder / build_wheel(str(folder)))
