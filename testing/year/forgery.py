"""A lone site records a thaw. Its owner then has keys, clock and backups, but not the authority."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING, Any

from authority import ECDSA, RSA, Authority
from clock import MINUTE, Clock
from plant import PATIENCE
from program import StepError, ask, free_port, poll
from sites import Site, user

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from program import Weft, free_port

# One is private, and one is public.
STREAMS = ("freezer/temp", "shelf/temp")
COLD, THAWED = "-18", "-6"
STEP = 31 * MINUTE
# The readings before the backup, and those after it. The thaw is then over two hours old.
BEFORE = (COLD, COLD)
AFTER = (THAWED, COLD, COLD, COLD)
NOT_PROVEN = 6


def require(condition: object, text: str) -> None:
    """Fails with the text unless the condition holds."""
    if not condition:
        raise StepError(text)


class Plant:
    """A site with a clock of its own."""

    def __init__(self, program: Path, folder: Path, port: int, tokens: dict[str, str]) -> None:
        folder.mkdir()
        self.port = port
        self.clock = Clock(folder)
        self.weft = user(program, folder / "plant", self.clock)
        self.site = Site(self.weft, port)
        self.tokens = tokens

    def send(self, value: str) -> None:
        """Sends a reading to each stream."""
        for stream, token in self.tokens.items():
            headers = {"Authorization": f"Bearer {token}"}
            answer = ask(self.site.url, "POST", f"/up/{stream}", headers, value.encode())
            require(answer.status < 300, f"the site refuses a reading: {answer}")

    def record(self, values: tuple[str, ...]) -> None:
        """Sends the values, half an hour apart, and waits for each stamp that is due."""
        for value in values:
            self.send(value)
            self.site.settle(self.clock)
            self.clock.advance(STEP)
            self.site.settle(self.clock)
            poll("the stamp of this hour", self.is_stamped, PATIENCE)

    def is_stamped(self) -> bool:
        """Tells whether no stamp is due."""
        status = self.site.call("GET", "/site/v1/stamps")
        is_due = status["authority"] and self.clock.now() - status["newest"]["as_of"] / 1000 > 3600
        return not is_due

    def report(self, stream: str, period: tuple[str, ...]) -> tuple[Path, Any]:
        """Writes a report whose author permits long gaps."""
        file = self.weft.folder / f"{len(list(self.weft.folder.glob('*.html')))}.html"
        choices = ("--max=-15", "--max-gap=1d", "--out", str(file))
        return file, self.weft.value("proof", stream, *period, *choices)


def check_answers(plant: Plant, authority: Authority, url: str) -> None:
    """A bad answer stores nothing and is a warning. Readings and reports go on meanwhile."""
    answers: list[bytes] = []

    def keep(answer: bytes) -> bytes:
        answers.append(answer)
        return answer

    authority.change = keep
    newest = plant.weft.value("stamp", "use", url, "--certificate", str(authority.root))["newest"]
    changes: dict[str, Callable[[bytes], bytes | None]] = {
        # "other data" if the journal has grown meanwhile, and else "another request".
        "other": lambda _: answers[0],
        "signature is wrong": lambda answer: answer[:-1] + bytes([answer[-1] ^ 1]),
        "exceeds 16 KiB": lambda answer: answer * 10,
        "no time stamp by RFC 3161": lambda _: b"<html>",
        "HTTP 503": lambda _: None,
    }
    for cause, authority.change in changes.items():
        ended = plant.weft.run("stamp", "now")
        require(ended.code != 0 and cause in ended.err, f"expected {cause!r}: {ended.err}")
        status = plant.weft.value("stamp")
        require(status["newest"] == newest and cause in status["warning"], f"{cause}: {status}")
    require(b"no time stamp" in plant.weft.run("doctor").out, "the doctor has no warning")
    plant.send(COLD)
    plant.report(STREAMS[0], ())
    authority.change = keep
    require(plant.weft.value("stamp", "now")["warning"] is None, "the warning stays")

    saved = plant.weft.value("stamp", "save", str(authority.folder / "saved"))
    files = ("-in", saved["token"], "-data", saved["data"], "-CAfile", "root.pem")
    authority.openssl("ts", "-verify", "-token_in", *files)


class Audit:
    """The auditor, with the genesis of the site and the root of the authority."""

    def __init__(self, weft: Weft, genesis: Path, root: Path, period: tuple[str, ...]) -> None:
        self.weft = weft
        self.committee = f"--committee={genesis}"
        self.stamps = (f"--stamp-authority={root}",)
        self.period = period

    def accept(self, plant: Plant) -> None:
        """The honest reports show the thaw, and meet the requirement."""
        for stream in STREAMS:
            file, _ = plant.report(stream, self.period)
            shown = self.weft.value("verify", str(file), self.committee, *self.stamps)
            require(shown["verdict"].startswith("Limits exceeded"), f"no thaw in {shown}")

    def refuse(self, plant: Plant, cause: str) -> None:
        """Reports without the thaw verify, but not with the requirement."""
        for stream in STREAMS:
            file, shown = plant.report(stream, self.period)
            require("Readings within" in shown["verdict"], f"the forgery failed: {shown}")
            self.weft.run("verify", str(file), self.committee).ok()
            ended = self.weft.run("verify", str(file), self.committee, *self.stamps)
            is_refused = ended.code == NOT_PROVEN and cause in ended.err
            require(is_refused, f"expected {cause!r}, but got {ended.code}: {ended.err}")


def forge(honest: Plant, audit: Audit, backup_time: float, plants: list[Plant]) -> None:
    """Each attempt begins with the backup from just before the thaw."""

    def roll_back(name: str, time: float) -> Plant:
        folder = honest.weft.folder.parent.with_name(name)
        plant = Plant(honest.weft.program, folder, honest.port, honest.tokens)
        plants.append(plant)
        plant.clock.advance(time - plant.clock.now())
        plant.weft.run("restore", str(honest.weft.folder / "backup"), "--to=site").ok()
        plant.site.start("--accept-rollback")
        plant.site.settle(plant.clock)
        return plant

    # No reading is forged, so only the time without a stamp shows the loss.
    plant = roll_back("dropped", honest.clock.now())
    plant.weft.run("stamp", "now").ok()
    audit.refuse(plant, "a part of the period had no time stamp")
    plant.site.kill()

    plant = roll_back("repeated", backup_time)
    plant.record((COLD,) * len(AFTER))
    plant.weft.run("stamp", "now").ok()
    audit.refuse(plant, "had no time stamp")
    stamps = plant.weft.folder / "site/stamps"
    shutil.copytree(honest.weft.folder / "site/stamps", stamps, dirs_exist_ok=True)
    audit.refuse(plant, "cover only the time up to")
    shutil.rmtree(stamps)
    audit.refuse(plant, "has no time stamp")
    plant.site.kill()

    # An authority of the same name, with the clock of the forger.
    plant = roll_back("backdated", backup_time)
    own = Authority(plant.weft.folder / "authority", ECDSA, 30, plant.clock.environment)
    plant.weft.run("stamp", "stop").ok()
    plant.weft.run("stamp", "use", own.serve()).ok()
    plant.record((COLD,) * len(AFTER))
    plant.weft.run("stamp", "now").ok()
    audit.refuse(plant, "no trusted certificate")


def run(program: Path, folder: Path) -> None:
    """Records the thaw, and then tries to get rid of it."""
    honest = Plant(program, folder / "honest", free_port(), {})
    plants = [honest]
    authority = Authority(folder / "authority", RSA, 30, honest.clock.environment)
    url = authority.serve()
    try:
        honest.site.start()
        for stream, flags in zip(STREAMS, ((), ("--public",))):
            device = honest.weft.value("device", "new", stream.split("/")[0], *flags)
            honest.tokens[stream] = device["token"]
        check_answers(honest, authority, url)
        since = str(int(honest.clock.now()))
        honest.record(BEFORE)
        honest.weft.run("backup", "site", "backup", "--unencrypted").ok()
        backup_time = honest.clock.now()
        honest.record(AFTER)
        period = ("--since", since, "--until", str(int(honest.clock.now()) - 5 * MINUTE))
        honest.weft.run("stamp", "now").ok()

        auditor = user(program, folder / "auditor", honest.clock)
        audit = Audit(auditor, honest.weft.folder / "site/genesis.toml", authority.root, period)
        audit.accept(honest)
        honest.site.service.stop()
        forge(honest, audit, backup_time, plants)
    finally:
        for plant in plants:
            plant.site.kill()
    print("the stamps passed: no forged report meets the requirement of two hours")
