#!/bin/sh
# Checks the tables of `weft export --to` with real engines, and `weft forward` with real servers.
#
#     sh testing/history/run.sh                 everything, in some minutes
#     sh testing/history/run.sh test_engines    one file of testing/history/tests
#
# WEFT and WEFT_DATA name the programs. All servers listen on 127.0.0.1. The last lines name each
# test that lacked its program: java, weed (SeaweedFS), nats-server, mosquitto, prometheus or tansu
# (`cargo install tansu --locked --features dynostore`).
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
python=$root/target/tools/history/python
export WEFT="${WEFT:-$root/target/release/weft}"
export WEFT_DATA="${WEFT_DATA:-$root/tools/data/target/release/weft-data}"
# Debian and install.sh put servers there.
PATH=$PATH:/usr/sbin:$root/target/tools/history/seaweedfs/bin

if [ ! -x "$WEFT" ] || [ ! -x "$WEFT_DATA" ]; then
    echo "history: run 'cargo build --release', and the same with '--features sql' in tools/data/" >&2
    exit 2
fi
sh "$root/testing/history/install.sh"
cd "$root/testing/history/tests"
exec "$python/bin/python" -B -m unittest --verbose "$@"
