"""Hooks of Schemathesis for rules that no schema states: checksums, signatures and combinations.

A request that fits the schema is sent twice. As drawn, it must get a documented answer. With valid
values, it must also be accepted. The choice of the values depends only on the drawn request.
"""

import json
import re
from pathlib import Path
from random import Random
from typing import Any
from urllib.parse import urlencode

import known
import schemathesis
from schemathesis import Case, HookContext, SerializationContext
from schemathesis.specs.openapi.checks import positive_data_acceptance

KNOWN = known.Known(**json.loads(Path(known.FILE).read_text()))
ADDRESS = re.compile(r"t?weft1\w{58}")
STARTS = ["0", "1700000000", "2020-02-29", "2021-03-04T05:06:07+01:00", "7d"]
ENDS = ["2h", "now", "2100-01-01 12:00", "4200000000000"]
CHOICES = {
    "at": ENDS,
    "caller": [*KNOWN.addresses, ",".join(KNOWN.addresses[:2])],
    "cause": ["transfer", "channel", "agreement", "offer"],
    "columns": ["time", "time,value", "v,u"],
    "fields": ["temp", "v,u"],
    "near": ["52.52,13.40", "-33.9,18.4,200"],
    "params": ["{}"],
    "partner": KNOWN.addresses,
    "q": ["SHOW MEASUREMENTS", 'SELECT * FROM "hall/temp"'],
    "since": STARTS,
    "tags": ["room=freezer", "room=,floor=1"],
    "until": ENDS,
    "zone": ["UTC", "Europe/Berlin", "+02:00"],
}
BY_TIME = {"at", "since", "until", "last", "order", "every", "tags", "fields", "per"}
WAIT_MAX_MS = 100
# Marks the copy of a request that keeps its drawn values.
AS_DRAWN = "X-As-Drawn"


def needs_valid_values(case: Case) -> bool:
    """Tells whether the node must accept this request."""
    return bool(case.meta and case.meta.generation.mode.is_positive) and (
        AS_DRAWN not in case.headers
    )


def before_call(_context: HookContext, case: Case, kwargs: dict[str, Any]) -> None:
    """Sends the request as drawn, and then makes its parameters valid."""
    shorten_poll(case)
    if not needs_valid_values(case):
        return
    random = Random(repr((case.path_parameters, case.query)))
    path, query = (
        {name: choose(case.path, name, value, random) for name, value in drawn.items()}
        for drawn in (case.path_parameters, case.query)
    )
    combine(case.path, query, random)
    for named in (path, query):
        if "owner" in query and "stream" in named:
            named["stream"], query["owner"] = known.NAMED_STREAM, KNOWN.owner
    if (path, query) == (case.path_parameters, case.query) and case.method != "POST":
        return
    copy = case.derive()
    copy.headers[AS_DRAWN] = "1"
    copy.validate_response(copy.call(**kwargs), excluded_checks=[positive_data_acceptance])
    case.path_parameters.update(path)
    case.query = query
    if case.path == "/query" and case.method == "POST":
        case.body = urlencode({"q": random.choice(CHOICES["q"])})


def shorten_poll(case: Case) -> None:
    """Keeps a long poll from waiting 20 s for a commit or step of the far future."""
    after, wait = (str(case.query.get(name)) for name in ("after", "wait"))
    if case.path == "/v1/history" and (position := re.fullmatch(r"([0-9]{1,15})(\..*)", after)):
        case.query["after"] = f"{int(position[1]) % KNOWN.commits}{position[2]}"
    if re.fullmatch("[0-9]{1,20}", wait) and int(wait) < 2**64 and "from" in case.query:
        case.query["wait"] = int(wait) % WAIT_MAX_MS


def choose(path: str, name: str, drawn: Any, random: Random) -> Any:
    """Returns a valid value of a parameter."""
    if name == "id":
        return random.choice(next(ids for word, ids in KNOWN.ids.items() if word in path))
    if name == "stream":
        return random.choice([drawn, random.choice(KNOWN.streams)])
    if path == "/v1/ranges" and name in ("since", "until"):
        return 1 if name == "since" else 1_700_000_000_000
    if path == "/v1/series" and name == "every":
        return random.choice(["15m", "1d", "1mo"])
    if ADDRESS.fullmatch(str(drawn)):
        return random.choice(KNOWN.addresses)
    return random.choice(CHOICES.get(name, [drawn]))


def combine(path: str, query: dict[str, Any], random: Random) -> None:
    """Applies the rules between parameters, which the document states in words."""
    after = str(query.get("after", "0"))
    if path == "/v1/grants" and ("giver" in query) == ("receiver" in query):
        kept, dropped = random.sample(["giver", "receiver"], 2)
        query[kept] = query.pop(dropped, random.choice(KNOWN.addresses))
    if path == "/v1/devices" and after != "0":
        query["after"] = after[:64] if "owner" in query else after.ljust(128, "0")
    if path.endswith("/readings") and after != "0":
        is_by_time = BY_TIME & query.keys() or query.get("final") in ("1", "true")
        query["after"] = ".".join(f"{after}.0.0.0".split(".")[: 4 if is_by_time else 1])
    if path == "/query" and "q" not in query:
        query["q"] = random.choice(CHOICES["q"])
    if "issuer" in query:
        query.pop("owner", None)
    if query.get("issuer") == "all":
        query.pop("every", None)
    if query.get("long") in ("", "1", "true"):
        query.pop("columns", None)


def serialize(context: SerializationContext, value: Any) -> bytes:
    """Returns a signed body for a request that must be accepted, and else the drawn bytes."""
    drawn = getattr(value, "data", value)
    octets = drawn if isinstance(drawn, bytes) else str(drawn).encode(errors="replace")
    if not needs_valid_values(context.case):
        return octets
    return bytes.fromhex(Random(octets).choice(KNOWN.bodies[context.case.path]))


schemathesis.hook(before_call)
schemathesis.serializer("application/octet-stream")(serialize)
