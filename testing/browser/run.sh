#!/bin/sh
# Drives the explorer and the console in a real browser, on real networks. First brings what this
# machine lacks for that: Debian's chromium, and Playwright in an environment of its own.
#
#     sh testing/browser/run.sh            the checks, at 390 and 1440 pixels
#     sh testing/browser/run.sh DIR        the same, and pictures of every view into DIR
#     sh testing/browser/run.sh PART [DIR] one part: quiet, epochs, device, agreement, sensors,
#                                          trace, range, market, busy, console or console-full
#
# A submission runs the part console, in about a minute. The others run in ./check --release.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
venv=$root/target/playwright
only=
case ${1:-} in
quiet | epochs | device | agreement | sensors | trace | range | market | busy) only=$1 && shift ;;
console | console-full) only=$1 && shift ;;
esac

say() {
    printf 'browser: %s\n' "$*" >&2
}

if ! command -v chromium >/dev/null 2>&1; then
    install="apt-get install --yes --no-install-recommends chromium python3-venv"
    if ! command -v apt-get >/dev/null 2>&1 || [ "$(id -u)" -ne 0 ]; then
        say "chromium is needed; on Debian: sudo $install"
        exit 1
    fi
    say "$install"
    export DEBIAN_FRONTEND=noninteractive
    apt-get update --quiet --quiet
    # Unquoted: several words.
    $install >/dev/null
fi
if ! [ -x "$venv/bin/python" ] || ! "$venv/bin/python" -c 'import playwright' 2>/dev/null; then
    python3 -m venv "$venv"
    # Without its own browsers: chromium is Debian's.
    "$venv/bin/pip" install --quiet --disable-pip-version-check playwright==1.66.1
fi
weft=${WEFT:-$root/target/release/weft}
# The load comes from `weft bench`, which is a program beside `weft`.
if ! [ -x "$weft" ] || { [ "${only:-busy}" = busy ] && ! [ -x "${weft}-bench" ]; }; then
    (cd "$root" && cargo build --release --package weft --package weft-bench)
fi
export PYTHONPATH="$root/testing/support"
case $only in
'' | console*)
    [ -d "$root/target/axe/node_modules/axe-core" ] ||
        npm install --silent --no-audit --prefix "$root/target/axe" axe-core@4.14.2
    full=--full
    [ "$only" != console ] || full=
    "$venv/bin/python" "$here/console.py" --weft "$weft" $full ${1:+--pictures "$1"}
    [ -z "$only" ] || exit 0
    ;;
esac
exec "$venv/bin/python" "$here/explorer.py" --weft "$weft" ${only:+--only "$only"} ${1:+--pictures "$1"}
