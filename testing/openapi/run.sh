#!/bin/sh
# Sends valid and invalid requests to a node, a gateway and a site of its own, and compares the
# answers with the OpenAPI document of each. First installs Schemathesis.
#
#     sh testing/openapi/run.sh                 builds and uses target/release/weft
#     sh testing/openapi/run.sh gateway         one part: node, gateway or site
#     WEFT=FILE sh testing/openapi/run.sh       with another build
#     sh testing/openapi/run.sh site --seed=2   with options of `schemathesis run`
#
# Only in ./check --release, because it takes minutes.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
python=$root/target/tools/openapi

[ -x "$python/bin/pip" ] || python3 -m venv "$python"
"$python/bin/pip" install --quiet --disable-pip-version-check schemathesis==4.32.5
[ -n "${WEFT:-}" ] || (cd "$root" && cargo build --release --package weft)
export PYTHONPATH="$root/testing/support:$root/testing/compat"
exec "$python/bin/python" -B "$root/testing/openapi/conformance.py" "${WEFT:-$root/target/release/weft}" "$@"
