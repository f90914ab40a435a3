"""Runs Schemathesis against a node whose ledger has each kind of object."""

import json
import os
import subprocess
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path

import known
import sample
from program import Weft

HERE = Path(__file__).resolve().parent
SCHEMATHESIS = Path(sys.executable).with_name("schemathesis")
SECONDS_MAX = 1800


def main(program: Path, options: list[str]) -> int:
    """Returns the exit code of Schemathesis."""
    with tempfile.TemporaryDirectory() as folder:
        weft = Weft(program, Path(folder))
        sample.make(weft)
        with sample.node(weft) as node:
            api = node.ready["api"]
            (weft.folder / known.FILE).write_text(json.dumps(asdict(known.collect(weft, api))))
            settings = f"--config-file={HERE / 'schemathesis.toml'}"
            path = f"{HERE}:{os.environ['PYTHONPATH']}"
            hooks = {"SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": path}
            return subprocess.run(
                [SCHEMATHESIS, settings, "run", "--seed=1", *options, f"{api}/openapi.json"],
                cwd=folder,
                env=os.environ | hooks,
                timeout=SECONDS_MAX,
                check=False,
            ).returncode


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
