"""A LAN of network namespaces. This process is its visitor: sensor, browser and laptop."""

from __future__ import annotations

import subprocess
import time
from pathlib import Path
from typing import Any

from program import PATIENCE, Server, StepError, Weft

TOP = Path("/run/reach")
HERE = Path(__file__).parent
HTTP = 4880
HTTPS = 4883


def shell(line: str) -> None:
    """Runs a line that must succeed."""
    subprocess.run(line, shell=True, check=True, cwd=TOP)


def expect(holds: object, rule: str) -> None:
    """Prints a rule that holds, and ends the test at one that does not."""
    if not holds:
        raise StepError(rule)
    print(f"ok  {rule}", flush=True)


def create() -> None:
    """Creates the switch, with the addresses of the visitor."""
    TOP.mkdir()
    shell("ip link add switch type bridge && ip link set switch up")
    shell("ip address add 192.0.2.1/24 dev switch")
    shell("ip address add 2001:db8::1/32 dev switch nodad")


def user(name: str, program: Path) -> Weft:
    """A user on the machine of the visitor."""
    (TOP / name).mkdir()
    return Weft(program, TOP / name)


class Machine:
    """A machine for a site."""

    server: Server

    def __init__(self, name: str, program: Path, *addresses: str) -> None:
        self.name = name
        self.weft = user(name, TOP / f"{name}.sh")
        self.site = self.weft.folder / "home/.local/share/weft/site"
        self.authority = self.site / "tls/authority.pem"
        self.install(program)
        shell(f"ip netns add {name} && ip link add to-{name} type veth peer name eth0 netns {name}")
        shell(f"ip link set to-{name} master switch up")
        self.shell("ip link set lo up && ip link set eth0 up")
        for address in addresses:
            self.add_address(address)

    def install(self, program: Path, variables: str = "") -> None:
        """Selects the program of later commands."""
        line = f'exec ip netns exec {self.name} env {variables} {program} "$@"'
        self.weft.program.write_text(f"#!/bin/sh\n{line}\n")
        self.weft.program.chmod(0o755)

    def shell(self, line: str) -> None:
        """Runs a line on this machine."""
        shell(f"ip netns exec {self.name} sh -ec '{line}'")

    def add_address(self, address: str) -> None:
        """Gives the machine an address in the LAN."""
        rest = "/32 dev eth0 nodad" if ":" in address else "/24 dev eth0"
        self.shell(f"ip address add {address}{rest}")

    def up(self, *flags: str) -> Any:
        """Starts the site, and returns its line `ready`."""
        quick = "--set=gateway.queue.proof_interval=1s"
        self.server = self.weft.serve("ready", "up", f"--name={self.name}", quick, *flags)
        return self.server.ready

    def restart(self, *flags: str) -> None:
        """Stops the site, and starts it."""
        self.server.stop()
        self.up(*flags)

    def ticket(self, partner: Machine) -> str:
        """Returns the flag with which `partner` joins."""
        return f"--join={self.weft.value('invite', partner.name)['code']}"

    def await_output(self, line: str, part: str) -> None:
        """Repeats a command until its output has `part`."""
        end = time.monotonic() + PATIENCE
        while part not in (ended := self.weft.run(*line.split())).out.decode():
            if time.monotonic() > end:
                raise StepError(f"{self.name}: `weft {line}` never shows {part}: {ended}")
            time.sleep(0.5)


def supply(name: str) -> list[str]:
    """Returns the flags for a certificate of `name`, whose authority is in `public.pem`."""
    request = "openssl req -x509 -newkey rsa:2048 -nodes -days 90 2>/dev/null"
    if not (TOP / "public.pem").exists():
        shell(f"{request} -subj /CN=public -keyout public.key -out public.pem")
    shell(
        f"{request} -subj /CN={name} -CA public.pem -CAkey public.key -keyout {name}.key"
        f" -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{name} -out {name}.pem"
    )
    setting = "--set=gateway.tls"
    files = [f"{setting}.certificate_file={TOP}/{name}.pem", f"{setting}.key_file={TOP}/{name}.key"]
    return [f"--host={name}", *files]


def nginx(name: str, server: str) -> str:
    """Stores a configuration with this `server` block, and returns the command that runs it."""
    kinds = "client_body", "proxy", "fastcgi", "uwsgi", "scgi"
    folders = " ".join(f"{kind}_temp_path {TOP};" for kind in kinds)
    (TOP / f"{name}.conf").write_text(
        f"user root; daemon off; master_process off; pid {TOP}/nginx.pid; events {{}}"
        f" http {{ access_log off; {folders} {server} }}"
    )
    return f"nginx -e stderr -c {TOP}/{name}.conf"


def name_hosts(*lines: str) -> None:
    """Replaces /etc/hosts for all machines of the test."""
    hosts = TOP / "hosts"
    is_new = not hosts.exists()
    hosts.write_text("\n".join(["127.0.0.1 localhost", *lines, ""]))
    if is_new:
        shell("mount --bind hosts /etc/hosts")
