#!/bin/sh
# Four operators start a network in four network namespaces, each with at most three commands and
# without an edited file. Then they claim a device, and run an agreement. Needs iproute2 and jq.
#
#     WEFT=FILE sh testing/operators/run.sh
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

ip link add switch type bridge
ip link set switch up
for n in 0 1 2 3; do
    mkdir "host$n"
    ip netns add "host$n"
    ip link add "port$n" type veth peer name eth0 netns "host$n"
    ip link set "port$n" master switch up
    ip -n "host$n" address add "192.0.2.1$n/24" dev eth0
    ip -n "host$n" link set eth0 up
    ip -n "host$n" link set lo up
    echo "192.0.2.1$n host$n.test" >>hosts
done
# Only this mount namespace sees the names.
mount --bind hosts /etc/hosts

# on N ARGUMENTS: runs weft on the machine of operator N.
on() (
    cd "host$1"
    host=host$1
    shift
    XDG_CONFIG_HOME=$PWD timeout 300 ip netns exec "$host" "$program" "$@"
)

for n in 0 1 2 3; do
    on $n key new node.key --public "$n.pub" --json | jq -r .address >"address$n"
done
cp host[123]/*.pub host0
on 0 init --out net --validator 0.pub 1.pub 2.pub 3.pub \
    --host host0.test host1.test host2.test host3.test \
    --fund "$(cat address1)=1000000" "$(cat address2)=1000000"
for n in 1 2 3; do
    cp -r host0/net "host$n"
done
for n in 0 1 2 3; do
    on $n node --config "net/node$n.toml" --key node.key --log warn >"ready$n" &
    timeout 60 sh -c "until [ -s ready$n ]; do sleep 0.1; done"
done

sensor=$(on 2 key new sensor.key --json | jq -r .address)
on 2 device claim --device-key sensor.key --key node.key
id=$(on 1 agree new cold-chain --profile gdp-2-8 --pay 5000 --arrival-by 3d --key node.key \
    --to "$(cat address2)" --sensor "$sensor/box/temp" --json | jq -r .agreement)
# Another node executes the proposal a moment later.
for _ in $(seq 100); do
    if on 2 agree show "$id" >/dev/null 2>&1; then break; fi
    sleep 0.1
done
on 2 agree accept "$id" --yes --key node.key >/dev/null
on 2 agree report "$id" 9.5 --key sensor.key | grep violated
on 3 committee | grep 'protocol 8'
echo "ok  four hosts, a claim and an agreement"
