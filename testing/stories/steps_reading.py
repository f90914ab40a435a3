"""Steps of people who look: readers, subscribers, auditors, curious callers and the doctor."""

from __future__ import annotations

from contextlib import contextmanager
from threading import Timer
from typing import TYPE_CHECKING

from check_access import check_holders, check_routes, mqtt_login, principals, values_in
from check_copies import check_copy, check_nobody_else, copied
from check_network import check_doctor, settle
from check_readings import ROWS_MAX, Expectation, Row, check_partner, check_stream, prove
from check_reports import LIMIT, NOT_KEPT, compare_exit_code, compare_findings, compare_report
from clock import HOUR
from lab import LOOPBACK, Machine
from model import NEVER, VISITOR, Company, Kind, Reading, Right, Share, in_chunks, with_disclosed
from rules import Rule, Violation
from steps_access import confirmed, visitable
from steps_devices import active_devices, new_reading, private_devices, send_now
from steps_values import check_unit
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator
    from subprocess import Popen

# The exit codes with which a command may refuse a report.
REFUSALS = (2, 4, 5, 6)


def read_everywhere(story: Story, company: Company, stream: str) -> None:
    """Reads a stream as its owner, as each holder of a credential, and at each other site."""
    is_live = company in story.world.live()
    check_stream(story, company, stream, is_proved=is_live)
    check_unit(story, company, company, stream)
    if is_live and not company.is_on_island:
        check_holders(story, company, stream)
    for other in story.world.companies.values():
        is_near = other.is_running and other.is_on_island == company.is_on_island
        if is_live and is_near and other is not company and not other.has_other_history:
            check_partner(story, company, other, stream)
            check_copy(story, company, other, stream)
            check_unit(story, company, other, stream)


@step("always", 2)
def read(story: Story) -> None:
    """Everybody reads a stream, after its proofs if the ledger goes on."""
    company = story.pick_site(story.world.running())
    stream = story.pick("stream", company.folder.streams())
    if company in story.world.live():
        prove(story, company)
    read_everywhere(story, company, stream)


def short_streams(company: Company) -> list[str]:
    """Returns the streams that are cheap enough to read on each route."""
    folder = company.folder
    return [it for it in folder.streams() if len(folder.of_stream(it)) <= ROWS_MAX]


@step("always", 1)
def call_routes(story: Story) -> None:
    """A principal tries each documented route."""
    company = story.pick_site(visitable(story))
    principal = story.pick("as", principals(story, company))
    check_routes(story, company, principal, story.pick("stream", short_streams(company)))


@step("credentials", 2)
def subscribe(story: Story) -> None:
    """A principal subscribes to all topics, and each device sends a reading."""
    company = story.pick_site(it for it in story.world.live() if not it.is_on_island)
    everybody = principals(story, company)
    principal = story.pick("as", everybody + 5 * [it for it in everybody if it.kind == Kind.READER])
    prove(story, company)
    settle(story)
    caller = story.host(company) if principal.is_local else story.lab.machines[VISITOR]
    login = mqtt_login(story, company, "dashboard", principal)
    subscriber = start_subscriber(story, caller, "weft/#", login)
    sent = set()
    for device in active_devices(company):
        reading = new_reading(story, device, "air", -18)
        send_now(story, company, reading, "mqtt")
        sent.add(reading.value)
    [principal] = [it for it in principals(story, company) if it.name == principal.name]
    readings = [it for it in principal.readings if it.value in sent]
    if principal.kind != Kind.READER:
        readings = [reading.optional() for reading in readings]
    rows = collect_rows(story, subscriber, readings)
    for violation in principal.expect("weft/#", readings).compare_rows(rows):
        story.report(violation)


