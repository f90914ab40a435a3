#!/bin/sh
# Shows that devices find each other by multicast DNS, over IPv4 and IPv6, without a node.
#
#     sh testing/mdns/run.sh              builds and uses target/release/weft
#     WEFT=FILE sh testing/mdns/run.sh    with another build
#
# The robot and the doors are two hosts in network namespaces, so no packet leaves this machine.
#
# Only in ./check --release: it needs Linux with user namespaces and iproute2.
set -eu
if [ "${1:-}" != inside ]; then
    root=$(cd "$(dirname "$0")/../.." && pwd)
    [ -n "${WEFT:-}" ] || (cd "$root" && cargo build --release --package weft)
    exec unshare --map-root-user --net --mount --pid --fork --kill-child \
        sh "$0" inside "$(realpath "${WEFT:-$root/target/release/weft}")"
fi

# All processes end with this shell, and the folder disappears with the namespace.
program=$2
mount -t tmpfs tmpfs /run
mkdir /run/weft && cd /run/weft
unset WEFT_KEY WEFT_NODE
export XDG_CONFIG_HOME=/run/weft

ip link set lo up
ip netns add doors
ip link add robot type veth peer name door netns doors
ip link set robot addrgenmode none
ip -n doors link set door addrgenmode none
ip address add 192.0.2.1/24 dev robot
ip address add fe80::1/64 dev robot nodad
ip -n doors address add 192.0.2.2/24 dev door
ip -n doors address add fe80::2/64 dev door nodad
ip link set robot up
ip -n doors link set door up
ip -n doors link set lo up

weft() {
    timeout 120 "$program" "$@"
}

# start NAME COMMAND: runs the command in the background until it is ready.
start() {
    name=$1
    shift
    mkfifo "$name.out"
    "$@" --json 1<>"$name.out" &
    timeout 120 grep -q '"ready"' "$name.out"
}

# listen NAME OPTIONS: starts a device on the host of the doors.
listen() {
    name=$1
    shift
    start "$name" ip netns exec doors "$program" peer listen \
        --key "$name.key" --credentials "$name.crd" "$@"
}

# search NAME CODE TEXT: the search of the robot must end with this exit code and this text.
search() {
    code=0
    weft peer connect "weft:$1" --mdns --key robot.key --credentials robot.crd >search.log 2>&1 ||
        code=$?
    if [ "$code" -ne "$2" ] || ! grep -qF "$3" search.log; then
        echo "mdns: FAILED: $1 ended with exit code $code" >&2 && cat search.log >&2 && exit 1
    fi
    echo "$1: exit code $code, $3"
}

start dev "$program" dev --quiet --nodes 1
node=$!
for name in robot any-ipv4 one-ipv4 link-local-ipv6 unannounced; do
    weft key new $name.key >/dev/null
    weft label add $name "$(weft address --key $name.key)" >/dev/null
    weft device claim --device-key $name.key --key weft-dev/demo1.key >/dev/null
    weft peer refresh --key $name.key --credentials $name.crd \
        --committee weft-dev/genesis.toml >/dev/null
done
kill $node && wait $node

listen any-ipv4 --mdns
door=$!
listen one-ipv4 --mdns --listen 192.0.2.2:0
listen link-local-ipv6 --mdns --listen '[::]:0'
listen unannounced --listen 0.0.0.0:0
for name in any-ipv4 one-ipv4 link-local-ipv6; do search $name 0 "verified   $name"; done
search unannounced 5 'did not answer'

kill -9 $door && rm any-ipv4.out
search any-ipv4 5 'did not answer'
listen any-ipv4 --mdns --listen 0.0.0.0:0
search any-ipv4 0 'verified   any-ipv4'
echo "mdns: passed"
