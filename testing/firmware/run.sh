#!/bin/sh
# Checks the tiny client on emulated microcontrollers, and its signer against two libraries.
#
#     sh testing/firmware/run.sh                      all parts
#     sh testing/firmware/run.sh figures leaks        some of: figures, leaks, gateway
#     sh testing/firmware/run.sh gateway --port PORT  with the ports from PORT to PORT + 100
#     sh testing/firmware/run.sh signer               only the 100,000 inputs of the signer
#     sh testing/firmware/run.sh journal              only the long campaigns of the journal
#
# WEFT names the program for node and gateway. Only in ./check --release, because it takes minutes.
set -eu
cd "$(dirname "$0")/../.."
tools=$PWD/target/tools/firmware

if [ "${1:-signer}" = signer ]; then
    SIGNER_KEYS=0..10000 cargo test --locked --package weft-signer --test libraries
    [ $# -eq 0 ] || exit 0
fi
if [ "${1:-journal}" = journal ]; then
    JOURNAL_CAMPAIGN=full cargo test --locked --package weft-client --lib tiny::journal
    [ $# -eq 0 ] || exit 0
fi

sh testing/firmware/install.sh "$tools"
archive=$(sh client/c/pack.sh target/tiny)
export PATH="$PATH:$tools/bin" PYTHONPATH=testing/compat
exec python3 -B testing/firmware --archive "$archive" --weft "${WEFT:-target/release/weft}" "$@"
