"""Values of a ledger that no generator can guess: checksums, ids and signed requests."""

import json
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from typing import Any

import later
from program import Weft, ask
from sample import ATTACHMENT_BYTES

FILE = "known.json"
NAMED_STREAM = "named/temp"
# A command of an operator without a signature. A signed command could end the epoch.
UNSIGNED_COMMAND = bytes(256)
# The tag of ML-DSA-44.
KEY_SCHEME = 1


@dataclass
class Known:
    """Valid values for one node."""

    commits: int
    addresses: list[str]
    streams: list[str]
    # The account that has published the name of the device of NAMED_STREAM.
    owner: str
    # By a word of the path; the first word that matches applies.
    ids: dict[str, list[str]]
    # By path, in hexadecimal.
    bodies: dict[str, list[str]]


def collect(weft: Weft, api: str) -> Known:
    """Adds the objects that expire to the ledger of `sample.make`, and lists its values."""

    def get(path: str) -> Any:
        return json.loads(ask(api, "GET", path).body)

    facts: dict[str, str] = json.loads((weft.folder / "facts.json").read_text())
    owner = ("--key", "net/demo0.key")
    weft.run("recovery", "set", facts["payee"], "--delay", "3d", *owner).ok()
    agreement = later.propose(weft, facts["payee"], "net/demo0.key")
    device = weft.value("key", "new", "enabled.key")["address"]
    weft.run("device", "claim", "--device-key", "enabled.key", *owner).ok()
    weft.run("device", "new", "named", "--claim", "--signed-by", facts["payee"], *owner).ok()
    access = ("--read", "*", "--since", "all", "--to", facts["payee"])
    grant = weft.value("grant", "create", device, *access, *owner)
    token = record_post(weft, api, "grant", "token", grant["grant"], "--key", "net/demo1.key")
    ids = [tx["id"] for tx in get("/v1/transactions?limit=1000")["transactions"]]
    transactions = [ask(api, "GET", f"/v1/transactions/{tx}?raw=1").body for tx in ids]
    bodies = [tx[ATTACHMENT_BYTES:] for tx in transactions]
    key = get(f"/v1/keys/{facts['key']}")
    requests = {
        "/v1/access/tokens": [token],
        "/v1/accounts/{address}/key": [bytes([KEY_SCHEME]) + bytes.fromhex(key["key"])],
        "/v1/bodies": bodies,
        "/v1/bodies/batch": [b"".join(bodies[:count]) for count in (1, 64)],
        "/v1/clock/accept": [UNSIGNED_COMMAND],
        "/v1/network/recovery": [UNSIGNED_COMMAND],
        "/v1/network/recovery/dismissal": [UNSIGNED_COMMAND],
        "/v1/transactions": transactions,
        "/v1/transactions/batch": [b"".join(transactions[:count]) for count in (1, 64)],
    }
    return Known(
        commits=get("/v1/commits/latest")["index"],
        addresses=[device, *(fact for fact in facts.values() if fact.startswith("tweft1"))],
        streams=[stream["name"] for stream in get("/v1/streams")["streams"]],
        owner=weft.value("address", *owner)["address"],
        ids={
            "agreement": [agreement, facts["agreement"]],
            "bodies": [fact for name, fact in facts.items() if name.endswith("_body")],
            "channels": [facts["channel"], facts["closed"]],
            "grant": [grant["grant"]],
            "keys": [facts["key"]],
            "modules": [get(f"/v1/agreements/{agreement}")["module"]],
            "offers": [facts["offer"]],
            "": ids,
        },
        bodies={path: [body.hex() for body in valid] for path, valid in requests.items()},
    )


def record_post(weft: Weft, api: str, *command: str) -> bytes:
    """Runs a command through a proxy, and returns the body of its last POST request."""
    posted = []

    class Proxy(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.forward(None)

        def do_POST(self) -> None:
            posted.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.forward(posted[-1])

        def forward(self, body: bytes | None) -> None:
            answer = ask(api, self.command, self.path, body=body)
            self.send_response_only(answer.status)
            self.send_header("Content-Type", answer.headers["content-type"])
            self.end_headers()
            self.wfile.write(answer.body)

    with HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        Thread(target=proxy.serve_forever, daemon=True).start()
        ended = weft.run(*command, "--node", f"http://127.0.0.1:{proxy.server_port}")
        proxy.shutdown()
    ended.ok()
    return posted[-1]
