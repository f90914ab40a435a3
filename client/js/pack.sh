#!/bin/sh
# Builds the npm package in target/js/package, writes its archive, and prints the path.
#
#     sh client/js/pack.sh FOLDER
#
# Needs npm, and the target wasm32-unknown-unknown of Rust.
set -eu
mkdir -p "${1:?name the folder for the archive}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
package=target/js/package

# The flags of `cargo xtask wasm`: the module has no local paths, and both builds share libraries.
compiler=$(rustc -vV | sed -n 's/^commit-hash: //p')
sources=$(rustc --print sysroot)/lib/rustlib/src/rust
remaps="--remap-path-prefix=$sources=/rustc/$compiler$(printf '\037')"
for registry in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*; do
    remaps="$remaps--remap-path-prefix=$registry=/registry$(printf '\037')"
done
wasm=${CARGO_TARGET_DIR:-target}/wasm32-unknown-unknown/browser/weft_js.wasm
# Builds the module with the features $2, and writes it as the script $1.
embed() {
    CARGO_ENCODED_RUSTFLAGS="$remaps--remap-path-prefix=$PWD=/weft" \
        cargo rustc --locked --package weft-js --profile browser --crate-type cdylib \
        --features "$2" --target wasm32-unknown-unknown -- -C link-arg=--compress-relocations
    NODE_PATH=target/tools/javascript/node_modules node --eval '
        require("@gfx/zopfli").gzipAsync(fs.readFileSync(0), { numiterations: 1 }).then((bytes) =>
            console.log("export default %j;", Buffer.from(bytes).toString("base64")))
    ' <"$wasm" >"$package/dist/$1"
}

# With NODE_ENV=production, npm would leave out the compiler.
npm_config_include=dev sh xtask/lint/install.sh
rm -rf "$package"
node target/tools/javascript/node_modules/@typescript/native/bin/tsc --project client/js >&2
embed market-wasm.js market
# `cargo xtask wasm` compares this module with the one that nodes serve.
cp "$wasm" target/js/market.wasm
embed weft-wasm.js ""
cp client/js/package.json client/js/README.md LICENSE "$package"
sh deploy/notices.sh wasm32-unknown-unknown npm >"$package/NOTICES.txt"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
url=$(sh deploy/origin.sh url)
maintainer=$(sh deploy/origin.sh maintainer)
(cd "$package" && npm pkg set "version=$version" ${url:+"homepage=$url"} \
    ${maintainer:+"maintainers[]=$maintainer"})
archive=$(npm pack --loglevel error --pack-destination "$out" "./$package")
echo "$out/$archive"
