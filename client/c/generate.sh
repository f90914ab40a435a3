#!/bin/sh
# Generates the portable client, which is the tiny client as one file of C.
#
#     sh client/c/generate.sh FILE
#
# Needs Rust's libraries for wasm32-unknown-unknown.
set -eu
out=${1:?name the file for the source}
root=$(cd "$(dirname "$0")/../.." && pwd)
built=$root/target/tiny
object=$built/wasm32-unknown-unknown/release/weft_client.o

cargo rustc --release --locked --manifest-path "$root/client/c/Cargo.toml" --target-dir "$built" \
    --target wasm32-unknown-unknown -- --emit "obj=$object"
# The translation takes less than a second, so an optimised parser would not repay its build.
cargo run --locked --manifest-path "$root/client/portable/Cargo.toml" --target-dir "$built" \
    --config profile.dev.package.wasmparser.opt-level=0 \
    -- "$object" "$root"/client/c/include/*.h >"$out.new"
mv "$out.new" "$out"
