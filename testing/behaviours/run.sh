#!/bin/sh
# Runs the same cases against the command line, Rust, Python and TypeScript.
#
#     sh testing/behaviours/run.sh                      all cases, and a slice of the failing requests
#     WEFT_MATRIX=full sh testing/behaviours/run.sh     each failing request; up to two hours
#     WEFT_MATRIX=plain sh testing/behaviours/run.sh    its calls without ids; `ids` runs the others
#     sh testing/behaviours/run.sh NAME...              any names that unittest accepts
#
# Needs the build of `cargo xtask clients`. WEFT_BUILD names another folder with such a build,
# and WEFT_ARCHIVE a finished npm archive.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
WEFT_BUILD=$(realpath "${WEFT_BUILD:-$root/target/debug}")
archive=$(realpath "${WEFT_ARCHIVE:-$(sh "$root/client/js/pack.sh" "$root/target/js")}")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

sh "$root/testing/python/assemble.sh" "$WEFT_BUILD" "$folder/site"
cd "$folder"
npm install --prefix . --offline --no-audit --no-update-notifier --silent "$archive"
cp "$here/adapter.mjs" .
export WEFT="$WEFT_BUILD/weft" WEFT_BUILD WEFT_JS_ADAPTER="$folder/adapter.mjs"
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$folder/site:$here:$root/testing/python:$root/testing/support"
[ $# -gt 0 ] || set -- test_behaviours test_failing_requests
python3 -m unittest "$@"
