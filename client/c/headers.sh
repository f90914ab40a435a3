#!/bin/sh
# Generates the C headers from client/ffi/src, with the settings in client/c/cbindgen.
#
#     sh client/c/headers.sh [FOLDER]
#
# FOLDER is client/c/include by default. Needs cbindgen 0.29, on the path or in $CBINDGEN.
set -eu
here=$(dirname "$0")
out=${1:-$here/include}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"

for name in client journal pairing payment verify; do
    source=$name/mod.rs
    if [ $name = client ]; then source=lib.rs; fi
    cat "$here/cbindgen/$name.toml" "$here/cbindgen/common.toml" >"$work/settings.toml"
    # Without --quiet, it warns of each private constant and each type of another header.
    "${CBINDGEN:-cbindgen}" --quiet --config "$work/settings.toml" "$here/../ffi/src/$source" \
        >"$work/header"
    sed -E '
        # A pointer to an array becomes an array parameter, so that callers pass plain bytes.
        s/\(\*([a-z_]+)\)\[/\1[/g
        s/\[2\]\[32\]/[64]/
        # Lengths are unsigned, and types go by their typedef names.
        s/^#define [A-Z_]+_BYTES(_MAX)? [0-9]+$/&u/
        /^typedef/!s/struct weft_/weft_/g
        # The sections on safety are for Rust. Each goes with the empty comment line before it.
        /^\/\/$/{
            N
            s/.*\n(\/\/ # Safety)$/\1/
        }
        /^\/\/ # Safety$/,/^[a-z]/{
            /^\/\//d
        }
    ' "$work/header" >"$out/weft_$name.h"
done
