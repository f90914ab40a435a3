#!/bin/sh
# Installs the wheel of the Python package in an empty folder, and tests it with real nodes.
#
#     sh testing/python/run.sh                all tests, in some minutes
#     sh testing/python/run.sh test_client    the quick tests; any name that unittest accepts
#     sh testing/python/run.sh rates          the rates of Python and of the command line
#
# WEFT names the program and WEFT_WHEEL a finished wheel. With WEFT_PYTHON_BUILD=debug, the tests
# use the program and the library of `cargo build --workspace`, and no wheel.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
python=$root/target/tools/wheel/bin/python
install="-m pip install --quiet --disable-pip-version-check --no-compile"
WEFT=$(realpath "${WEFT:-$root/target/${WEFT_PYTHON_BUILD:-release}/weft}")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

[ -x "$python" ] || python3 -m venv "$root/target/tools/wheel"
"$python" -c 'import pyarrow' 2>/dev/null || "$python" $install pyarrow==27.0.0
if [ $# -eq 0 ] || [ "$1" = test_examples ]; then
    "$python" $install --requirement "$root/xtask/lint/requirements.txt" matplotlib
fi
if [ -z "${WEFT_WHEEL:-}" ] && [ "${WEFT_PYTHON_BUILD:-}" = debug ]; then
    sh "$here/assemble.sh" "$root/target/debug" "$folder/site"
else
    [ -n "${WEFT_WHEEL:-}" ] || sh "$root/client/python/maturin.sh" build --release --out "$folder"
    "$python" $install --no-index --target "$folder/site" "${WEFT_WHEEL:-$(ls "$folder"/*.whl)}"
fi

cd "$folder"
export WEFT PYTHONDONTWRITEBYTECODE=1
export PYTHONPATH="$folder/site:$here:$root/testing/support"
case ${1:-} in
rates) "$python" -m "$@" ;;
'') "$python" -m unittest discover --start-directory "$here" ;;
*) "$python" -m unittest "$@" ;;
esac
