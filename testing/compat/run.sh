#!/bin/sh
# Upgrades a running network of the last release node by node, and its sites one by one.
#
#     sh testing/compat/run.sh                        builds both programs
#     RELEASED=FILE WEFT=FILE sh testing/compat/run.sh
#
# Only in ./check --release, because the build of the released program takes minutes. That program
# stays in target/released for the next run.
set -eu
cd "$(dirname "$0")/../.."
# Release 0.4.0
commit=99e020eb
folder=target/released
[ -n "${WEFT:-}" ] || cargo build --locked --package weft
if [ -z "${RELEASED:-}" ] && [ ! -x $folder/weft-$commit ]; then
    rm -rf $folder/tree && mkdir -p $folder/tree
    git archive $commit | tar -xm -C $folder/tree
    (cd $folder/tree && CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false \
        cargo build --locked --package weft --target-dir ../build)
    cp $folder/build/debug/weft $folder/weft-$commit
    rm -rf $folder/tree $folder/build
fi
exec python3 testing/compat upgrade --released "${RELEASED:-$folder/weft-$commit}" \
    --program "${WEFT:-target/debug/weft}"
