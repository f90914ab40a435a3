#!/bin/sh
# Writes the same points to Weft and to InfluxDB 1, and compares the answers to 2,000 generated
# queries at a node, a gateway and a site. The Python client of InfluxDB writes and reads on all.
# InfluxDB must also store each point of an export.
# Then moves 1.4 million values from InfluxDB through one site into another (migrate.py).
#
#     sh testing/influx/run.sh                  uses target/release/weft
#     WEFT=FILE sh testing/influx/run.sh 7 100  with another build, another seed, and 100 queries
#     sh testing/influx/run.sh migrate 14000000 only the migration, with this number of values
#
# Needs influxd and influx, of the Debian packages influxdb and influxdb-client. Builds
# influx_inspect if it is missing. All servers listen on 127.0.0.1.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
python=$root/target/tools/influx

if ! command -v influxd >/dev/null 2>&1; then
    echo "influx: install the Debian package influxdb first" >&2
    exit 2
fi
weft=${WEFT:-$root/target/release/weft}
export PYTHONPATH="$root/testing/support"

migrate() {
    PATH=$PATH:$root/target/tools/influx-inspect
    command -v influx_inspect >/dev/null 2>&1 ||
        sh "$root/testing/influx/build-inspect.sh" "$root/target/tools/influx-inspect"
    exec python3 -B "$root/testing/influx/migrate.py" "$weft" "$@"
}

if [ "${1:-}" = migrate ]; then
    shift
    migrate "$@"
fi
[ -x "$python/bin/pip" ] || python3 -m venv "$python"
"$python/bin/pip" install --quiet --disable-pip-version-check influxdb==5.3.2
"$python/bin/python" -B "$root/testing/influx/export.py" "$weft"
"$python/bin/python" -B "$root/testing/influx/compare.py" "$weft" "$@"
[ $# -gt 0 ] || migrate
