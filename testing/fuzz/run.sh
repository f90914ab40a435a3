#!/bin/sh
# Runs each fuzz target, or the named ones, for FUZZ_SECONDS (default 600). The corpus grows in
# target/fuzz/corpus; a failing input is saved in testing/fuzz/artifacts.
set -eu
cd "$(dirname "$0")/../.."
PATH=$PWD/target/tools/bin:$PATH
command -v cargo-fuzz >/dev/null ||
    cargo install --debug --locked --root target/tools --version 0.13.2 cargo-fuzz

# The fuzzer tests the library versions that ship.
cp Cargo.lock testing/fuzz/Cargo.lock
corpus=target/fuzz/corpus
mkdir -p $corpus/wire $corpus/proofs $corpus/formats $corpus/table $corpus/module $corpus/stamps
tar -xzf testing/compat/samples/7eac6116/files.tar.gz -C $corpus ./proofs ./trip.agreement
mv $corpus/trip.agreement $corpus/proofs
# From byte 115 on, a proof has a sealed body.
for proof in $corpus/proofs/*_* $corpus/proofs/transfer; do
    tail -c +115 "$proof" >"$corpus/wire/${proof##*/}"
done
cp modules/templates/compiled/*.wasm $corpus/module
cp data/stamp/samples/*.tsr testing/compat/files/stamped/*.stamps $corpus/stamps
printf '[{"bn":"a","bt":1.7e9,"u":"Cel","v":21.4},{"t":-5,"vs":"x"}]' >$corpus/formats/senml
printf '\201\243\000\141t\002\371\115\140\006\040' >$corpus/formats/cbor
printf '{"engine":{"rpm":9e2,"on":true},"list":[1,"2"]}' >$corpus/formats/json
printf 'sep=;\r\ntime;"t\n(C)"\r\n;\260C\r\n2027-01-15;1.021,5\r\n' >$corpus/table/spreadsheet
printf 'Report\n\na,b\n1, "x, y"\n-2e3,\n' >$corpus/table/logger

# Without a sanitizer, which needs nightly Rust: the parsers forbid unsafe code.
for target in ${*:-wire proofs formats table module stamps}; do
    cargo fuzz run --dev --sanitizer none --no-cfg-fuzzing --fuzz-dir testing/fuzz \
        --target-dir target/fuzz "$target" "$corpus/$target" -- \
        -max_total_time="${FUZZ_SECONDS:-600}" -max_len=24576 -timeout=60
done