@step("shares", 2)
def follow(story: Story) -> None:
    """The owner or a member with a share follows a stream, which then gets a reading."""
    world = story.world
    owner = story.pick_site(confirmed(story))
    devices = {device.name: device for device in private_devices(owner)}
    readers = {company.name for company in world.live()}
    given = [it for it in world.ledger.shares if it.owner == owner.name and it.reader in readers]
    given += [
        Share(owner.name, owner.name, Right(it.name, it.generation)) for it in devices.values()
    ]
    share = story.pick("share", [it for it in given if it.right.device in devices])
    reading = new_reading(story, devices[share.right.device], "air", -18)
    # From the first transaction on, so the start of the command cannot come too late.
    name = f"{story.accounts[owner.name]}/{reading.stream}"
    tail = ("weft", "tail", name, "--from", "0", "--json")
    follower = story.lab.machines[share.reader].spawn(*tail)
    story.lab.transcript.lines[-1] += " &"
    send_now(story, owner, reading, "http")
    prove(story, owner)
    stored = in_chunks(owner.folder.of_stream(reading.stream))
    readings = share.right.select(stored) + [it.optional() for it in stored if it.is_public]
    expected = Expectation(f"weft tail at {share.reader}", with_disclosed(readings, stored))
    for violation in expected.compare_rows(collect_rows(story, follower, [reading])):
        story.report(violation)


def _pick_received(story: Story) -> tuple[Company, Company, Share]:
    """Chooses the share of a present device, with its owner and its reader."""
    world = story.world
    owner = story.pick_site(confirmed(story))
    present = {(owner.name, it.name, it.generation) for it in private_devices(owner)}
    live = [it for it in world.live() if not it.is_on_island and not owner.is_on_island]
    readers = {it.name: it for it in live if owner.name not in it.folder.blocked}
    options = [it for it in world.ledger.shares if it.device in present and it.reader in readers]
    share = story.pick("share", options)
    return owner, readers[share.reader], share


@step("shares", 1.5)
def decline_share(story: Story) -> None:
    """A partner wants no copy of a shared device, which deletes the present one."""
    owner, reader, share = _pick_received(story)
    settle(story)
    device = f"{story.name_at(reader, owner.name)}/{share.right.device}"
    story.host(reader).weft("share", device, "--decline").ok()
    reader.folder.declined.add(share.device)
    for stream in owner.folder.streams():
        if stream.startswith(f"{share.right.device}/"):
            check_copy(story, owner, reader, stream)


@step("shares", 4)
def watch_share(story: Story) -> None:
    """A partner's site gets a new reading of a shared device, for those who name the partner."""
    world = story.world
    owner, reader, share = _pick_received(story)
    host = story.host(reader)
    partner = story.name_at(reader, owner.name)
    device = f"{partner}/{share.right.device}"
    if (reader.name, owner.name) not in world.links or share.device in reader.folder.declined:
        host.weft("share", device, "--accept").ok()
        reader.folder.reserve(owner.name, partner)
        reader.folder.accepted.add(share)
        reader.folder.declined.discard(share.device)

    def has_copy() -> Iterator[Violation]:
        if host.ask_own_site("GET", f"/site/v1/shared-devices/{device}").status != 200:
            yield Violation(Rule.LISTS, f"{reader.name} does not show {device}")

    story.check(has_copy)
    tokens = {}
    for name, pattern in (("named", f"{partner}/*"), ("wide", "*")):
        ended = host.weft("token", "new", name, "--read", pattern, "--json").ok()
        tokens[name] = host.keep(ended, "token")
    # Token and filter must both name the partner.
    ways = [("named", f"weft/{device}/#"), ("named", "weft/#"), ("wide", f"weft/{device}/#")]
    subscribers = [
        start_subscriber(
            story, host, topic, ["-u", "dashboard", "-P", tokens[name], "-h", LOOPBACK]
        )
        for name, topic in ways
    ]
    reading = new_reading(story, owner.folder.devices[share.right.device], "air", -18)
    send_now(story, owner, reading, "http")
    prove(story, owner)

    streams = [it for it in owner.folder.streams() if it.startswith(f"{share.right.device}/")]
    shared = [it for stream in streams for it in copied(story, owner, reader, stream)]
    news = [it if it.value == reading.value else it.optional() for it in shared]
    for (name, topic), subscriber in zip(ways, subscribers):
        readings = news if (name, topic) == ways[0] else []
        subject = f"{topic} with the {name} token at {reader.name}"
        expected = Expectation(subject, readings)
        for violation in expected.compare_rows(collect_rows(story, subscriber, readings)):
            story.report(violation)
    check_copy(story, owner, reader, reading.stream)
    check_nobody_else(story, reader, f"{partner}/{reading.stream}", [tokens["wide"]])
    for name in tokens:
        host.weft("token", "remove", name).ok()
        reader.folder.note_temporary("token", name)


