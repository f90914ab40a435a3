"""A node for ARM, under qemu-user, joins a network of this machine and proves a reading."""

import sys
import tempfile
from pathlib import Path

from program import StepError, Weft, ask, poll, wait

STREAM, VALUE = "hall/temp", "21.4"
# Emulation is ten to twenty times slower.
PATIENCE = 300
PORTS = ("--set=api.listen=127.0.0.1:0", "--set=p2p.listen=127.0.0.1:0")


def main(native: Path, emulated: list[str]) -> None:
    """`emulated` is the emulator, its options and the program."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        script = folder / "emulated"
        script.write_text(f'#!/bin/sh\nexec {" ".join(emulated)} "$@"\n')
        script.chmod(0o755)
        host, guest = Weft(native, folder), Weft(script, folder, PATIENCE)
        # An idle network with little work, which an emulated node can follow.
        host.run("init", "--nodes", "1", "--work-bits", "2", "--out", "net").ok()
        with host.serve("ready", "node", "--config", "net/node0.toml", *PORTS) as validator:
            host.use(validator.ready["api"])
            join = ("--join", "net/genesis.toml", "--peer", validator.ready["peer"])
            guest.run("init", *join, "--out", "arm", *PORTS).ok()
            with guest.serve("ready", "node", "--config", "arm/node.toml") as node:
                guest.use(api := node.ready["api"])
                poll("the node", lambda: ask(api, "GET", "/readyz").status == 200, PATIENCE)
                _prove(host, guest, api)
    print(f"{emulated[0]}: joined, took {VALUE}, and both programs verify its proof")


def _prove(host: Weft, guest: Weft, api: str) -> None:
    posted = guest.value("post", STREAM, "--data", VALUE)["id"]
    wait(api, f"/v1/transactions/{posted}", {}, "certified")
    guest.run("proof", posted, "--out", "reading.proof").ok()
    for weft in (guest, host):
        for line in (f"read {STREAM}", "verify reading.proof --committee net/genesis.toml"):
            printed = weft.run(*line.split()).ok().out.decode()
            if VALUE not in printed:
                raise StepError(f"{weft.program} {line}: expected {VALUE} in {printed!r}")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
