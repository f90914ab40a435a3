#!/bin/sh
# Brings what the build needs and this machine lacks. Says nothing and does nothing if all is there.
#
#     sh xtask/setup.sh          what ./dev and ./package need
#     sh xtask/setup.sh check    what ./check needs besides
#     sh xtask/setup.sh release  what ./check --release needs besides
#     sh xtask/setup.sh profile  what ./package needs besides for profile-guided optimisation
#     sh xtask/setup.sh cross TRIPLE PREFIX
#                                what ./package needs besides for a target and its PREFIX-gcc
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
    has "$1" && printf '#include <stdlib.h>\n' | "$1" -E - >/dev/null 2>&1
}

packages=
# On Windows, Cargo finds the compiler of Visual Studio by itself.
[ "${OS:-}" = Windows_NT ] || compiles cc || packages="gcc libc6-dev"
# Only the checks need git, so a source archive builds without it.
[ "${1:-}" != check ] || has git || packages="$packages git ca-certificates"

if [ -n "$packages" ]; then
    install="apt-get install --yes --no-install-recommends $packages"
    if ! has apt-get; then
        say "please install the equivalents of these Debian packages: $packages"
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

[ $# -gt 0 ] || exit 0

# want PURPOSE PACKAGE..: installs Debian packages if it can. A check names what it lacked.
want() {
    purpose=$1
    shift
    if has apt-get && [ "$(id -u)" -eq 0 ]; then
        say "apt-get install $*"
        export DEBIAN_FRONTEND=noninteractive
        { apt-get update --quiet --quiet &&
            apt-get install --yes --no-install-recommends "$@" >/dev/null; } ||
            say "went on without: $*"
    else
        say "to $purpose, please install: $*"
    fi
}

# unpack PACKAGE PATH: takes one program out of a Debian package, so that no service is installed.
unpack() {
    folder=target/tools/debian
    if ! has "${2##*/}" && [ ! -x "$folder/$2" ] && has apt-get && has dpkg-deb; then
        say "unpack $2 into $folder"
        mkdir -p "$folder"
        (cd "$folder" && apt-get download "$1" >/dev/null 2>&1 &&
            dpkg-deb --fsys-tarfile "$1"_*.deb | tar -x "./$2" &&
            rm "$1"_*.deb) || say "went on without: ${2##*/}"
    fi
}

# add_target TRIPLE: adds Rust's libraries for a target if it can. macOS lacks `timeout`.
add_target() {
    if has rustup && ! rustup target list --installed | grep -q "^$1\$"; then
        say "rustup target add $1"
        $(! has timeout || echo timeout 60) rustup target add "$1" >/dev/null 2>&1 ||
            say "went on without: $1"
    fi
}

if [ "$1" = profile ]; then
    if has rustup && [ ! -x "$(rustc --print target-libdir)/../bin/llvm-profdata" ]; then
        say "rustup component add llvm-tools"
        timeout 300 rustup component add llvm-tools >/dev/null 2>&1 ||
            say "went on without: llvm-tools"
    fi
    exit
fi

if [ "$1" = cross ]; then
    add_target "$2"
    case $3 in
    aarch64-*) libc=libc6-dev-arm64-cross ;;
    *) libc=libc6-dev-armhf-cross ;;
    esac
    compiles "$3-gcc" || want "build for $2" "gcc-$3" "$libc"
    if [ ! -d "$(rustc --print target-libdir --target "$2")" ]; then
        say "Rust's libraries for $2 are missing; please type"
        say "    rustup target add $2"
        exit 1
    fi
    compiles "$3-gcc"
    exit
fi

# Debian installs some programs there.
PATH=$PATH:/usr/sbin
[ "$(uname -s)" != Linux ] || { has ip && has rsync; } || want "test several sites" iproute2 rsync
{ has mosquitto_pub && has coap-client-notls && has curl && has jq; } ||
    want "test gateway and guides" mosquitto-clients libcoap3-bin curl jq
python3 -c 'import ensurepip, venv' >/dev/null 2>&1 || want "test the Python package" python3-venv
# Debian's Node.js is too old.
{ has npm && node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; } ||
    say "to check JavaScript, please install Node.js 26 with npm"
has chromium || want "test console and explorer" chromium
[ "$(uname -sm)" != "Linux x86_64" ] || [ -f /usr/lib32/crt1.o ] ||
    want "test the portable client" libc6-dev-i386 "lib32gcc-$(cc -dumpversion)-dev"
unpack prometheus usr/bin/promtool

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

# For the verifier in browsers and the client on microcontrollers.
add_target wasm32-unknown-unknown
add_target thumbv7em-none-eabihf

# The templates of agreements keep their compiler, because their bytes are their ids on the ledger.
toolchain=$(sed -n 's/.* TOOLCHAIN: &str = "\(.*\)";$/\1/p' "$(dirname "$0")/src/templates.rs")
if has rustup && ! rustup toolchain list | grep -q "^$toolchain-"; then
    say "rustup toolchain install $toolchain"
    $(! has timeout || echo timeout 300) rustup toolchain install "$toolchain" --profile minimal \
        --no-self-update >/dev/null 2>&1 || say "went on without: Rust $toolchain"
fi
(export RUSTUP_TOOLCHAIN="$toolchain" RUSTUP_AUTO_INSTALL=0 && add_target wasm32-unknown-unknown)

[ "$1" = release ] || exit 0

# For the archive of the tiny client.
add_target thumbv6m-none-eabi
add_target thumbv7em-none-eabi
add_target riscv32imc-unknown-none-elf

has valgrind || want "count instructions" valgrind
has java || want "test Spark" default-jre-headless
has mosquitto || want "test the delivery over MQTT" mosquitto
has qemu-arm-static || want "run the programs for ARM" qemu-user-static
has openssl || want "test the guides" openssl
has firefox-esr || want "test certificates in Firefox" firefox-esr
[ -f /usr/include/mbedtls/ssl.h ] || want "test certificates with Mbed TLS" libmbedtls-dev
[ -x /usr/sbin/nft ] || want "test a tunnel" nftables
unpack nginx usr/sbin/nginx
unpack caddy usr/bin/caddy
unpack wireguard-tools usr/bin/wg
unpack wireguard-tools usr/bin/wg-quick
unpack wireguard-go usr/bin/wireguard-go
unpack lego usr/bin/lego
unpack pebble usr/bin/pebble
unpack influxdb usr/bin/influxd
unpack influxdb-client usr/bin/influx
has influx_inspect || [ -d /usr/share/gocode/src/github.com/influxdata/influxdb ] ||
    want "build influx_inspect" golang-go golang-github-influxdb-influxdb-dev
unpack nats-server usr/sbin/nats-server
unpack prometheus usr/bin/prometheus
