#!/bin/sh
# Checks the tiny client on emulated microcontrollers, and its signer against two libraries.
#
#     sh testing/firmware/run.sh                      all parts
#     sh testing/firmware/run.sh figures leaks        some of: figures, leaks, gateway, agreement,
#                                                     payments, guest; for the portable client:
#                                                     portable-leaks, portable-payments,
#                                                     power-cuts, signatures, examples
#     sh testing/firmware/run.sh gateway --port PORT  with the ports from PORT to PORT + 100
#     sh testing/firmware/run.sh journal              only the long campaigns of the journal
#     sh testing/firmware/run.sh signer               only signatures and proofs, on the host
#
# WEFT names the program for node and gateway. Only in ./check --release, because it takes minutes.
# PORTABLE_INPUTS replaces the 10,000 inputs of the part `signatures`.
set -eu
cd "$(dirname "$0")/../.."
tools=$PWD/target/tools/firmware

if [ "${1:-signer}" = signer ]; then
    SIGNER_KEYS=0..10000 cargo test --locked --package weft-signer --test libraries --test verify
    PAYMENT_CHANGES=all cargo test --locked --package weft-client --lib tiny::payment
    [ $# -eq 0 ] || exit 0
fi
if [ "${1:-journal}" = journal ]; then
    JOURNAL_CAMPAIGN=full cargo test --locked --package weft-client --lib tiny::journal
    [ $# -eq 0 ] || exit 0
fi

sh testing/firmware/install.sh "$tools"
archive=$(sh client/c/pack.sh target/tiny)
cargo build --release --locked --manifest-path client/c/Cargo.toml --target-dir target/tiny
# The archive lacks this feature, and the step `tiny` builds it only with atomic instructions.
for target in thumbv6m-none-eabi riscv32imc-unknown-none-elf; do
    [ $# -gt 0 ] || cargo build --release --locked --manifest-path client/c/Cargo.toml \
        --target-dir target/tiny --features verify --target $target
done
export PATH="$PATH:$tools/bin" PYTHONPATH=testing/support
exec python3 -B testing/firmware --archive "$archive" --weft "${WEFT:-target/release/weft}" "$@"
