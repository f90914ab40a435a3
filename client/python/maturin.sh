#!/bin/sh
# Runs maturin for this package, and first installs it in target/tools/maturin.
#
#     sh client/python/maturin.sh build --release --out FOLDER    the wheel
#     sh client/python/maturin.sh sdist --out FOLDER
set -eu
here=$(dirname "$0")
tools=$(cd "$here/../.." && pwd)/target/tools/maturin
[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
sed -n 's/^requires = \[\(.*\)\]$/\1/p' "$here/pyproject.toml" | tr -d , |
    xargs "$tools/bin/pip" install --quiet --disable-pip-version-check
# The build backend only passes an option on to maturin.
export MATURIN_NO_MISSING_BUILD_BACKEND_WARNING=1 PATH="$tools/bin:$PATH"
exec maturin "$@" --manifest-path "$here/Cargo.toml"
