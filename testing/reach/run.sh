#!/bin/sh
# Reaches sites with browsers, Mbed TLS, proxies, a tunnel and the last release, over IPv4 and IPv6.
#
#     sh testing/reach/run.sh [PART..]
#
# The parts are versions, sensors, browsers, proxies, plain, public, tunnel and released.
# WEFT and RELEASED name the program and that of 0.4.0, and MBEDTLS3 a prefix with Mbed TLS 3.6.
# Each machine is a network namespace, so no packet leaves the test. Needs iproute2, openssl, a C
# compiler, libmbedtls-dev 2.28, chromium, firefox-esr, nginx, caddy, curl, nftables,
# wireguard-tools, wireguard-go, lego and pebble.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
tools=$root/target/reach
PATH=$PATH:/usr/sbin
if [ "${1:-}" != inside ]; then
    [ -n "${WEFT:-}" ] || (cd "$root" && cargo build --release --package weft)
    if ! "$tools/bin/python" -c 'import marionette_driver, playwright' 2>/dev/null; then
        python3 -m venv "$tools"
        "$tools/bin/pip" install --quiet marionette_driver==3.8.0 playwright==1.66.1 setuptools
    fi
    export MBEDTLS3="${MBEDTLS3:-$tools/mbedtls}"
    if ! [ -d "$MBEDTLS3" ] && command -v micromamba >/dev/null; then
        micromamba create --quiet --yes --prefix "$MBEDTLS3" --channel conda-forge mbedtls=3.6.3.1
    fi
    # The step `upgrade` builds it.
    export RELEASED="${RELEASED:-$root/target/released/weft-99e020eb}"
    exec unshare --map-root-user --net --mount --pid --fork --kill-child --mount-proc \
        sh "$0" inside "$(realpath "${WEFT:-$root/target/release/weft}")" "$@"
fi

# All processes end with this shell, and the folder disappears with the namespace.
shift
mount -t tmpfs tmpfs /run
ip link set lo up
HOME=/run PYTHONPATH=$root/testing/support "$tools/bin/python" -B "$root/testing/reach" "$@"
