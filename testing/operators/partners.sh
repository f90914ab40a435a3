#!/bin/sh
# Two companies in two network namespaces, on a public network. They share no file: each runs the
# lines that the other prints. First a case of testing/guides runs with host names, then
# shares, offers and traces run with an IPv6 address. Needs iproute2, jq, curl and mosquitto_pub.
#
#     WEFT=FILE sh testing/operators/partners.sh
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
if [ "${1:-}" != inside ]; then
    [ -n "${WEFT:-}" ] || (cd "$root" && cargo build --release --package weft)
    exec unshare --map-root-user --net --mount --pid --fork --kill-child \
        sh "$0" inside "$(realpath "${WEFT:-$root/target/release/weft}")"
fi

# All processes end with this shell, and the folder disappears with the namespace.
program=$2
mount -t tmpfs tmpfs /run
mkdir /run/weft && cd /run/weft

ip link add switch type bridge
ip link set switch up
echo "127.0.0.1 localhost" >hosts
n=0
for company in dairy grocer; do
    n=$((n + 1))
    mkdir "$company"
    ip netns add "$company"
    ip link add "port$n" type veth peer name eth0 netns "$company"
    ip link set "port$n" master switch up
    ip -n "$company" address add "192.0.2.$n/24" dev eth0
    ip -n "$company" address add "2001:db8::$n/64" dev eth0 nodad
    ip -n "$company" link set eth0 up
    ip -n "$company" link set lo up
    echo "192.0.2.$n $company.test" >>hosts
done
# Only this mount namespace sees the names.
mount --bind hosts /etc/hosts

python3 "$root/testing/guides" "$program" cases/separate-companies --namespaces

# at COMPANY LINE: runs a line of the shell on the machine of a company.
at() (
    cd "$1"
    timeout 300 ip netns exec "$1" \
        env -i HOME="$PWD" PATH="$(dirname "$program"):$PATH" sh -c "$2"
)

# start COMPANY LINE: starts a service, and waits for its first line of output.
start() {
    : >started
    at "$1" "$2" >>started &
    timeout 60 sh -c "until [ -s started ]; do sleep 0.1; done"
    mv started "output$!"
}

# retry COMPANY LINE: repeats a line until it succeeds.
retry() {
    for _ in $(seq 100); do
        if at "$1" "$2" 2>/dev/null; then return; fi
        sleep 0.2
    done
    at "$1" "$2"
}

at dairy 'weft key new && weft key new node.key --public node.pub' >/dev/null
# shellcheck disable=SC2016 # The dairy's shell expands it.
at dairy 'weft init --out net --production --work-bits 4 --validator node.pub --host 127.0.0.1 \
    --fund $(weft address --public)=1000000' >/dev/null
start dairy "weft node --config net/node0.toml --key node.key --api '[::]:14265' --log error"
# The dairy uses loopback, so its lines must get the advertised host.
at dairy 'weft context save dairy --node http://127.0.0.1:14265' >/dev/null
start dairy 'weft gateway --log error'
token=$(at dairy 'weft device new van --claim --private --json 2>notes' | jq -r .token)
grep -q 'cannot reach the reader endpoint' dairy/notes
at dairy "weft context save dairy --advertise 2001:db8::1 &&
    weft device endpoint --listen '[::]:4884'" >/dev/null
retry dairy "curl -fsS -H 'Authorization: Bearer $token' -d 2.7 127.0.0.1:4880/up/van/air" >/dev/null
retry dairy 'weft read van/air' | grep -q 2.7

# The grocer has no context, so each line must name the node.
node="--node 'http://[2001:db8::1]:14265'"
grocer=$(at grocer "weft key new >/dev/null && weft address $node")
at dairy "weft send $grocer 200000" >/dev/null
# The dairy asks its gateway by the URL, as from another of its machines.
line=$(at dairy "WEFT_OPERATOR_TOKEN=\$(cat operator.token) WEFT_DEVICES=http://127.0.0.1:4880 \
    weft grant create van --read 'van/#' --since all --to $grocer" | tail -1)
at grocer "$line" | grep -q 2.7

start dairy 'weft market sell --from-stream van/air van/air --price 2 --json'
line=$(head -1 "output$!" | jq -r .buy)
start grocer "$line"
grep -q '2.7.*"proved":true' "output$!"

start grocer "weft gateway --log error $node"
at grocer "weft device new grocer --company $node" >/dev/null 2>&1
reader=$(at grocer 'weft key new reader.key --json' | jq -r .address)
at dairy 'weft device new farm --company' >/dev/null
line=$(at dairy "weft trace share farm grocer --to $reader" | tail -1)
retry grocer "$line --key reader.key" | grep -q 'grocer follows farm'
echo "ok  a share, an offer and a trace over IPv6"
