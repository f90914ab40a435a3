"""Checks that InfluxDB stores each point of an export with odd names. Argument: PROGRAM."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import Any

from compare import start_influx
from local_site import LocalSite
from program import Weft

READINGS = 400
PIECES = ["a", "=", ",", " ", '"', "\\", "\n", "#", "ä", "\t", "time", "'", ";", "\r"]
ESCAPED = ["a", "\\ ", "\\,", "\\=", '"', "\\a", "\\\\a"]
LITERALS = ["5i", "5u", f"{2**64 - 1}u", "t", "1.", ".5", "+1", "1e3", "-0", '"a\\\\\n\\""']


def message(random: Random, device: str, number: int) -> tuple[str, bytes]:
    """Returns the path and the body of one reading."""

    def word() -> str:
        return "".join(random.choices(PIECES, k=random.randrange(5)))

    def value() -> Any:
        return random.choice([None, True, 1.5, 2**70, 1e300, word(), "12", [word()], {word(): 3}])

    def name() -> str:
        return random.choice(["time", "k" + "".join(random.choices(ESCAPED, k=2))])

    if number % 4 == 0:
        fields = ",".join(f"{name()}={random.choice(LITERALS)}" for _ in range(2))
        return "write", f"air,{name()}={name()} {fields} {1_704_067_200 * 10**9 + number}".encode()
    bodies = [
        json.dumps({"room": word(), word(): value(), word(): value()}).encode(),
        random.choice([word(), "21.50", "unavailable", "a=1&b=x"]).encode(),
        random.choice([bytes([255, number % 256]), b'[{"n":"t","u":"Cel","v":1.5}]']),
    ]
    return f"up/{device}/{random.choice(['x', 'y%20z', 'a,b=c'])}", random.choice(bodies)


def export(stack: ExitStack, folder: Path) -> Path:
    """Fills two devices of a site, and returns their export."""
    weft = Weft(Path(sys.argv[1]), folder)
    port = stack.enter_context(LocalSite(weft, "--name=acme", "--host=127.0.0.1")).start().port
    tokens = {name: weft.value("device", "new", name)["token"] for name in ("shop", "van")}
    random = Random(1)
    for number in range(READINGS):
        device = random.choice(list(tokens))
        path, body = message(random, device, number)
        headers = {"Authorization": f"Bearer {tokens[device]}"}
        request = urllib.request.Request(f"http://127.0.0.1:{port}/{path}", body, headers)
        urllib.request.urlopen(request).close()
        # InfluxDB would merge two readings of one millisecond.
        time.sleep(0.002)
    weft.run("export", "#", "--out", str(folder / "all.lp")).ok()
    return folder / "all.lp"


def count(influx: Any, database: str) -> int:
    """Counts the points of the devices. One query for all would hide fields of a second type."""
    names = influx.query(r"SHOW MEASUREMENTS WITH MEASUREMENT =~ /\//", database=database)
    statements = [f'SELECT * FROM "{it["name"]}"' for it in names.get_points()]
    return sum(len(list(influx.query(it, database=database).get_points())) for it in statements)


def main() -> int:
    """Returns the exit code."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="weft-influx-")))
        influx = start_influx(stack, folder)
        (folder / "site").mkdir()
        file = export(stack, folder / "site")
        influx.request("write", "POST", {"db": "steps"}, file.read_bytes(), False, 204)
        counts = {"/write": count(influx, "steps")}
        if shutil.which("influx"):
            address = ["-host", "127.0.0.1", "-port", str(influx._port)]
            subprocess.run(["influx", *address, "-import", "-path", file], check=True)
            counts["influx -import"] = count(influx, "weft")
    print(f"points in InfluxDB of an export with {READINGS} readings: {counts}")
    return 0 if set(counts.values()) == {READINGS} else 1


if __name__ == "__main__":
    sys.exit(main())
