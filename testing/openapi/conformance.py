"""Runs Schemathesis against a node, a separate gateway and a site, each with its own document."""

import json
import os
import subprocess
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path

import known
import sample
import traces
from local_site import LocalSite
from program import Weft

HERE = Path(__file__).resolve().parent
SCHEMATHESIS = Path(sys.executable).with_name("schemathesis")
SECONDS_MAX = 1800
# Without hooks that make requests valid, only the answers can be judged.
ANSWER_CHECKS = (
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_schema_conformance",
)


def check_node(weft: Weft, options: list[str]) -> bool:
    """Checks a node whose ledger has each kind of object."""
    sample.make(weft)
    with sample.node(weft) as node:
        api = node.ready["api"]
        (weft.folder / known.FILE).write_text(json.dumps(asdict(known.collect(weft, api))))
        path = f"{HERE}:{os.environ['PYTHONPATH']}"
        hooks = {"SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": path}
        return conforms(weft, "node.toml", [*options, f"{api}/openapi.json"], hooks)


def check_gateway(weft: Weft, options: list[str]) -> bool:
    """Checks a gateway with the token of a company's device, and then with the operator's."""
    sample.make(weft)
    device = json.loads((weft.folder / "facts.json").read_text())["packer_token"]
    with sample.node(weft) as node, traces.gateway(weft, node.ready["api"]) as gateway:
        operator = (weft.folder / traces.REGISTRY).with_name("operator.token").read_text().strip()
        document = f"{gateway.ready['http']}/openapi.json"
        results = [
            conforms(weft, "gateway.toml", [*with_token(token), *options, document], {})
            for token in (device, operator)
        ]
    return all(results)


def check_site(weft: Weft, options: list[str]) -> bool:
    """Checks a site with one device, as its owner."""
    with LocalSite(weft, "--host=127.0.0.1").start() as site:
        weft.run("device", "new", "freezer").ok()
        document = f"{site.url}/site/v1/openapi.json"
        return conforms(weft, "site.toml", [*with_token(site.login()), *options, document], {})


def with_token(token: str) -> list[str]:
    """Returns the options of a run that sends `token`, and judges only the answers."""
    return [f"--header=Authorization: Bearer {token}", f"--checks={','.join(ANSWER_CHECKS)}"]


def conforms(weft: Weft, settings: str, arguments: list[str], variables: dict[str, str]) -> bool:
    """Runs Schemathesis with a file of settings, and tells whether it has found no fault."""
    ended = subprocess.run(
        [SCHEMATHESIS, f"--config-file={HERE / settings}", "run", "--seed=1", *arguments],
        cwd=weft.folder,
        env=os.environ | variables,
        timeout=SECONDS_MAX,
        check=False,
    )
    return ended.returncode == 0


PARTS = {"node": check_node, "gateway": check_gateway, "site": check_site}


def main(program: Path, arguments: list[str]) -> int:
    """Checks the part that the first argument names, or else all. Returns the exit code."""
    parts, options = list(PARTS), arguments
    if arguments and arguments[0] in PARTS:
        parts, options = arguments[:1], arguments[1:]
    failed = []
    for part in parts:
        with tempfile.TemporaryDirectory() as folder:
            if not PARTS[part](Weft(program, Path(folder)), options):
                failed.append(part)
    if failed:
        print(f"answers differ from the document of: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2:]))
