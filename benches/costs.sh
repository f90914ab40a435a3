#!/bin/sh
# Question: how many bytes do four validators and a gateway send and write in 30 days, when idle, at
# one reading per second, and with the same readings in batches?
#
#     sh benches/costs.sh target/release/weft
#
# Each load runs for DURATION seconds (default 60), with default settings except for less proof of
# work. All processes run in a network namespace of their own, so the bytes on its loopback are their
# traffic, with IP headers. Needs Linux, iproute2 and curl 7.84.
set -eu
PATH=$PATH:/usr/sbin
[ "${ISOLATED:-}" ] || ISOLATED=1 exec unshare --map-root-user --net sh "$0" "$@"
weft=$(realpath "$1")
duration=${DURATION:-60}
dir=$(mktemp -d)
processes=
trap 'kill $processes; wait; rm -rf "$dir"' EXIT
cd "$dir"
export HOME="$dir" WEFT_NODE=http://127.0.0.1:4000
ip link set lo up

get() { curl -sf --noproxy '*' "$@"; }
await() { for _ in $(seq 120); do get "$WEFT_NODE$1" | grep -q "$2" && return; sleep 1; done; exit 1; }
token() { "$weft" --json device new "$@" | sed -n 's/.*"token":"\([^"]*\)".*/\1/p'; }

"$weft" init --nodes 4 --out net --base-port 4000 --work-bits 4 >/dev/null
for number in 0 1 2 3; do
    "$weft" node --config "net/node$number.toml" >"node$number.log" 2>&1 &
    node=$!
    processes="$processes $node"
done
await /v1/network '"round_ms":5}'
single=$(token single)
batched=$(token batched --batch)
"$weft" gateway --set http.listen=127.0.0.1:4051 >gateway.log 2>&1 &
processes="$processes $!"
await /v1/streams weft-gateway

# Seconds, commits, transactions, bytes on loopback, and bytes that the last node wrote to files.
counters() {
    metrics=$(get $WEFT_NODE/metrics | awk '/^weft_commit_index/ { c = $2 } /^weft_log_position/ { t = $2 } END { print c, t }')
    echo "$(date +%s.%N) $metrics $(awk '/lo:/ { print $2 }' /proc/net/dev) $(awk '/^wchar/ { print $2 }' "/proc/$node/io")"
}

measure() {
    before=$(counters)
    if [ "$1" = idle ]; then
        sleep "$duration"
    else
        get --rate 1/s -H "Authorization: Bearer $2" -H 'Content-Type: application/json' \
            -d '{"temperature":21.37,"humidity":48.2,"battery":87,"rssi":-71}' \
            "http://127.0.0.1:4051/up/$1/env#[0-$duration]" >/dev/null
    fi
    echo "$before $(counters)" | awk -v load="$1" '{ s = $6 - $1; gb = 30 * 86400 / 1e9 / s
        printf "%-8s %9.2f %14.2f %10.0f %19.0f\n", load, ($7 - $2) / s, ($8 - $3) / s, ($9 - $4) * gb, ($10 - $5) * gb }'
}

echo 'load     commits/s transactions/s traffic GB written GB per node'
measure idle
measure single "$single"
measure batched "$batched"
