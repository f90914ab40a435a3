"""Runs the programs below an installation prefix in an empty folder."""

import re
import sys
import tempfile
from pathlib import Path

from program import StepError, Weft, wait

STREAM, VALUE = "hall/temp", "21.4"


def main(prefix: Path) -> None:
    """Posts a reading at the first node of `weft dev`, and reads it at the last."""
    with tempfile.TemporaryDirectory() as folder:
        weft = Weft(prefix / "bin/weft", Path(folder))
        with weft.serve("ready", "dev", "--quiet") as dev:
            weft.use(dev.ready["nodes"][0]["api"])
            posted = weft.value("post", STREAM, "--data", VALUE)
            last = dev.ready["nodes"][3]["api"]
            wait(last, f"/v1/transactions/{posted['id']}", {}, "certified")
            weft.use(last)
            _expect_value(weft, f"read {STREAM}")
            print(f"{weft.program}: posted {VALUE} at node 0, read it at node 3")
            if (prefix / "bin/weft-data").exists():
                _export(weft, (prefix / "lib/systemd/system/weft-data.service").read_text())
                print(f"{weft.program}: the command of weft-data.service exported the reading")
        unit = prefix / "lib/systemd/system/weft-site.service"
        if unit.exists():
            _run_site(Weft(prefix / "bin/weft", Path(folder)), unit.read_text())
            print(f"{weft.program}: the command of weft-site.service runs a site")


def _run_site(weft: Weft, unit: str) -> None:
    [line] = re.findall(r"^ExecStart=/usr/bin/weft (.*)$", unit, re.MULTILINE)
    weft.environment["WEFT_SITE"] = str(weft.folder / "site")
    with weft.serve("ready", *line.replace("/var/lib/weft-site", "site").split()):
        weft.run("device", "new", "freezer").ok()
        weft.run("backup", "key", "backup.key").ok()
        weft.run("backup", "site", "site.backup").ok()


def _export(weft: Weft, unit: str) -> None:
    [line] = re.findall(r"^ExecStart=/usr/bin/weft (.*)$", unit, re.MULTILINE)
    line = line.replace("${EXPORT_TO}", "history").replace("$EXPORT_OPTIONS", "--once")
    weft.run(*line.split()).ok()
    _expect_value(weft, f"export {STREAM} --history history")


def _expect_value(weft: Weft, line: str) -> None:
    printed = weft.run(*line.split()).ok().out.decode()
    if VALUE not in printed:
        raise StepError(f"weft {line}: expected {VALUE} in {printed!r}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
