#!/bin/sh
# Each invoice is paid exactly once, in a network namespace with only loopback. Needs iproute2.
#
#     WEFT=FILE sh testing/operators/payments.sh
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
if [ "${1:-}" != inside ]; then
    [ -n "${WEFT:-}" ] || (cd "$root" && cargo build --release --package weft)
    exec unshare --map-root-user --net --mount --pid --fork --kill-child \
        sh "$0" inside "$(realpath "${WEFT:-$root/target/release/weft}")"
fi

# All processes end with this shell, and the folder disappears with the namespace.
mount -t tmpfs tmpfs /run
ip link set lo up
PYTHONPATH=$root/testing/support python3 -B "$root/testing/operators/payments.py" "$2" /run
