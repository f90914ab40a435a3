"""Backs up the system service by its schedule, and restores it on another host, under systemd.

    debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,curl bookworm ROOT
    PYTHONPATH=testing/support python3 testing/package/service.py ROOT PROGRAM

Needs root and systemd-nspawn. Each host is a copy of ROOT without a network.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from program import Ended, StepError, poll

if TYPE_CHECKING:
    from collections.abc import Iterator

UNIT = Path(__file__).resolve().parents[2] / "deploy/weft-site.service"
SITE = "/var/lib/weft-site"
# Both hosts have this disk.
DISK = "/mnt/disk"
FOLDER = f"{DISK}/weft 100%"
KEY = f"{DISK}/backup.key"
USAGE = 2


class Host:
    """A container in which systemd is the first process."""

    def __init__(self, first_process: str) -> None:
        self.enter = ("nsenter", "--all", "--root", "--wd", "--target", first_process)

    def run(self, *words: str) -> Ended:
        """Runs a command as root."""
        environment = ("env", "-i", "HOME=/root", "PATH=/usr/local/bin:/usr/bin:/usr/sbin")
        command = [*self.enter, *environment, *words]
        ended = subprocess.run(command, capture_output=True, timeout=300, check=False)
        return Ended(" ".join(words), ended.returncode, ended.stdout, ended.stderr.decode())

    def refuses(self, cause: str, *words: str) -> None:
        """Requires that a command fails for this cause, and leaves the service running."""
        before = self.service()
        ended = self.run(*words)
        if ended.code != USAGE or cause not in ended.err or self.service() != before:
            raise StepError(f"{ended}, and the service went from {before!r} to {self.service()!r}")

    def service(self) -> bytes:
        """Returns the state and the process of the service."""
        return self.run("systemctl", "show", "--property=MainPID,ActiveState", "weft-site").out

    def send(self, token: str, value: str) -> None:
        """Sends a reading of the sensor."""
        header = f"Authorization: Bearer {token}"
        self.run("curl", "-fsS", "-H", header, "-d", value, "127.0.0.1:4880/up/cellar/temp").ok()

    def values(self) -> list[str]:
        """Returns the readings of the sensor."""
        rows = self.run("weft", "--json", "read", "cellar/temp", "--since=1h", "--live").lines()
        return [row["text"] for row in rows if "text" in row]


@contextmanager
def boot(root: Path, program: Path, copy: Path, disk: Path) -> Iterator[Host]:
    """Starts a host with what the Debian package installs."""
    subprocess.run(["cp", "--archive", root, copy], check=True)
    shutil.copy(UNIT, copy / "etc/systemd/system")
    binds = (f"--bind-ro={program}:/usr/local/bin/weft", f"--bind={disk}:{DISK}")
    flags = ("--boot", "--private-network", "--register=no", "--keep-unit", "--console=read-only")
    command = ["systemd-nspawn", "--quiet", *flags, *binds, f"--directory={copy}"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as nspawn:
        children = Path(f"/proc/{nspawn.pid}/task/{nspawn.pid}/children")

        def find_systemd() -> str | None:
            names = {Path(f"/proc/{it}/comm"): it for it in children.read_text().split()}
            found = (it for name, it in names.items() if name.read_text() == "systemd\n")
            return next(found, None)

        try:
            poll("systemd", lambda: (copy / "etc/machine-id").exists() and find_systemd())
            host = Host(find_systemd() or "")
            poll("the boot", lambda: host.run("systemctl", "is-active", "basic.target").code == 0)
            host.run("useradd", "--system", "--home-dir", SITE, "weft").ok()
            host.run("install", "--directory", "--owner=weft", "--group=weft", "-m700", SITE).ok()
            yield host
        finally:
            nspawn.terminate()


def back_up(host: Host, disk: Path) -> tuple[str, Path]:
    """Returns the token of a sensor, and the file that the schedule has written."""
    host.run("weft", "up", "--service", "--name=acme").ok()
    token = host.run("weft", "--json", "device", "new", "cellar").ok().lines()[0]["token"]
    host.send(token, "backed up")
    host.run("weft", "backup", "key", KEY).ok()
    for hidden in ("/tmp/backups", "/home/backups"):
        host.refuses("hidden from the system service", "weft", "backup", "schedule", hidden)
    host.run("weft", "backup", "schedule", FOLDER).ok()
    [file] = (disk / Path(FOLDER).name).iterdir()
    print(f"service: the schedule has written {file.name}", flush=True)
    return token, file


def refuse_bad_settings(host: Host) -> None:
    """The second refusal meets a service that is still starting."""
    for _ in range(2):
        ended = host.run("weft", "up", "--service", "--host=no host")
        if ended.code != USAGE:
            raise StepError(str(ended))
    poll("the service", lambda: host.values() == ["backed up"])
    print("service: two refused settings in a row leave it running", flush=True)
    host.run("sh", "-c", f"echo garbage >>{SITE}/site.toml").ok()
    host.refuses("site.toml", "weft", "up", "--service")
    host.run("sed", "-i", "/^garbage$/d", f"{SITE}/site.toml").ok()
    print("service: a damaged site.toml leaves it running", flush=True)


def log_in(host: Host) -> None:
    """A login needs no authority of the system, of which this host has none."""
    code = host.run("weft", "--json", "login", "--new").ok().lines()[0]["code"]
    host.run("env", "HOME=/tmp", "weft", "login", code).ok()
    print("service: a user logs in without ca-certificates", flush=True)


def refuse_bad_restores(host: Host, disk: Path, file: Path) -> None:
    """No refusal stops the service."""
    whole = file.read_bytes()
    middle = len(whole) // 2
    (disk / "cut").write_bytes(whole[:-1])
    (disk / "changed").write_bytes(
        whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1 :]
    )
    host.run("weft", "backup", "key", f"{DISK}/other.key", "--replace").ok()
    restore = ("weft", "restore", "--service")
    good = f"{FOLDER}/{file.name}"
    host.refuses("is encrypted", *restore, good, "--replace")
    host.refuses("does not open", *restore, good, "--replace", f"--backup-key={DISK}/other.key")
    host.refuses("has other data", *restore, good, f"--backup-key={KEY}")
    for name in ("cut", "changed"):
        bad = f"{DISK}/{name}"
        host.refuses("truncated, changed", *restore, bad, "--replace", f"--backup-key={KEY}")
    print("service: a wrong key, a changed byte and a cut file leave it running", flush=True)


def restore(host: Host, token: str, file: Path, *flags: str) -> None:
    """One command brings the service back, with its reading and its sensor."""
    backup = f"{FOLDER}/{file.name}"
    host.run("weft", "restore", backup, "--service", f"--backup-key={KEY}", *flags).ok()
    host.send(token, "restored")
    poll("both readings", lambda: host.values() == ["backed up", "restored"])
    host.run("systemctl", "is-enabled", "weft-site").ok()


def refuse_missing_site(host: Host) -> None:
    """Deletes the folder. The next start fails once, names the cause, and creates no site."""
    host.run("systemctl", "stop", "weft-site").ok()
    host.run("rm", "-r", SITE).ok()
    # The count of restarts includes those of the earlier steps.
    host.run("systemctl", "reset-failed").ok()
    started = host.run("systemctl", "start", "weft-site")
    if started.code == 0:
        raise StepError(f"a failed start has succeeded: {started}")
    poll("the refusal", lambda: b"ActiveState=failed" in host.service())
    poll("the cause", lambda: b"no new one was" in host.run("journalctl", "-u", "weft-site").out)
    restarts = host.run("systemctl", "show", "--property=NRestarts", "--value", "weft-site").out
    files = host.run("ls", "-A", SITE).ok().out
    if files or int(restarts):
        raise StepError(f"the service has restarted {int(restarts)} times, and created {files!r}")
    print("service: it does not replace a missing site", flush=True)


def start_anew(host: Host) -> None:
    """The owner can ask for a new site, also without its folder."""
    refuse_missing_site(host)
    host.run("rmdir", SITE).ok()
    host.run("weft", "up", "--service", "--name=anew").ok()
    print("service: `weft up --service` creates a new site on purpose", flush=True)


def main(root: Path, program: Path) -> None:
    """Each host begins after the end of the one before."""
    with tempfile.TemporaryDirectory() as name:
        disk = Path(name, "disk")
        disk.mkdir()
        with boot(root, program, Path(name, "first"), disk) as host:
            token, file = back_up(host, disk)
            refuse_bad_settings(host)
            log_in(host)
            refuse_bad_restores(host, disk, file)
            host.send(token, "lost")
            restore(host, token, file, "--replace")
            print("service: one command restores it while it runs", flush=True)
            refuse_missing_site(host)
            host.run("rmdir", SITE).ok()
            restore(host, token, file, "--replace")
            print("service: one command restores it without its folder", flush=True)
        with boot(root, program, Path(name, "second"), disk) as host:
            restore(host, token, file)
            print("service: the scheduled backup restores on another host", flush=True)
            poll("the warning", lambda: b"backup has failed" in host.run("weft", "doctor").out)
            status = json.loads(host.run("weft", "--json", "backup", "schedule", FOLDER).ok().out)
            if not status["schedule"]["last"] or not file.exists():
                raise StepError(f"the schedule does not continue: {status}")
            print("service: the schedule continues there", flush=True)
        with boot(root, program, Path(name, "third"), disk) as host:
            host.run("systemctl", "enable", "--now", "weft-site").ok()
            host.run("weft", "status").ok()
            print("service: systemctl alone creates the first site", flush=True)
            start_anew(host)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve())
