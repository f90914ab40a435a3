"""Routes of a site, and the principals that each is open to. Any other route is closed."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from model import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable

DOCUMENTS = ("/openapi.json", "/site/v1/openapi.json")

DEVICE_ROUTES = (
    "POST /up/{name}/temp",
    "POST /ctl/{name}/temp",
    "POST /dn/{name}/receipt",
    "DELETE /dn/{name}/command",
    "GET /receipts/{name}/0000000000000000",
    "GET /time/{name}",
    "GET /payments/{name}",
    "GET /epcis/{name}/events",
    "POST /epcis/{name}/capture",
)
WRITE_ROUTES = ("POST /write", "POST /api/v2/write", "POST /api/v3/write_lp")
# The reference describes these routes, but a site serves no OpenAPI document of them.
GATEWAY_ROUTES = (
    *DEVICE_ROUTES,
    *WRITE_ROUTES,
    "GET /health",
    "POST /login",
    "POST /login/finish",
    "GET /admin",
    "GET /admin/devices",
    "GET /admin/devices/{name}",
    "PUT /admin/devices/intruder",
    "PATCH /admin/devices/{name}",
    "GET /commands",
    "POST /commands",
    "GET /commands/{name}",
    "POST /commands/{name}/power",
)

OUTSIDER = (
    "GET /health*",
    "GET /readyz",
    "GET /ping",
    "GET /site/v1/openapi.json",
    # Joining and logging in, and requests that carry a signature in place of a token.
    "GET /site/v1/authority",
    "GET /v1/genesis",
    "POST /site/v1/logins",
    "POST /site/v1/partners",
    "POST /login*",
    "* /commands",
)
# An outsider also gets these while the site sells.
BUYER = (
    "GET /v1/market/offers",
    "GET /v1/market/offers/{id}",
    "GET /v1/market/channels/{id}",
    "GET /v1/market/currency",
    "* /v1/market/faucet*",
    "GET /v1/status",
    "GET /v1/network",
    "GET /v1/network/configs/*",
    "GET /v1/commits/latest",
    "GET /v1/tips",
    "GET /v1/ids",
    "GET /v1/keys/{id}",
    "GET /v1/accounts/{address}",
    "GET /v1/accounts/{address}/channels",
    "GET /v1/accounts/{address}/locks",
    "POST /v1/accounts/{address}/key",
    "* /v1/bodies*",
    "POST /v1/transactions*",
    "GET /v1/transactions/{id}",
    "GET /v1/proofs/{id}",
)
# Single objects of the ledger, which a reader needs to find and to verify a stream.
OBJECTS = (
    *(route for route in BUYER if route.startswith("GET") and not route.endswith("/locks")),
    "GET /v1/bodies/{id}",
    "GET /v1/market/faucet",
    "GET /v1/devices/{address}",
    "GET /v1/devices/{address}/did",
    "GET /v1/grants/{id}",
    "GET /v1/modules/{id}",
    "GET /v1/selectors/{stream}",
    "GET /v1/accounts/{address}/recovery",
    "POST /v1/access/tokens",
    "GET /commands/{name}",
)
MONITORING = (
    "GET /metrics",
    "GET /v1/peers",
    "GET /v1/clock",
    "GET /v1/status/history",
    "GET /v1/devices",
    "GET /v1/grants",
    "GET /v1/accounts/{address}/locks",
)
LOCAL_NETWORK = (
    *OUTSIDER,
    *BUYER,
    "GET /metrics",
    "GET /v1/clock",
    "POST /v1/network*",
    "POST /v1/clock*",
    "GET /v1/market/streams/*",
)
READER = (
    *OBJECTS,
    "* /query",
    "GET /v1/access",
    "GET /v1/series",
    "GET /v1/readings*",
    "GET /v1/streams*",
    "GET /v1/events",
    "GET /v1/counts",
    "GET /v1/ranges",
    "GET /v1/proofs/reading/{id}",
)
VIEWER = (
    *READER,
    *MONITORING,
    *(f"GET /v1/proofs/objects/{kind}/*" for kind in ("account", "device", "grant")),
    "GET /v1/devices/{address}/history",
    "GET /v1/commits/*",
    "GET /v1/second-history",
    "GET /admin*",
    "* /site/v1/session",
    "* /site/v1/readings*",
    "GET /site/v1/receivers",
    "GET /site/v1/shared-devices/*",
    *(f"GET /site/v1/{name}" for name in ("values", "states", "units", "descriptions")),
    "GET /site/v1/stamps*",
    "GET /site/v1/journal*",
    "POST /site/v1/flush",
    "POST /site/v1/reports",
    "POST /site/v1/reports/context",
    "GET /site/v1/incidents*",
    "POST /site/v1/acknowledgements",
    "GET /site/v1/reports/committee-file",
    "POST /site/v1/devices/{name}/erasure-previews",
    *(
        f"GET /site/v1/{name}"
        for name in (
            *("status", "ports", "keys/{name}", "members", "partners", "nodes", "committee"),
            *("overview", "devices", "devices/{name}", "series", "shares", "alarms"),
        )
    ),
)
OPERATOR = (
    *VIEWER,
    "* /site/v1/receivers*",
    "POST /site/v1/commands*",
    "POST /site/v1/descriptions",
    "* /site/v1/alarms*",
    "POST /site/v1/forgotten-sensors",
    "* /site/v1/devices",
    "POST /site/v1/device-lists",
    "POST /site/v1/device-lists/checks",
    "* /site/v1/devices/{name}",
    "POST /site/v1/devices/{name}/tokens",
    "POST /site/v1/devices/{name}/notes",
    "GET /site/v1/devices/{name}/rights",
    "PATCH /admin/devices/{name}",
)
# A valid credential adds these to the routes of an outsider.
OF_CREDENTIAL = {
    Kind.LOGIN: ("*",),
    Kind.OPERATOR: OPERATOR,
    Kind.VIEWER: VIEWER,
    Kind.LOGIN_CODE: (),
    Kind.READER: READER,
    Kind.QUERY: ("* /query", "GET /v1/series"),
    Kind.LINK: ("* /site/v1/guest/*",),
    Kind.DEVICE: (*WRITE_ROUTES, "* /query"),
}


def matches(route: str, patterns: Iterable[str]) -> bool:
    """Whether a list has the route."""
    return any(fnmatchcase(route, pattern) for pattern in patterns)


def documented(documents: Iterable[Any]) -> dict[str, list[str]]:
    """Returns each route with the names of the parameters that a request should have."""
    routes: dict[str, list[str]] = {route: [] for route in GATEWAY_ROUTES}
    for document in documents:
        for path, methods in document["paths"].items():
            for method, operation in methods.items():
                routes[f"{method.upper()} {path}"] = [
                    it["name"]
                    for it in operation.get("parameters", [])
                    if it["in"] == "query" and (it.get("required") or it["name"] == "stream")
                ]
    return routes


def body_of(route: str, stream: str) -> Any:
    """Returns content with which a request would take effect."""
    device = stream.partition("/")[0]
    return {
        "POST /site/v1/devices": {"name": "intruder"},
        "PATCH /site/v1/devices/{name}": {"enabled": False},
        "POST /site/v1/keys/{name}/signatures": {"bytes": "00"},
        "POST /site/v1/readings/search": {"stream": stream, "since": 0},
        "POST /site/v1/readings/rows": {"selection": {"stream": stream}},
        "POST /site/v1/reports": {"stream": stream},
        "POST /site/v1/devices/{name}/erasure-previews": {"since": 0, "until": 1},
        "POST /site/v1/reports/context": {"stream": stream},
        "POST /site/v1/imports": {"bytes": 1},
        "POST /site/v1/shares/acceptances": {"device": f"acme/{device}", "accepted": False},
        "POST /site/v1/links": {"device": device},
        "PATCH /site/v1/members/{name}": {"blocked": True},
        "POST /site/v1/sales": {"stream": stream, "price": 1},
        "POST /site/v1/tokens": {"name": "intruder", "all": True},
        "POST /site/v1/guest/commands": {"device": device, "name": "power"},
        "PUT /admin/devices/intruder": {"token": "5a" * 20},
        "PATCH /admin/devices/{name}": {"enabled": False},
        "POST /up/{name}/temp": {"temp": 99},
    }.get(route, {})
