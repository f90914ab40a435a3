#!/bin/sh
# Installs the wheel of the Python package in an empty folder, and tests it with real nodes.
#
#     sh testing/python/run.sh                all tests, in some minutes
#     sh testing/python/run.sh test_client    the quick tests; any name that unittest accepts
#     sh testing/python/run.sh rates          the rates of Python and of the command line
#
# WEFT names the program and WEFT_WHEEL a finished wheel. The defaults follow WEFT_PYTHON_BUILD.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
python=$root/target/tools/wheel/bin/python
install="-m pip install --quiet --disable-pip-version-check --no-compile"
WEFT=$(realpath -e "${WEFT:-$root/target/${WEFT_PYTHON_BUILD:-release}/weft}")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

[ -x "$python" ] || python3 -m venv "$root/target/tools/wheel"
"$python" -c 'import pyarrow' 2>/dev/null || "$python" $install pyarrow==27.0.0
if [ $# -eq 0 ] || [ "$1" = test_examples ]; then
    "$python" $install --requirement "$root/xtask/lint/requirements.txt" matplotlib
fi
wheel=${WEFT_WHEEL:-$(python3 "$root/client/python/backend.py" "$folder")}
"$python" $install --no-index --target "$folder/site" "$wheel"

cd "$folder"
export WEFT PYTHONDONTWRITEBYTECODE=1
export PYTHONPATH="$folder/site:$here:$root/testing/compat"
case ${1:-} in
rates) "$python" -m "$@" ;;
'') "$python" -m unittest discover --start-directory "$here" ;;
*) "$python" -m unittest "$@" ;;
esac
