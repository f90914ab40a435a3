"""Checks of access: each principal, also an ended one, gets and changes only what it may."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING
from urllib.parse import quote

import routes
from check_readings import (
    FIELD,
    ROWS_MAX,
    Expectation,
    Row,
    output,
    query_path,
    query_rows,
    series_intervals,
    visible,
)
from lab import LOOPBACK, MQTTS_PORT, SITE
from model import ROLES, VISITOR, Company, Credential, Kind, Reading
from rules import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from program import Answer
    from story import Story

REFUSALS = (401, 403)
NO_TRANSACTION = "0" * 64
# The values of single readings, as text and as hexadecimal text.
VALUE = re.compile(rb"-\d\d?\.\d{7}")
HEX_VALUE = re.compile(rb"2d(?:3\d){1,2}2e(?:3\d){7}")
# A request that each kind of credential may send.
OWN_ROUTE = {
    **dict.fromkeys(ROLES.values(), "/site/v1/status"),
    Kind.READER: "/v1/streams",
    Kind.QUERY: "/v1/series?stream=none/*",
    Kind.LINK: "/site/v1/guest/share",
    Kind.DEVICE: "/query?q=SHOW+DATABASES",
}


@dataclass
class Principal:
    """A caller, with the routes and the readings that the model gives it."""

    name: str
    routes: tuple[str, ...]
    secret: str = ""
    readings: list[Reading] = field(default_factory=list)
    # The start of the names of the streams to which it has a right.
    prefixes: tuple[str, ...] = ()
    is_local: bool = False
    kind: Kind | None = None

    @property
    def role(self) -> object:
        """Equal for principals that a site should treat alike, apart from their devices."""
        return (self.kind, self.routes, bool(self.secret))

    def expect(self, stream: str, readings: list[Reading]) -> Expectation:
        """Returns the expectation of one request."""
        subject = f"{stream} for {self.name}"
        return Expectation(subject, readings)


def principals(story: Story, company: Company) -> list[Principal]:
    """Returns everybody who can call a site."""
    foreign = [
        Principal(f"{other.name}:{credential.name}", _outsider_routes(company), credential.secret)
        for other in story.world.companies.values()
        if other is not company
        for credential in list(other.credentials.values())[-1:]
    ]
    return [
        Principal("outsider", _outsider_routes(company)),
        Principal("local-network", routes.LOCAL_NETWORK, is_local=True),
        *(holder(story, company, credential) for credential in company.credentials.values()),
        *foreign,
    ]


def _outsider_routes(company: Company) -> tuple[str, ...]:
    return routes.OUTSIDER + (routes.BUYER if company.has_sold else ())


def holder(story: Story, company: Company, credential: Credential) -> Principal:
    """Returns the holder of a credential, who is an outsider after its end."""
    name = credential.name
    allowed = _outsider_routes(company) + routes.OF_CREDENTIAL[credential.kind]
    valid = Principal(name, allowed, credential.secret, kind=credential.kind)
    own = [it for stream in company.folder.streams() for it in visible(story, company, stream)]
    if credential.kind in ROLES.values():
        valid.readings = own
        valid.prefixes = ("",)
    elif credential.right:
        right = company.right_of(credential)
        valid.readings = right.select(own) if right else []
        valid.prefixes = (f"{credential.right.device}/",)
    if company.is_valid(credential, story.lab.now_ms()):
        return valid
    return Principal(name, _outsider_routes(company), credential.secret, kind=credential.kind)


def values_in(text: bytes) -> list[float]:
    """Finds the values of readings in any answer."""
    decoded = [bytes.fromhex(found.decode()) for found in HEX_VALUE.findall(text)]
    return [float(found) for found in VALUE.findall(text) + decoded]


def _visit(story: Story, company: Company, secret: str, path: str) -> Answer:
    return story.lab.machines[VISITOR].ask(story.host(company).address, secret, "GET", path)


def check_credentials(story: Story, company: Company) -> None:
    """Each credential works until its end, and no longer."""

    def probe(credential: Credential) -> Iterator[Violation]:
        answer = _visit(story, company, credential.secret, OWN_ROUTE[credential.kind])
        text = f"the {credential.kind.value} {credential.name} gets {answer.status}"
        if not company.is_valid(credential, story.lab.now_ms()):
            if answer.status == 200:
                yield Violation(Rule.ENDED, text)
        elif answer.status != 200 and company in story.world.live():
            yield Violation(Rule.WORKS, f"{text}: {answer.body!r}")

    for credential in company.credentials.values():
        if credential.kind in OWN_ROUTE:
            story.check(partial(probe, credential))


def check_holders(story: Story, company: Company, stream: str) -> None:
    """Each link and each token for a proved stream gives the readings that it opens."""

    def probe(credential: Credential) -> Iterator[Violation]:
        principal = holder(story, company, credential)
        readings = [it for it in principal.readings if it.stream == stream]
        if credential.kind != Kind.READER:
            # Links and query tokens are promised for private readings only.
            readings = [it.optional() if it.is_public else it for it in readings]
        expected = principal.expect(stream, readings)
        visit = partial(_visit, story, company, credential.secret)
        if credential.kind == Kind.LINK:
            page = output(visit(f"/site/v1/guest/series?stream={stream}"))
            yield from expected.compare_statistics(series_intervals(page))
        elif not company.right_of(credential):
            if values := values_in(visit(query_path(stream)).body):
                yield Violation(Rule.SECRECY, f"{expected.subject} has {values[0]}")
        elif len(company.folder.of_stream(stream)) <= ROWS_MAX:
            yield from expected.compare_rows(query_rows(output(visit(query_path(stream)))))

    for credential in company.credentials.values():
        opens = credential.right and stream.startswith(f"{credential.right.device}/")
        if opens and company.is_valid(credential, story.lab.now_ms()):
            story.check(partial(probe, credential))


def check_routes(story: Story, company: Company, principal: Principal, stream: str) -> None:
    """Calls each documented route, and aims it at a stream of the site."""
    with story.lab.transcript.aside():
        documented = routes.documented(story.get(company, path) for path in routes.DOCUMENTS)
    arguments = _arguments(story, company, stream)
    device = company.folder.devices.get(arguments["name"])
    is_device = device and not device.is_removed and device.token == principal.secret
    allowed = principal.routes + (routes.DEVICE_ROUTES if is_device else ())
    readable = [reading.optional() for reading in principal.readings]
    if principal.kind in (*ROLES.values(), Kind.READER):
        # These also open the public readings that other members have under the same names.
        public = [it for it in story.world.sent.values() if it.is_on_ledger]
        readable += [it.optional() for it in public if it.stream.startswith(principal.prefixes)]
    if principal.kind in ROLES.values():
        # The overview has the devices of partners, whose rows `check_copies` compares.
        sent = story.world.sent.values()
        readable += [it.optional() for it in sent if it.device in company.received]
    caller = story.host(company) if principal.is_local else story.lab.machines[VISITOR]
    host = LOOPBACK if principal.is_local else story.host(company).address

    def probe(route: str) -> Iterator[Violation]:
        method, path = route.split()
        is_open = routes.matches(route, allowed)
        if is_open and (method != "GET" or path.endswith("/backup")):
            # Changes that would succeed are the job of the steps, which tell the model.
            return
        query = "&".join(f"{name}={arguments[name]}" for name in documented[route])
        target = f"{path.format(**arguments)}?{query}".rstrip("?")
        body = None if method == "GET" else json.dumps(routes.body_of(route, stream))
        answer = caller.ask(host, principal.secret, method, target, body)
        values = sorted(set(values_in(answer.body)) & story.world.sent.keys())
        if values:
            expected = principal.expect(stream, readable)
            yield from expected.compare_rows([Row(value, None) for value in values])
        if not is_open and answer.status not in REFUSALS:
            text = f"{route} answers {principal.name} with {answer.status} {answer.body[:80]!r}"
            yield Violation(Rule.CLOSED, text)

    def publish() -> Iterator[Violation]:
        login = mqtt_login(story, company, arguments["name"], principal)
        if (
            caller.run("mosquitto_pub", *login, "-q", "1", "-t", f"up/{stream}", "-m", "99").code
            == 0
        ):
            yield Violation(Rule.CLOSED, f"{principal.name} publishes {stream} over MQTT")

    for route in documented:
        story.check(partial(probe, route))
    if not is_device:
        story.check(publish)


def check_anonymous(story: Story, company: Company, device: str) -> None:
    """The local network has the most routes without a credential, and none tells of a device."""
    with story.lab.transcript.aside():
        documented = routes.documented(story.get(company, path) for path in routes.DOCUMENTS)
    # No request has the name, so no answer can repeat it.
    arguments = _arguments(story, company, "none/air")
    ask = partial(story.host(company).ask, LOOPBACK)

    def probe(route: str) -> Iterator[Violation]:
        query = "&".join(f"{name}={arguments[name]}" for name in documented[route])
        target = f"{route.split()[1].format(**arguments)}?{query}".rstrip("?")
        if device.encode() in ask("", "GET", target).body:
            yield Violation(Rule.ANONYMOUS, f"{route} names {device}")

    for route in documented:
        if route.startswith("GET") and routes.matches(route, routes.LOCAL_NETWORK):
            story.check(partial(probe, route))
    known, unknown = (ask("5a" * 20, "GET", f"/time/{name}") for name in (device, f"no-{device}"))
    if (known.status, known.body) != (unknown.status, unknown.body):
        story.report(Violation(Rule.ANONYMOUS, f"a wrong token tells that {device} exists"))


def mqtt_login(story: Story, company: Company, user: str, principal: Principal) -> list[str]:
    """Returns the options with which a client of mosquitto connects."""
    options = ["-u", user, "-P", principal.secret] if principal.secret else []
    if principal.is_local:
        return [*options, "-h", LOOPBACK]
    options += ["-h", story.host(company).address, "-p", str(MQTTS_PORT)]
    return [*options, "--cafile", f"../{company.name}/{SITE}/tls/authority.pem"]


def _arguments(story: Story, company: Company, stream: str) -> dict[str, str]:
    """Returns values for the parameters of all routes, with the stream's newest transaction."""
    answer = story.host(company).ask_own_site("GET", f"/v1/readings?stream={stream}&last=1")
    newest = (json.loads(answer.body).get("readings") or [{}])[0]
    owner = story.accounts[company.name]
    transaction = newest.get("id", NO_TRANSACTION)
    if newest:
        story.lab.transcript.bind("id", transaction, "jq -r '.readings[0].id'")
    device = stream.partition("/")[0]
    return {
        "name": device,
        "device": device,
        "partner": "acme",
        "stream": quote(stream, safe=""),
        "q": quote(f'SELECT {FIELD} FROM "{stream}"'),
        "address": owner,
        "issuer": newest.get("issuer", owner),
        "id": transaction,
        "prefix": transaction[:4],
        "index": str(newest.get("commit") or 1),
        "epoch": "1",
        "kind": "reader",
        "field": FIELD,
        "format": "jsonl",
        "generation": "1",
        "next": "0",
        "offset": "0",
        "count": "0" * 64,
        "since": "0",
        "until": "1",
        "committed": "0",
    }
