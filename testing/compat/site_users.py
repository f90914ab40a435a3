"""The users of a sample with sites: their folders, ports, requests and archive.

Each user has a folder with a home. The sites know only loopback addresses.
"""

from __future__ import annotations

import json
import lzma
import shlex
import shutil
import socket
import subprocess
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import bundles
from local_site import PORT_NAMES, port_flags
from program import Answer, Server, StepError, Weft, ask, poll
from sample import FOLDER

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

FILES_WITH_PATHS = (
    "*/home/.config/weft/contexts.toml",
    "*/site/backups.toml",
    "*/site/devices/gateway.used",
    "*/site/journal.toml",
    "*/site/report-schedules.toml",
)

# Cards, logins and the ledger name these ports, so a sample keeps them.
FIRST_PORTS = {"farm": 28820, "carrier": 28830, "former": 28840, "store": 28840}
PHONE_PORT = 28828
MAIL_PORT = 28838
AUTHORITY_PORT = 28839
LOCK_PORT = 28829
# Longest wait for other checks on this machine, in seconds.
LOCK_PATIENCE = 900


class Users:
    """The users of a sample, in folders below that of `top`, and with its environment."""

    def __init__(self, top: Weft) -> None:
        self.top = top
        self.farm = self.named("farm")
        self.carrier = self.named("carrier")
        # The farmer's other machine, which has a login.
        self.laptop = self.named("laptop")

    def named(self, name: str) -> Weft:
        """Returns the commands of a user."""
        weft = Weft(self.top.program, self.top.folder / name)
        weft.folder.mkdir(exist_ok=True)
        weft.environment = self.top.environment | weft.environment
        return weft


@contextmanager
def reserve_ports() -> Iterator[None]:
    """Waits while another check on this machine runs the sites, and then keeps others waiting."""
    with socket.socket(type=socket.SOCK_DGRAM) as lock:

        def try_lock() -> bool:
            try:
                lock.bind(("127.0.0.1", LOCK_PORT))
            except OSError:
                return False
            return True

        poll(f"UDP port {LOCK_PORT}", try_lock, LOCK_PATIENCE)
        yield


def start(owner: Weft, *flags: str) -> Server:
    """Starts the site of a user."""
    return owner.serve("ready", "up", "--dir=site", *flags)


def create(owner: Weft, *flags: str) -> Server:
    """Starts a new site with the name of its user."""
    if subprocess.check_output(["ip", "-4", "address", "show", "scope", "global"]):
        raise StepError("a site stores the addresses of this machine; record as the README says")
    name = owner.folder.name
    ports = port_flags(FIRST_PORTS[name])
    return start(owner, f"--name={name}", "--host=127.0.0.1", *ports, *flags)


def port(owner: Weft, name: str) -> int:
    """Returns a port of a user's site."""
    return FIRST_PORTS[owner.folder.name] + PORT_NAMES.index(name)


def url(owner: Weft, name: str = "http") -> str:
    """Returns the URL of a user's site."""
    return f"http://127.0.0.1:{port(owner, name)}"


def login(owner: Weft) -> str:
    """Returns the owner's token for the running site."""
    return (owner.folder / "site/local.token").read_text().strip()


def request(owner: Weft, token: str, method: str, path: str, body: str = "") -> Answer:
    """Sends a request with a bearer token to a user's site."""
    headers = {"Authorization": f"Bearer {token}"}
    if body.startswith("{"):
        headers["Content-Type"] = "application/json"
    return ask(url(owner), method, path, headers, body.encode() or None)


def call(owner: Weft, method: str, route: str) -> Any:
    """Returns the JSON of a site's answer to its owner."""
    return json.loads(request(owner, login(owner), method, f"/site/v1/{route}").body)


def run_all(user: Weft, lines: str, facts: dict[str, str]) -> None:
    """Runs commands that must succeed. Names in braces are facts."""
    for line in lines.strip().splitlines():
        user.run(*shlex.split(line.format_map(facts))).ok()


def require(subject: str, found: Any, expected: Any) -> None:
    """Fails unless a value is the expected one."""
    if found != expected:
        raise StepError(f"{subject}: expected {expected!r}, found {found!r}")


def upload(owner: Weft, facts: dict[str, str], stream: str, text: str) -> None:
    """Sends a reading with the token of its device."""
    device = stream.split("/")[0]
    bundles.upload(url(owner), facts[f"{device}_token"], f"/up/{stream}", text)


def flush(owner: Weft) -> None:
    """Waits until all readings of a site are final."""
    poll("the proofs of a site", lambda: call(owner, "POST", "flush") is None)


def pack(folder: Path, facts: dict[str, str], archive: Path) -> None:
    """Packs the folders of all users. They have the ledger several times, which xz stores once."""
    (folder / "facts.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
    for log in folder.glob("*/up.log"):
        log.unlink()
    # This list has absolute paths, and each start writes it again.
    for sites in folder.glob("*/home/.config/weft/sites"):
        shutil.rmtree(sites)
    name_folder(folder, str(folder), FOLDER)
    options = ("--sparse", "--owner=0", "--group=0", "--exclude=./clock*", "--file=-")
    packed = subprocess.check_output(["tar", "--create", *options, "."], cwd=folder)
    archive.write_bytes(lzma.compress(packed, preset=9))


def unpack(archive: Path, folder: Path) -> dict[str, str]:
    """Unpacks a sample and returns its facts."""
    packed = lzma.decompress(archive.read_bytes())
    subprocess.run(["tar", "--extract", "--file=-"], input=packed, cwd=folder, check=True)
    name_folder(folder, FOLDER, str(folder))
    facts: dict[str, str] = json.loads((folder / "facts.json").read_text())
    return facts


def name_folder(folder: Path, old: str, new: str) -> None:
    """Changes how the files with absolute paths name the folder of the sample."""
    for pattern in FILES_WITH_PATHS:
        for path in folder.glob(pattern):
            path.write_text(path.read_text().replace(old, new))
