#!/bin/sh
# Installs the tools of run.sh, and builds kryoptic, a PKCS #11 software token with ML-DSA, as
# DIR/libkryoptic_pkcs11.so.
#
#     sh testing/hsm/install.sh DIR
#
# ML-DSA needs OpenSSL 3.5. An older system gets that version from conda-forge, with micromamba.
set -eu
mkdir -p "$1"
dir=$(cd "$1" && pwd)
version=1.5.4

say() {
    printf 'hsm: %s\n' "$*" >&2
}

has() {
    command -v "$1" >/dev/null 2>&1
}

sh "$(dirname "$0")/../../xtask/setup.sh"
if ! has pkcs11-tool || ! has curl || ! has jq || ! has pkg-config ||
    ! pkg-config --exists sqlite3 openssl || ! /sbin/ldconfig -p | grep -q 'libclang-[0-9]'; then
    install="apt-get install --yes --no-install-recommends"
    install="$install opensc curl jq pkg-config libclang-dev libsqlite3-dev libssl-dev"
    if ! has apt-get || [ "$(id -u)" -ne 0 ]; then
        say "system packages are missing; on Debian: sudo $install"
        exit 1
    fi
    say "$install"
    export DEBIAN_FRONTEND=noninteractive
    apt-get update --quiet --quiet
    # Unquoted: several words.
    $install >/dev/null
fi
[ ! -f "$dir/libkryoptic_pkcs11.so" ] || exit 0

if ! pkg-config --atleast-version 3.5 openssl; then
    if ! has micromamba; then
        say "OpenSSL 3.5 is needed; install it with its headers, or install micromamba"
        exit 1
    fi
    [ -d "$dir/openssl" ] ||
        micromamba create --quiet --yes --prefix "$dir/openssl" --channel conda-forge openssl=3.5
    export PKG_CONFIG_PATH="$dir/openssl/lib/pkgconfig"
    export RUSTFLAGS="-C link-arg=-Wl,-rpath,$dir/openssl/lib"
fi

mkdir -p "$dir/build/src"
: >"$dir/build/src/lib.rs"
cat >"$dir/build/Cargo.toml" <<MANIFEST
[package]
name = "token"
edition = "2024"

[workspace]

[dependencies]
kryoptic = { version = "=$version", default-features = false, features = ["minimal"] }
kryoptic-lib = { version = "=$version", default-features = false, features = ["dynamic", "mldsa"] }
ossl = { version = "=$version", default-features = false }

# Not optimised: OpenSSL computes the signatures.
[profile.dev]
debug = false
incremental = false
MANIFEST
say "building kryoptic $version (once, about a minute)"
(cd "$dir/build" && cargo build --quiet --target-dir target)
cp "$(find "$dir/build/target" -name 'libkryoptic_pkcs11*.so')" "$dir/libkryoptic_pkcs11.so"
rm -r "$dir/build"
