#!/bin/sh
# Installs the wheel, and builds the sdist outside of the repository.
#
#     sh testing/package/python.sh FOLDER    with the packages in this folder
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
packages=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv venv
pip="venv/bin/pip --quiet --disable-pip-version-check"

$pip install --no-index "$packages"/weft_ledger-*-manylinux*.whl
venv/bin/python -c 'import weft_client
weft_client.Device("a.seed", "http://127.0.0.1:1", "a", "", "01020304").seal("hall/temp", 21.4)'
venv/bin/python -c 'import weft_client; print(weft_client.create_key("wheel.key"))'
echo "the wheel installs, and its device seals a reading"

$pip uninstall --yes weft-ledger
WEFT_PYTHON_BUILD=debug $pip install --no-cache-dir "$packages"/weft_ledger-*.tar.gz
venv/bin/python -c 'import weft_client; print(weft_client.create_key("sdist.key"))'
echo "the sdist builds"
