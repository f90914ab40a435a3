"""Runs the entry script with the variables of image and compose file, without an engine."""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from program import StepError, Weft, ask, poll

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
PORTS = ("--set=api.listen=127.0.0.1:0", "--set=p2p.listen=127.0.0.1:0")


def main(program: Path) -> None:
    """A command creates the default key in the volume, and the gateway serves only loopback."""
    with tempfile.TemporaryDirectory() as name:
        weft = _install(program, Path(name))
        weft.run("init", "--nodes", "1", "--work-bits", "2", "--out", "net").ok()
        weft.environment["WEFT_NODE__DATA_DIR"] += "/net/node0"
        with weft.serve("ready", "node", "--config", "net/node0.toml", *PORTS) as node:
            api = node.ready["api"]
            weft.use(api)
            poll("the node", lambda: ask(api, "GET", "/readyz").status == 200)
            weft.run("post", "hall/temp", "--data", "21.4").ok()
            if not list(weft.folder.glob(".config/weft/*")):
                raise StepError("the default key is not in the volume")
            _start_gateway(weft, api)
    print("container: the default key is in the volume, and the gateway listens on loopback")
    with tempfile.TemporaryDirectory() as name:
        _start_site(_install(program, Path(name)))
    print("container: the site is in the volume, and its ports are published")


def _install(program: Path, folder: Path) -> Weft:
    """Lays the image out below `folder`, which the user of the entry script can read."""
    folder.chmod(0o755)
    volume = folder / "volume"
    volume.mkdir()
    shutil.copy(program, folder / "weft")
    script = (DEPLOY / "entry.sh").read_text().replace("/data", str(volume))
    entry = folder / "weft-entry"
    entry.write_text(script.replace("/usr/local/bin", str(folder)))
    entry.chmod(0o755)

    weft = Weft(entry, volume)
    del weft.environment["HOME"]
    image = (DEPLOY / "Containerfile").read_text()
    for name, value in re.findall(r"^(?:ENV)? +([A-Z0-9_]+)=(\S+)", image, re.MULTILINE):
        weft.environment[name] = value.replace("/data", str(volume))
    return weft


def _start_site(weft: Weft) -> None:
    compose = (DEPLOY / "compose.yml").read_text()
    [folder] = re.findall(r"WEFT_SITE: /data/(\S+)", compose)
    weft.environment.update(WEFT_SITE=str(weft.folder / folder), WEFT_JOIN="")
    with weft.serve("ready", "up", "--host=localhost") as site:
        # The port for buyers opens with the first sale.
        ports = {*site.ready["ports"], "buyers", "peers of 0.3.0"}
        if len(set(re.findall(r'- "(?:0\.0\.0\.0:)?(\d+):\1\b', compose))) != len(ports):
            raise StepError(f"compose.yml does not publish each of the ports {sorted(ports)}")
        for plain in 1883, 4880, 5683:
            if f'- "0.0.0.0:{plain}:' not in compose:
                raise StepError(f"compose.yml: each IPv6 client of port {plain} would be local")
        weft.run("device", "new", "freezer").ok()
        weft.run("doctor").ok()
    for name, port in ("released", ""), ("present", "4882"):
        weft.environment.update(WEFT_SITE=str(weft.folder / name), WEFT_PEERS_PORT=port)
        _require_peers_port(weft, port or "4810")


def _require_peers_port(weft: Weft, port: str) -> None:
    """The entry script selects the port for the ledger that the command has published."""
    command = [str(weft.program), "up", "--json"]
    with subprocess.Popen(command, env=weft.environment, stdout=subprocess.PIPE) as site:
        assert site.stdout is not None
        ready = site.stdout.readline()
        site.terminate()
    if f'"peers":{port}'.encode() not in ready:
        raise StepError(f"a new site does not have UDP port {port}: {ready!r}")


def _start_gateway(weft: Weft, api: str) -> None:
    compose = (DEPLOY / "compose.yml").read_text()
    if "network_mode: host" not in compose:
        raise StepError("compose.yml: clients of the host would not be local for the gateway")
    for name in weft.environment:
        if re.fullmatch(r"WEFT_GATEWAY_\w+__LISTEN", name):
            if f"{name}: 127.0.0.1:" not in compose:
                raise StepError(f"compose.yml: {name} would open a port to other machines")
            weft.environment[name] = "127.0.0.1:0"
    with weft.serve("ready", "gateway", "--node", api):
        weft.run("device", "new", "thermo-1").ok()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