def start_subscriber(story: Story, caller: Machine, topic: str, login: list[str]) -> Popen[str]:
    """Returns a client that has subscribed, or that a refusal has ended."""
    subscriber = caller.spawn("stdbuf", "-oL", "mosquitto_sub", "-d", "-R", "-t", topic, *login)
    story.lab.transcript.lines[-1] += " & sleep 1"
    assert subscriber.stdout
    with _deadline(story, subscriber):
        any(line.startswith("Subscribed") for line in subscriber.stdout)
    return subscriber


@contextmanager
def _deadline(story: Story, reader: Popen[str]) -> Iterator[None]:
    """Ends a reader whose next line does not come."""
    timer = Timer(story.patience, reader.terminate)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def collect_rows(story: Story, reader: Popen[str], awaited: list[Reading]) -> list[Row]:
    """Takes one row from each line, until a second after the awaited readings or to the end."""
    assert reader.stdout
    missing = {reading.value for reading in awaited if reading.is_certain}
    lines = []
    with _deadline(story, reader):
        while missing and (line := reader.stdout.readline()):
            lines.append(line)
            missing -= set(values_in(line.encode()))
    story.lab.idle(1)
    reader.terminate()
    lines += reader.stdout
    reader.wait()
    return [Row(value, None) for line in lines for value in set(values_in(line.encode()))]


@step("history", 4)
def report(story: Story) -> None:
    """The owner writes a report, and an auditor verifies it with a member's committee file."""
    company = story.pick_site(story.world.live())
    stream = story.pick("stream", short_streams(company))
    since_s = story.lab.start_s - story.pick("hours", [1, 7, 28, 48]) * HOUR
    until_s = story.pick("length", [4, 24, 0]) * HOUR + since_s
    witness = story.host(story.pick("witness", story.world.live()))
    user = story.pick("by", story.users(company))
    is_past = since_s < until_s < story.lab.start_s
    file = f"../report{story.number()}"
    end = ("--until", str(until_s)) if is_past else story.optional("until", "--until=now")
    period = ("--since", str(since_s), *end)
    tolerance = story.pick("tolerance", [0, 0, 3, 6])
    limits = (f"--max={LIMIT}", *([f"--tolerance={tolerance}h"] if tolerance else []))
    required = story.optional("required", *limits)
    ended = user.weft("proof", stream, *period, *limits, "--out", f"{file}.html")

    stored = in_chunks(company.folder.of_stream(stream))
    is_damaged = stream in company.folder.damaged
    span = (since_s * 1000, until_s * 1000 if is_past else NEVER)
    if ended.code in REFUSALS and (is_damaged or not any(it.is_within(*span) for it in stored)):
        return
    ended.ok()
    witness.weft("committee", "save", f"{file}.toml").ok()
    auditor = story.lab.machines[VISITOR]
    committee = ("--committee", f"{file}.toml")
    verified = auditor.weft("verify", f"{file}.html", *committee, *required, "--json")
    if verified.code in REFUSALS and is_damaged:
        return
    [shown] = (verified if required and verified.code == NOT_KEPT else verified.ok()).lines()
    sent = story.world.sent
    readings = [sent[it.value] if it.is_certain else it for it in stored]
    for violation in compare_exit_code(shown, verified.code, readings) if required else ():
        story.report(violation)
    if shown["complete"]:
        for violation in compare_report(shown, readings, is_damaged=is_damaged):
            story.report(violation)
        of_stream = [it for it in sent.values() if it.stream == stream]
        for violation in compare_findings(shown, of_stream, story.accounts[company.name]):
            story.report(violation)
    elif not is_damaged:
        story.report(Violation(Rule.FIGURES, f"an intact stream gets {shown['verdict']!r}"))


@step("always", 0.4)
def doctor(story: Story) -> None:
    """An owner asks the doctor."""
    running = [company for company in story.world.companies.values() if company.is_running]
    check_doctor(story, story.pick("site", running))
