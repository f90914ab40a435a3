#!/bin/sh
# Installs Weft in both ways that users have, and runs each program outside of the repository.
#
#     sh testing/package/run.sh
#     WEFT_DATA=FILE sh testing/package/run.sh    with this build of weft-data in the package
#
# Only in ./check --release. `cargo install` builds the last commit, not the working tree.
set -eu
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export PYTHONPATH=testing/compat

./package
ls target/package/weft_client-*.whl target/package/weft-client-*.tgz
dpkg-deb --extract target/package/weft_*.deb "$work/debian"
[ -z "${WEFT_DATA:-}" ] || [ -x "$work/debian/usr/bin/weft-data" ]
python3 -B testing/package/installed.py "$work/debian/usr"

# With the built libraries, but without Weft's packages: cargo would keep those of other sources.
mkdir "$work/build"
cp -a target/release "$work/build"
rm -r "$work"/build/release/.fingerprint/weft-*
cargo install --locked --git "file://$PWD" --root "$work/cargo" --target-dir "$work/build" weft
python3 -B testing/package/installed.py "$work/cargo"
