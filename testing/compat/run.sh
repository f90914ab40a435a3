#!/bin/sh
# Upgrades a running network of each release node by node, then replaces a validator.
#
#     sh testing/compat/run.sh                        builds all programs
#     RELEASED=FILE WEFT=FILE sh testing/compat/run.sh
#
# Only in ./check --release, because the build of the released programs takes minutes.
set -eu
cd "$(dirname "$0")/../.."
upgrade() {
    python3 testing/compat upgrade --released "$1" --program "${WEFT:-target/debug/weft}"
}
[ -n "${WEFT:-}" ] || cargo build --locked --package weft
if [ -n "${RELEASED:-}" ]; then
    upgrade "$RELEASED"
    exit
fi
for commit in ccb3971 7eac6116; do
    folder=target/released/$commit
    mkdir -p "$folder"
    git archive "$commit" | tar -x -C "$folder"
    (cd "$folder" && cargo build --locked --package weft --target-dir target)
    upgrade "$folder/target/debug/weft"
done
