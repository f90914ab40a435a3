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
dpkg-deb --extract target/package/weft_*.deb "$work/debian"
[ -z "${WEFT_DATA:-}" ] || [ -x "$work/debian/usr/bin/weft-data" ]
python3 -B testing/package/installed.py "$work/debian/usr"

# Without a shared build folder: cargo would take packages that it built from other sources.
cargo install --locked --git "file://$PWD" --root "$work/cargo" weft
python3 -B testing/package/installed.py "$work/cargo"
