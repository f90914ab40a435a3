#!/bin/sh
# Brings what the build needs and this machine lacks. Says nothing and does nothing if all is there.
#
#     sh xtask/setup.sh          what ./dev and ./package need
#     sh xtask/setup.sh check    what ./check needs besides
#
# A script and not part of xtask: xtask is Rust, and even that does not link without a C compiler.
set -eu

say() {
    printf 'setup: %s\n' "$*" >&2
}

has() {
    command -v "$1" >/dev/null 2>&1
}

# A compiler without the headers of the C library passes `has`, but cannot build a thing.
compiles() {
    has cc && printf '#include <stdlib.h>\n' | cc -E - >/dev/null 2>&1
}

packages=
compiles || packages="gcc libc6-dev"
has git || packages="$packages git ca-certificates"

if [ -n "$packages" ]; then
    install="apt-get install --yes --no-install-recommends $packages"
    if ! has apt-get; then
        say "a C compiler with headers (cc) and git are needed; please install them"
        exit 1
    elif [ "$(id -u)" -ne 0 ]; then
        say "some system packages are missing; please type"
        say "    sudo $install"
        exit 1
    fi
    say "$install"
    export DEBIAN_FRONTEND=noninteractive
    apt-get update --quiet --quiet
    # Unquoted: several words.
    $install >/dev/null
fi

if ! has cargo; then
    say "Rust is needed; please type"
    say "    curl https://sh.rustup.rs -sSf | sh"
    exit 1
fi

[ "${1:-}" = check ] || exit 0

# Clients that are not ours, for the tests of gateway and guides; without them those are left out.
if ! has mosquitto_pub || ! has coap-client-notls || ! has curl || ! has jq; then
    clients="mosquitto-clients libcoap3-bin curl jq"
    if has apt-get && [ "$(id -u)" -eq 0 ]; then
        say "apt-get install $clients"
        export DEBIAN_FRONTEND=noninteractive
        { apt-get update --quiet --quiet &&
            apt-get install --yes --no-install-recommends $clients >/dev/null; } ||
            say "went on without: $clients"
    else
        say "to test gateway and guides with them, please install: $clients"
    fi
fi

# The Python package of the tiny client is installed into a fresh environment by the tests.
if ! python3 -c 'import ensurepip, venv' >/dev/null 2>&1; then
    if has apt-get && [ "$(id -u)" -eq 0 ]; then
        say "apt-get install python3-venv"
        export DEBIAN_FRONTEND=noninteractive
        apt-get update --quiet --quiet
        apt-get install --yes --no-install-recommends python3-venv >/dev/null
    else
        say "to test the Python package, please install: python3-venv"
    fi
fi

components=
cargo fmt --version >/dev/null 2>&1 || components="rustfmt"
cargo clippy --version >/dev/null 2>&1 || components="$components clippy"
if [ -n "$components" ]; then
    if ! has rustup; then
        say "missing beside cargo: $components; please install"
        exit 1
    fi
    # Unquoted: several words.
    rustup component add $components
fi

# `./check` reads new files in JavaScript with eslint and tsc, which npm brings.
if ! has npm; then
    if has apt-get && [ "$(id -u)" -eq 0 ]; then
        say "apt-get install nodejs npm"
        export DEBIAN_FRONTEND=noninteractive
        { apt-get update --quiet --quiet &&
            apt-get install --yes --no-install-recommends nodejs npm >/dev/null; } ||
            say "went on without: npm"
    else
        say "to check JavaScript, please install: nodejs npm"
    fi
fi

# `./check` counts instructions with valgrind, and builds the verifier for browsers and the client
# for microcontrollers for these targets; without them it says what it left out. Where there is no way to them, that is found out soon.
if ! has valgrind; then
    if has apt-get && [ "$(id -u)" -eq 0 ]; then
        say "apt-get install valgrind"
        export DEBIAN_FRONTEND=noninteractive
        { apt-get update --quiet --quiet &&
            apt-get install --yes --no-install-recommends valgrind >/dev/null; } ||
            say "went on without: valgrind"
    else
        say "to count instructions, please install: valgrind"
    fi
fi
# Of Debian's package only the program that tests rules, and no server.
promtool=target/tools/prometheus
if ! has promtool && [ ! -x "$promtool/usr/bin/promtool" ] && has apt-get && has dpkg-deb; then
    say "unpack promtool into $promtool"
    mkdir -p "$promtool"
    (cd "$promtool" && apt-get download prometheus >/dev/null 2>&1 &&
        dpkg-deb --fsys-tarfile prometheus_*.deb | tar -x ./usr/bin/promtool &&
        rm prometheus_*.deb) || say "went on without: promtool"
fi
for target in wasm32-unknown-unknown thumbv7em-none-eabihf; do
    if has rustup && ! rustup target list --installed | grep -q "^$target\$"; then
        say "rustup target add $target"
        timeout 60 rustup target add "$target" >/dev/null 2>&1 || say "went on without: $target"
    fi
done
