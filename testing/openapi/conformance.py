"""Runs Schemathesis against a new `weft dev`."""

import subprocess
import sys
import tempfile
from pathlib import Path

from program import Weft

SETTINGS = Path(__file__).resolve().with_name("schemathesis.toml")
SCHEMATHESIS = Path(sys.executable).with_name("schemathesis")
SECONDS_MAX = 1800


def main(program: Path) -> int:
    """Returns the exit code of Schemathesis."""
    with tempfile.TemporaryDirectory() as folder:
        weft = Weft(program, Path(folder))
        with weft.serve("ready", "dev", "--quiet", "--nodes=1") as dev:
            url = f"{dev.ready['nodes'][0]['api']}/openapi.json"
            command = [str(SCHEMATHESIS), "--config-file", str(SETTINGS), "run", "--seed=1", url]
            return subprocess.run(command, cwd=folder, timeout=SECONDS_MAX, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
