#!/bin/sh
# Upgrades a running network of each release node by node, then replaces a validator.
#
#     sh testing/compat/run.sh                        builds all programs
#     RELEASED=FILE WEFT=FILE sh testing/compat/run.sh
#
# Only in ./check --release, because the build of the released programs takes minutes. They stay in
# target/released for the next run.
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
# The releases share the build of their libraries. With the present time on all sources (-m), cargo
# keeps no package of the other release.
folder=target/released
for commit in ccb3971 7eac6116 f9514399 6d2d8ec4 8ba6a9fd 99e020eb; do
    if [ ! -x "$folder/weft-$commit" ]; then
        rm -rf $folder/tree && mkdir -p $folder/tree
        git archive "$commit" | tar -xm -C $folder/tree
        (cd $folder/tree && CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false \
            cargo build --locked --package weft --target-dir ../build)
        cp $folder/build/debug/weft "$folder/weft-$commit"
    fi
    upgrade "$folder/weft-$commit"
done
rm -rf $folder/tree $folder/build
