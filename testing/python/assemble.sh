#!/bin/sh
# Lays the package out as its wheel does, from a finished build: assemble.sh TARGET_FOLDER SITE
#
# maturin selects other features of the libraries than the tests do, and would build them again.
set -eu
mkdir -p "$2"
cp -R "$(dirname "$0")/../../client/python/weft_client" "$2"
mkdir -p "$2/weft_client/_native"
case $(uname) in
Darwin) ending=dylib ;;
*) ending=so ;;
esac
cp "$1/libweft_python.$ending" "$2/weft_client/_native/lib_native.$ending"
