#!/bin/sh
# Writes the same points to Weft and to InfluxDB 1, and compares the answers to 2,000 generated
# queries at a node, a gateway and a site. The Python client of InfluxDB writes and reads on all.
# InfluxDB must also store each point of an export.
#
#     sh testing/influx/run.sh                  uses target/release/weft
#     WEFT=FILE sh testing/influx/run.sh 7 100  with another build, another seed, and 100 queries
#
# Needs influxd, of the Debian package influxdb. All servers listen on 127.0.0.1.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
python=$root/target/tools/influx

if ! command -v influxd >/dev/null 2>&1; then
    echo "influx: install the Debian package influxdb first" >&2
    exit 2
fi
[ -x "$python/bin/pip" ] || python3 -m venv "$python"
"$python/bin/pip" install --quiet --disable-pip-version-check influxdb==5.3.2
export PYTHONPATH="$root/testing/compat"
"$python/bin/python" -B "$root/testing/influx/export.py" "${WEFT:-$root/target/release/weft}"
exec "$python/bin/python" -B "$root/testing/influx/compare.py" "${WEFT:-$root/target/release/weft}" "$@"
