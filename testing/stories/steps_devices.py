"""Steps of devices and their readings."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import datetime, timezone
from typing import TYPE_CHECKING

from check_phone import reports_with
from check_readings import FIELD, ROWS_MAX, check_stream
from clock import HOUR, MINUTE
from lab import HTTP_PORT, LOOPBACK
from model import HOUR_MS, Company, Credential, Device, ImportedFile, Kind, Message, Reading
from model_incidents import PHONE
from rules import Rule, Violation
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

    from program import Ended

# All companies use the same few names, so that names meet.
DEVICES = ("freezer", "truck")
STREAMS = ("air", "air", "wall")
DEGREES = (-18, -18, -4)
HOURS_AGO = (2, 5, 9, 26, 30)
URL = f"http://{LOOPBACK}:{HTTP_PORT}"
REFUSED = 4
CURL_REFUSED = 22
# The reference promises to recognise an Idempotency-Key among that many deliveries.
DELIVERIES_MAX = 131_072
LINES_PER_REQUEST = 5_000
TIME_FIELD = "ts"
DEFAULT_MESSAGES = 1_000_000
# The topic of a strain gauge, which ends like one that Zigbee2MQTT uses for itself.
ORDINARY_TOPIC = "north/bridge/log"
LARGE_BYTES = 29_000


def active_devices(company: Company) -> list[Device]:
    """Returns the devices that can send."""
    return [device for device in company.folder.devices.values() if not device.is_removed]


def private_devices(company: Company) -> list[Device]:
    """Returns the devices that can be shared and sold."""
    return [device for device in active_devices(company) if not device.is_public]


@step("always", 3)
def add_device(story: Story) -> None:
    """The owner adds a device. A removed one keeps its name, and returns with its rights."""
    company = story.pick_site(story.world.live())
    host = story.host(company)
    taken = [device.name for device in active_devices(company)]
    name = story.pick("device", [it for it in DEVICES if it not in taken])
    kind = story.pick("kind", ["private"] * 4 + ["public"])
    flags = ["--public"] if kind == "public" else [*story.optional("private", "--private")]
    if removed := company.folder.devices.get(name):
        ended = host.weft("device", "new", name, *flags, *story.optional("inherit", "--inherit"))
        if ended.code == 0 or f"weft device on {name}" not in ended.err:
            story.report(Violation(Rule.NEW_DEVICE, f"{ended.command} tells: {ended.err}"))
        removed.is_removed = False
        _replace_token(story, company, removed, host.weft("device", "on", name, "--json"))
        return
    claimed = story.world.ledger.devices
    # A device from after the backup is still on the ledger, and the site asks to link it again.
    if (company.name, name) in claimed:
        host.weft("device", "name", name).ok()
    else:
        claimed[company.name, name] = story.number()
    ended = host.weft("device", "new", name, *flags, "--json")
    device = Device(name, claimed[company.name, name], is_public=kind == "public")
    company.add_device(device)
    _replace_token(story, company, device, ended)


def create_device(story: Story, company: Company, name: str) -> None:
    """Adds a private device with a name that the site has never had."""
    ended = story.host(company).weft("device", "new", name, "--json")
    device = Device(name, story.number(), is_public=False)
    story.world.ledger.devices[company.name, name] = device.generation
    company.add_device(device)
    _replace_token(story, company, device, ended)


@step("devices", 3)
def remove_device(story: Story) -> None:
    """The owner removes a device, and keeps its readings."""
    company = story.pick_site(story.world.live())
    device = story.pick("device", active_devices(company))
    story.pick("by", story.users(company)).weft("device", "remove", device.name).ok()
    device.is_removed = True
    _end_token(company, device)


@step("devices", 1)
def renew_token(story: Story) -> None:
    """The owner replaces a lost device token."""
    company = story.pick_site(story.world.live())
    device = story.pick("device", active_devices(company))
    ended = story.host(company).weft("device", "token", device.name, "--json")
    _replace_token(story, company, device, ended)


@step("devices", 1.5)
def toggle_public(story: Story) -> None:
    """The owner publishes the later readings of a device, or makes them private again."""
    company = story.pick_site(story.world.live())
    device = story.pick("device", active_devices(company))
    flag = "--private" if device.is_public else "--public"
    ended = story.host(company).weft("device", "set", device.name, flag, "--json")
    device.is_public = not device.is_public
    _replace_token(story, company, device, ended)


def _end_token(company: Company, device: Device) -> None:
    for credential in company.credentials.values():
        if credential.secret == device.token:
            company.end(credential.name)


def _replace_token(story: Story, company: Company, device: Device, ended: Ended) -> None:
    _end_token(company, device)
    device.token = story.host(company).keep(ended.ok(), "token")
    number = sum(name.startswith(device.name) for name in company.credentials)
    company.issue(Credential(f"{device.name}-{number}", Kind.DEVICE, device.token, company.name))


def new_reading(story: Story, device: Device, stream: str, degrees: int) -> Reading:
    """Returns a reading of the present, with a value that no other one has."""
    value = float(f"{degrees}.{story.decimals():06}7")
    now = story.lab.now_ms()
    return Reading(f"{device.name}/{stream}", device.generation, value, now, now, device.is_public)


def _pick_reading(
    story: Story, companies: list[Company], topics: tuple[str, ...] = STREAMS
) -> tuple[Company, Device, Reading]:
    company = story.pick_site(companies)
    device = story.pick("device", active_devices(company))
    stream = story.pick("stream", topics)
    return company, device, new_reading(story, device, stream, story.pick("degrees", DEGREES))


def sensor_command(device: Device, reading: Reading, form: str, time_s: int = 0) -> tuple[str, ...]:
    """Returns the command of a sensor. The forms `mqtt`, `large` and `http` state no time."""
    plain = json.dumps({FIELD: reading.value})
    curl = ("curl", "-sS", "--fail-with-body", "--oauth2-bearer", device.token)
    post = (*curl, f"{URL}/up/{reading.stream}", "-H", f"Idempotency-Key: key{reading.value}")
    pack = json.dumps([{"n": FIELD, "v": reading.value, "t": time_s}])
    stated = datetime.fromtimestamp(time_s, timezone.utc).isoformat()
    records = json.dumps([{TIME_FIELD: stated, FIELD: reading.value}])
    point = f"{reading.stream.partition('/')[2]} {FIELD}={reading.value} {time_s}"
    login = ("-h", LOOPBACK, "-u", device.name, "-P", device.token)
    publish = ("mosquitto_pub", *login, "-q", "1", "-t", f"up/{reading.stream}", "-m")
    return {
        "mqtt": (*publish, plain),
        "large": (*publish, json.dumps({FIELD: reading.value, "trace": "x" * LARGE_BYTES})),
        "http": (*post, "--json", plain),
        "senml": (*post, "-H", "Content-Type: application/senml+json", "-d", pack),
        "list": (*post, "--json", records),
        "line": (*publish, point),
        "influx": (*curl, f"{URL}/write?precision=s", "-d", point),
    }[form]


def store(story: Story, company: Company, command: tuple[str, ...], sent: list[Reading]) -> None:
    """Tells the model of acknowledged readings, and reads them at once unless they are many."""
    folder = company.folder
    first = sent[0]
    # MQTT recognises a repeat only within a session.
    if command[0] != "mosquitto_pub":
        token = folder.devices[first.device].token
        folder.messages.append(Message(first.stream, token, command, folder.taken))
    folder.add(sent)
    story.world.sent |= {reading.value: reading for reading in sent}
    if len(sent) <= ROWS_MAX:
        check_stream(story, company, first.stream, is_proved=False)


def send_now(story: Story, company: Company, reading: Reading, form: str) -> None:
    """Sends a reading that the site dates."""
    command = sensor_command(company.folder.devices[reading.device], reading, form)
    story.host(company).run(*command).ok()
    store(story, company, command, [replace(reading, latest=story.lab.now_ms())])


@step("always", 4)
def send(story: Story) -> None:
    """A sensor sends a live reading."""
    topics = (*STREAMS, *STREAMS, ORDINARY_TOPIC)
    company, device, reading = _pick_reading(story, story.world.running(), topics)
    forms = ["mqtt", "http"] * 2 + ([] if device.is_public else ["large"])
    send_now(story, company, reading, story.pick("form", forms))


@step("history", 6)
def send_late(story: Story) -> None:
    """A sensor sends a reading from its buffer."""
    company, device, reading = _pick_reading(story, story.world.running())
    time_s = story.lab.start_s - story.pick("hours", HOURS_AGO) * HOUR + story.number()
    form = story.pick("form", ["senml", "influx", "list"])
    if form == "list":
        story.host(company).weft("device", "set", device.name, "--time-field", TIME_FIELD).ok()
    command = sensor_command(device, reading, form, time_s)
    story.host(company).run(*command).ok()
    dated = replace(reading, earliest=time_s * 1000, latest=time_s * 1000)
    store(story, company, command, [dated])


@step("history", 1.5)
def send_future(story: Story) -> None:
    """The clock of a sensor is hours ahead. The site warns, and refuses or dates the reading."""
    company, device, reading = _pick_reading(story, story.world.live())
    time_s = reading.earliest // 1000 + 3 * HOUR + story.number()
    form = story.pick("form", ["senml", "influx", "line"])
    command = sensor_command(device, reading, form, time_s)
    ended = story.host(company).run(*command)
    require_warning(story, company, f"a reading of {device.name} ")
    _require_alarm(story, company, device)
    if form == "influx" and ended.code == CURL_REFUSED:
        return
    ended.ok()
    # A public reading gets the time of the ledger, which lags a little.
    lag = MINUTE * 1000 if device.is_public else 0
    dated = replace(reading, earliest=reading.earliest - lag, latest=story.lab.now_ms() + lag)
    store(story, company, command, [dated])
    if device.is_public:
        company.redated.add(reading.stream)


@step("devices", 0.5)
def exhaust_quota(story: Story) -> None:
    """The owner learns of a used-up quota. It holds back public readings, and no private ones."""
    company, device, reading = _pick_reading(story, story.world.running())
    host = story.host(company)
    host.weft("device", "set", device.name, "--messages", "0").ok()
    if not device.is_public:
        send_now(story, company, reading, "mqtt")
    elif host.run("timeout", "5", *sensor_command(device, reading, "mqtt")).code == 0:
        story.report(Violation(Rule.REFUSED, f"MQTT acknowledges {reading.value} beyond the quota"))
    require_warning(story, company, f"`weft device set {device.name} --messages")
    _require_alarm(story, company, device)
    host.weft("device", "set", device.name, "--messages", str(DEFAULT_MESSAGES)).ok()
    send_now(story, company, new_reading(story, device, STREAMS[0], DEGREES[0]), "mqtt")


def _require_alarm(story: Story, company: Company, device: Device) -> None:
    """A phone hears of a problem of a device, also if it was added while that problem lasted."""

    def probe() -> Iterator[Violation]:
        alarms = reports_with(story, company, kind="device", device=device.name, event="alarm")
        if not alarms and not reports_with(story, company, subject="open alarms"):
            yield Violation(Rule.HEARD, f"the phone of {company.name} has nothing on {device.name}")

    if PHONE in company.folder.receivers:
        story.check(probe)


def require_warning(story: Story, company: Company, text: str) -> None:
    """Checks that the site has a warning with this text."""
    if not any(text in warning for warning in story.get(company, "/site/v1/status")["warnings"]):
        story.report(Violation(Rule.WARNED, f"no warning of {company.name} has {text!r}"))


@step("history", 0.5)
def import_history(story: Story) -> None:
    """The owner moves one point per minute from an old database, through the write API."""
    company = story.pick_site(story.world.live())
    streams = company.folder.streams()
    unused = [it for it in private_devices(company) if f"{it.name}/log" not in streams]
    device = story.pick("device", unused)
    count = story.pick("days", [1, 1, 100]) * 24 * 60
    first_s = story.lab.start_s - count * MINUTE
    first_value = story.number() * 10**6
    point = f'"log {FIELD}=%d %.0f\\n", {first_value} + $1, {first_s} + {MINUTE} * $1'
    post = f"curl -fsS --oauth2-bearer {device.token} --data-binary @- {URL}/write?precision=s"
    requests = f"split -l {LINES_PER_REQUEST} --filter '{post}'"
    command = ("sh", "-c", f"seq 0 {count - 1} | awk '{{printf {point}}}' | {requests}")
    story.host(company).run(*command).ok()
    times = ((first_s + MINUTE * index) * 1000 for index in range(count))
    readings = [
        Reading(f"{device.name}/log", device.generation, value, time, time, is_public=False)
        for value, time in enumerate(times, first_value)
    ]
    store(story, company, command, readings)


@step("history", 3)
def import_file(story: Story) -> None:
    """The owner imports the file of a logger or of a database, also beside live readings."""
    company = story.pick_site(story.world.live())
    device = story.pick("device", private_devices(company))
    topic = story.pick("stream", STREAMS)
    form = story.pick("form", ["csv", "jsonl", "influx"])
    flags = story.optional("yes", "--yes")
    readings = []
    for hours in HOURS_AGO:
        time = (story.lab.start_s - hours * HOUR + story.number()) * 1000
        reading = new_reading(story, device, topic, DEGREES[hours % len(DEGREES)])
        readings.append(replace(reading, earliest=time, latest=time))
    rows = [(it.earliest // 1000, it.value) for it in readings]
    lines = {
        "csv": [f"time;{FIELD}", *(f"{time};{value}".replace(".", ",") for time, value in rows)],
        "jsonl": [json.dumps({"time": _as_text(time), FIELD: value}) for time, value in rows],
        "influx": [f"{topic} {FIELD}={value} {time}" for time, value in rows],
    }[form]
    stream = f"{device.name}/{topic}"
    target = device.name if form == "influx" else stream
    file = ImportedFile(stream, device.generation, target, tuple(lines))
    _import(story, company, file, *flags)
    company.folder.imports[stream] = file
    company.folder.add(readings)
    # An import stores the oldest reading first, and can span two batches.
    story.world.sent |= {it.value: it for it in sorted(readings, key=lambda it: it.earliest)}
    check_stream(story, company, stream, is_proved=False)


@step("history", 2)
def import_again(story: Story) -> None:
    """The owner repeats an import, which doubles no reading, and brings no erased one back."""
    company = story.pick_site(story.world.live())
    present = {(it.name, it.generation) for it in private_devices(company)}
    files = company.folder.imports.values()
    file = story.pick("stream", [it for it in files if (it.device, it.generation) in present])
    _import(story, company, file)
    check_stream(story, company, file.name, is_proved=False)


def _as_text(time_s: int) -> str:
    return datetime.fromtimestamp(time_s, timezone.utc).isoformat()


def _import(story: Story, company: Company, file: ImportedFile, *flags: str) -> None:
    host = story.host(company)
    host.run("sh", "-c", 'printf "%s\\n" "$@" > old.txt', "sh", *file.lines).ok()
    host.weft("import", "old.txt", "--to", file.target, *flags).ok()


@step("always", 1.5)
def send_again(story: Story) -> None:
    """A sensor or an import has missed the answer, and repeats its last request for a stream."""
    company = story.pick_site(story.world.running())
    folder = company.folder
    tokens = [device.token for device in active_devices(company)]

    def is_old(message: Message) -> bool:
        return folder.taken - message.position > DELIVERIES_MAX

    def is_recognised(message: Message) -> bool:
        has_key = any(word.startswith("Idempotency-Key") for word in message.command)
        return message.token in tokens and not (has_key and is_old(message))

    newest = {message.name: message for message in folder.messages}
    message = story.pick("stream", filter(is_recognised, newest.values()))
    story.host(company).run(*message.command).ok()
    check_stream(story, company, message.name, is_proved=False)


@step("devices", 1.5)
def erase(story: Story) -> None:
    """The owner erases some hours of a stream, up to the present or before the story."""
    company = story.pick_site(story.world.live())
    private = {reading.stream for reading in company.folder.readings if not reading.is_public}
    stream = story.pick("stream", sorted(private))
    hours = story.pick("hours", [1, 6, 27])
    user = story.pick("by", story.users(company))
    since = story.lab.start_s * 1000 - hours * HOUR_MS
    until = story.lab.now_ms() if hours == 1 else since + 5 * HOUR_MS
    end = story.optional("until", "--until=now") if hours == 1 else (f"--until={until // 1000}",)
    user.weft("device", "erase", stream, "--since", str(since // 1000), *end, "--yes").ok()
    company.folder.erase(stream, since, until)
    check_stream(story, company, stream, is_proved=False)
