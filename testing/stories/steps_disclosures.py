"""Disclosures: somebody attaches a signed private message to the ledger, and it counts once."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from check_copies import check_copy, copied
from check_incidents import check_incidents
from check_network import settle
from check_readings import FIELD, Expectation, check_stream, prove
from clock import HOUR, MINUTE
from lab import HTTP_PORT, LOOPBACK, SITE
from model_incidents import COLD, LIMIT
from program import StepError
from steps_access import confirmed
from steps_devices import DEGREES, URL, new_reading, private_devices, store
from steps_reading import collect_rows, read_everywhere, start_subscriber
from steps_signed import build_firmware, sync_arguments
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator
    from subprocess import Popen

    from model import Company, Device, Reading

KEEPER = Path(__file__).with_name("keep_message.py")
TOKEN = "once"
# A site reads the published names again after 3 s.
NAMES_S = 4


@dataclass
class Board:
    """A signing sensor with one stream."""

    story: Story
    company: Company
    device: Device
    topic: str

    @property
    def files(self) -> str:
        """The start of the names of its flash, its seed and its kept message."""
        return f"../{self.company.name}-{self.device.name}"

    def sync_command(self) -> tuple[str, ...]:
        """Returns the command that sends its journal."""
        arguments = sync_arguments(self.story, self.company, self.device, self.files)
        return ("journal", f"{self.files}.flash", *arguments)

    def record(self, degrees: int, *, is_ahead: bool = False) -> Reading:
        """Takes a reading. A site corrects a time that is ahead, which costs the signature."""
        story = self.story
        reading = new_reading(story, self.device, self.topic, degrees)
        line = f"{self.topic} {FIELD}={reading.value}"
        if is_ahead:
            line += f" {reading.earliest // 1000 + 3 * HOUR}"
        record = ("journal", f"{self.files}.flash", "record", reading.stream, line)
        story.host(self.company).run(*record).ok()
        # Such a reading gets the time of its arrival at the site, or that of the ledger.
        lag = MINUTE * 1000 if is_ahead else 0
        return replace(reading, earliest=reading.earliest - lag, latest=story.lab.now_ms() + lag)

    def deliver(self, readings: list[Reading]) -> None:
        """Sends the journal, which has these readings."""
        sync = self.sync_command()
        self.story.host(self.company).run(*sync).ok()
        if watch := self.company.folder.watches.get(readings[0].stream):
            for reading in readings:
                watch.take(reading.value)
        store(self.story, self.company, sync, readings)


@step("devices", 2)
def disclose(story: Story) -> None:
    """A carrier keeps a message of a board, and attaches it before or after its delivery."""
    company = story.pick_site(confirmed(story))
    device = story.pick("device", private_devices(company))
    is_watched = f"{device.name}/{COLD}" in company.folder.watches
    topic = COLD if is_watched else "disclosed"
    is_ledger_first = story.pick("first", ["site", "ledger"]) == "ledger"
    is_ahead = story.pick("signature", ["kept", "lost"]) == "lost"
    is_published = story.pick("signer", ["unnamed", "published"]) == "published"
    build_firmware()
    host = story.host(company)
    board = Board(story, company, device, topic)
    stream = f"{device.name}/{topic}"
    # After this delivery, the ledger has the account of the board.
    host.run(*board.sync_command()).ok()
    board.deliver([board.record(DEGREES[0])])
    prove(story, company)

    # A second copy of the warm reading would be a further incident. It comes first, because the
    # ledger dates a reading that is ahead at its commit.
    message = [board.record(LIMIT + 5)] if is_watched else []
    message += [board.record(DEGREES[0], is_ahead=is_ahead)]
    message = [replace(it, is_disclosed=True) for it in message]
    words = ["PORT" if it == str(HTTP_PORT) else it for it in board.sync_command()]
    host.run("python3", str(KEEPER), f"{board.files}.body", *words).ok()
    with _followed(story, company, stream, message[-1]):
        if is_ledger_first:
            with _signer(board, is_published=is_published):
                _attach(board)
        board.deliver(message)
        board.deliver([board.record(DEGREES[0])])
        prove(story, company)
        if not is_ledger_first:
            with _signer(board, is_published=is_published):
                _attach(board)
                check_stream(story, company, stream, is_proved=True)
                for reader in story.world.live():
                    if reader is not company:
                        check_copy(story, company, reader, stream)
    check_incidents(story, company)
    read_everywhere(story, company, stream)
    if is_ahead:
        company.redated.add(stream)


@contextmanager
def _signer(board: Board, *, is_published: bool) -> Iterator[None]:
    """While the owner publishes the board as the signer, its public readings are the device's."""
    if not is_published:
        yield
        return
    host = board.story.host(board.company)
    sensor = host.weft("address", "--key", f"{board.files}.seed").ok().out.decode().strip()
    host.weft("device", "name", board.device.name, "--signed-by", sensor).ok()
    board.story.lab.idle(NAMES_S)
    yield
    # A proof or a report of private readings by name needs the gateway as the signer.
    host.weft("device", "name", board.device.name).ok()
    board.story.lab.idle(NAMES_S)


def _attach(board: Board) -> None:
    post = ("curl", "-sS", "--fail-with-body", "-H", "Content-Type: application/octet-stream")
    body = ("--data-binary", f"@{board.files}.body", f"{URL}/v1/bodies?wait=committed")
    host = board.story.host(board.company)
    # The sensor has no money, so only a login can post its body at a site.
    as_owner = ("sh", "-c", f'"$@" --oauth2-bearer "$(cat {SITE}/local.token)"', "sh")
    answer = host.run(*as_owner, *post, *body).ok().out.decode()
    if '"applied"' not in answer:
        raise StepError(f"the ledger has not applied the kept message: {answer}")
    settle(board.story)


@contextmanager
def _followed(story: Story, owner: Company, stream: str, reading: Reading) -> Iterator[None]:
    """Surrounds the arrivals of a reading. MQTT and `tail` give it once, also at each partner."""
    world = story.world
    topics = {owner: stream}
    for reader in world.live():
        partner = world.name_at(reader, owner.name)
        has_copy = any(it.is_certain for it in copied(story, owner, reader, stream))
        if partner and has_copy and not owner.has_lost_folder:
            check_copy(story, owner, reader, stream)
            topics[reader] = f"{partner}/{stream}"
    tail = ("weft", "tail", f"{story.accounts[owner.name]}/{stream}", "--from", "0", "--json")
    followers: dict[str, Popen[str]] = {}
    for company, topic in topics.items():
        host = story.host(company)
        token = host.keep(host.weft("token", "new", TOKEN, "--read", topic, "--json").ok(), "token")
        login = ["-u", "dashboard", "-P", token, "-h", LOOPBACK]
        followers[f"MQTT at {company.name}"] = start_subscriber(story, host, f"weft/{topic}", login)
        followers[f"weft tail at {company.name}"] = host.spawn(*tail)
        story.lab.transcript.lines[-1] += " &"
    yield

    # The other steps check which further readings a follower gets.
    others = [it.optional() for it in world.sent.values() if it.value != reading.value]
    for subject, follower in followers.items():
        rows = collect_rows(story, follower, [reading])
        for violation in Expectation(subject, [*others, reading]).compare_rows(rows):
            story.report(violation)
    for company in topics:
        story.host(company).weft("token", "remove", TOKEN).ok()
        company.folder.note_temporary("token", TOKEN)
