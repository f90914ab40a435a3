#!/bin/sh
# Installs each package of Weft, and runs it outside of the repository; those for ARM under qemu.
#
#     sh testing/package/run.sh [STAGE..]         all stages, or some; later ones need `build`
#     WEFT_DATA=FILE sh testing/package/run.sh    takes this weft-data instead of building it
#
# Only in ./check --release. `cargo install` builds the last commit, not the working tree.
set -eu
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export PYTHONPATH=testing/support
export PACKAGE_URL=https://example.org/ann/weft
export PACKAGE_MAINTAINER='Ann & Ben <ann@example.org>'

stage_sources() {
    python3 -B testing/package/test_sources.py
    if [ "$(uname -m)" = x86_64 ] && command -v micromamba >/dev/null; then
        sh testing/package/old_glibc.sh
    else
        echo "not run: a build with an older glibc, which needs x86-64 and micromamba"
    fi
}

stage_build() {
    if [ -n "${WEFT_DATA:-}" ]; then ./package; else ./package --data; fi
}

stage_installed() {
    python3 -B testing/package/contents.py target/package
    python3 -B testing/package/container.py target/package/weft
    dpkg-deb --extract target/package/weft_*.deb "$work/debian"
    python3 -B testing/package/installed.py "$work/debian/usr"
    if [ -n "${DEBIAN_ROOT:-}" ]; then
        python3 -B testing/package/service.py "$DEBIAN_ROOT" target/package/weft
    else
        echo "not run: backup and restore under systemd, which needs DEBIAN_ROOT; see service.py"
    fi
    sh testing/package/names.sh target/package/weft
}

stage_wheel() {
    sh testing/package/python.sh target/package
}

# emulate TARGET TRIPLE EMULATOR..
emulate() {
    WEFT_DATA='' ./package --target "$1"
    folder=$work/$1
    dpkg-deb --extract target/"$2"/package/weft_*_"$1".deb "$folder"
    shift 2
    python3 -B testing/package/emulated.py target/package/weft "$@" "$folder/usr/bin/weft"
}

# The processors of the Raspberry Pi 3 and 2. The Pi 5 has pages of 16 KiB.
stage_arm64() {
    emulate arm64 aarch64-unknown-linux-gnu qemu-aarch64-static -cpu cortex-a53 -p 16384
}

stage_armhf() {
    emulate armhf armv7-unknown-linux-gnueabihf qemu-arm-static -cpu cortex-a7
}

# With the built libraries, but without Weft's packages: cargo would keep those of other sources.
stage_install() {
    mkdir "$work/build"
    cp -a target/release "$work/build"
    rm -rf "$work"/build/release/build/weft "$work"/build/release/build/weft-*
    cargo install --locked --git "file://$PWD" --root "$work/cargo" --target-dir "$work/build" weft
    python3 -B testing/package/installed.py "$work/cargo"
}

[ $# -gt 0 ] || set -- sources build installed wheel arm64 armhf install
for stage in "$@"; do
    "stage_$stage"
done
