#!/bin/sh
# Sends the same load to the Weft gateway, NATS JetStream and mosquitto, one after another, and
# prints readings per second. benches/README.md explains what each acknowledgement guarantees.
#
#     sh benches/brokers/run.sh                  100 devices, 32 unacknowledged messages each, 10 s
#     DEVICES=20 WINDOW=64 DURATION=5 sh benches/brokers/run.sh
#
# All servers listen on 127.0.0.1, at PORT (default 25883) and the next port, and write below TMPDIR.
# That folder must be on a real disk: a sync costs nothing on tmpfs.
#
# Not part of ./check, because the figures need a quiet machine.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
bench=${WEFT_BENCH:-$root/target/release/weft-bench}
devices=${DEVICES:-100}
window=${WINDOW:-32}
duration=${DURATION:-10}
nats_port=${PORT:-25883}
mqtt_port=$((nats_port + 1))
# Debian installs both servers there.
PATH=$PATH:/usr/sbin

fail() {
    printf 'brokers: %s\n' "$*" >&2
    exit 1
}

need() {
    command -v "$1" >/dev/null 2>&1 || fail "$1 is missing; $2"
}

nats_hint="install nats-server 2.10 or later: 'apt-get install nats-server' on Debian 13, or \
'go install github.com/nats-io/nats-server/v2@latest'"
mosquitto_hint="run 'apt-get install mosquitto mosquitto-clients', or 'micromamba install mosquitto'"
need "$bench" "run 'cargo build --release --package weft --package weft-bench'"
need jq "run 'apt-get install jq'"
need nats-server "$nats_hint"
need mosquitto "$mosquitto_hint"
need mosquitto_sub "$mosquitto_hint"
nats=$(nats-server --version | sed 's/.*v//')
case $nats in
    [01].* | 2.[0-9].*) fail "nats-server $nats has no sync_interval; $nats_hint" ;;
esac
mosquitto=$(mosquitto -h | sed -n 's/^mosquitto version //p')

dir=$(mktemp -d)
server=
stop() {
    if [ -n "$server" ]; then
        kill -9 "$server" 2>/dev/null || true
        wait "$server" 2>/dev/null || true
    fi
    server=
}
trap 'stop; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM

# start READY COMMAND..: starts a server and waits up to 10 s for the text READY in its log.
start() {
    ready=$1
    shift
    "$@" >"$dir/server.log" 2>&1 &
    server=$!
    for _ in $(seq 100); do
        sleep 0.1
        kill -0 "$server" 2>/dev/null || break
        if grep -q "$ready" "$dir/server.log"; then return; fi
    done
    cat "$dir/server.log" >&2
    fail "$1 did not start; if its port is in use, set PORT"
}

row() {
    printf '%-42s %10s %11s %11s %16s\n' "$@"
}

# measure NAME FLAG..: runs the load and prints a row.
measure() {
    name=$1
    shift
    "$bench" --json gateway --devices "$devices" --window "$window" \
        --seconds "$duration" "$@" >"$dir/result.json" 2>"$dir/bench.log" ||
        fail "the load failed for $name: $(cat "$dir/bench.log" "$dir/result.json")"
    jq -r '[.acknowledged_per_second, .publish_to_ack.p50_ms, .publish_to_ack.p99_ms,
        .publish_to_provable.p99_ms // "-"] | join(" ")' "$dir/result.json" | {
        read -r rate median tail provable
        row "$name" "$rate" "$median" "$tail" "$provable"
    }
}

printf '%s devices, window %s, %s s each\n' "$devices" "$window" "$duration"
row server readings/s "ack p50 ms" "ack p99 ms" "provable p99 ms"
measure "Weft gateway"

# JetStream syncs each message, and the messages of a stream one after another. Separate streams
# sync in parallel, so NATS also runs with a stream per device, up to 1,000.
for streams in 1 $((devices < 1000 ? devices : 1000)); do
    cat >"$dir/nats.conf" <<END
listen: "127.0.0.1:$nats_port"
jetstream { store_dir: "$dir/nats", sync_interval: always }
END
    start "Server is ready" nats-server --config "$dir/nats.conf"
    measure "NATS $nats, sync always, streams: $streams" \
        --broker "nats://127.0.0.1:$nats_port" --streams "$streams"
    stop
    rm -rf "$dir/nats"
done

# mosquitto has no setting that syncs before PUBACK. The closest one rewrites its whole database
# after each pass of its event loop, when the acknowledgements of that pass are already sent.
mkdir "$dir/mosquitto"
cat >"$dir/mosquitto.conf" <<END
listener $mqtt_port 127.0.0.1
user $(id -un)
allow_anonymous true
set_tcp_nodelay true
max_queued_messages 0
persistence true
persistence_location $dir/mosquitto/
autosave_on_changes true
autosave_interval 1
END
start " running" mosquitto -c "$dir/mosquitto.conf"
# mosquitto stores only messages that a session waits for. This subscriber stays offline.
mosquitto_sub -h 127.0.0.1 -p "$mqtt_port" -i archive -c -q 1 -t 'up/#' -E
measure "mosquitto $mosquitto, save after PUBACK" --broker "mqtt://127.0.0.1:$mqtt_port"
