#!/bin/sh
# Upgrades a running network of the first release node by node, then replaces a validator.
#
#     sh testing/compat/run.sh                        builds both programs
#     RELEASED=FILE WEFT=FILE sh testing/compat/run.sh
#
# Only in ./check --release, because the build of the released program takes minutes.
set -eu
cd "$(dirname "$0")/../.."
if [ -z "${RELEASED:-}" ]; then
    mkdir -p target/released
    git archive ccb3971 | tar -x -C target/released
    (cd target/released && cargo build --locked --package weft --target-dir target)
fi
[ -n "${WEFT:-}" ] || cargo build --locked --package weft
exec python3 testing/compat upgrade \
    --released "${RELEASED:-target/released/target/debug/weft}" --program "${WEFT:-target/debug/weft}"
