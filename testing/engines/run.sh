#!/bin/sh
# Checks that wasmi and both compilers of V8, in Node.js and in Chromium, give the same answers,
# faults and fuel for the golden records and for random modules. Run it before a change of
# `modules/vm/` or of the version of wasmi.
#
#     sh testing/engines/run.sh                                    2,000 modules
#     WEFT_SEED=5000 WEFT_MODULES=20000 sh testing/engines/run.sh
#
# Only in ./check --release. It needs Node.js 26 or later, and Chromium.
set -eu
cd "$(dirname "$0")/../.."
for program in node chromium; do
    if ! command -v "$program" >/dev/null 2>&1; then
        echo "engines: $program is missing; install Node.js 26 and Chromium" >&2
        exit 1
    fi
done

# The file stays, because a difference is reported with its line.
export WEFT_RECORDS="$PWD/target/engine-records.txt"
export WEFT_MODULES="${WEFT_MODULES:-2000}"
mkdir -p target
cargo test --quiet --workspace --all-features --test vm -- --ignored write_records

set -- modules/vm/tests/vm/data/steps.txt "$WEFT_RECORDS"
for compiler in --liftoff-only --no-liftoff; do
    printf 'Node.js %s: ' "$compiler"
    node "$compiler" testing/engines/compare.mjs "$@"
    printf 'Chromium %s: ' "$compiler"
    node testing/engines/compare.mjs --chromium="$compiler" "$@"
done
