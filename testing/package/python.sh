#!/bin/sh
# Installs the wheel over that of version 0.1.0, and builds the sdist outside of the repository.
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

# Seals a reading with the device of this folder, and prints the file of its sequences.
seal() {
    venv/bin/python -c 'import weft_client
weft_client.Device("a.seed", "http://127.0.0.1:1", "a", "", "01020304").seal("hall/temp", 21.4)'
    od -A n -t x1 a.sequence
}

mkdir old
git -C "$root" archive f9514399 | tar -x -C old
WEFT_PYTHON_BUILD=device $pip install ./old/client/python
before=$(seal)
seed=$(cksum a.seed)

# The upgrade step of the changelog.
$pip uninstall --yes weft-client
$pip install --no-index "$packages"/weft_ledger-*-manylinux*.whl
after=$(seal)
[ "$after" != "$before" ] && [ "$(cksum a.seed)" = "$seed" ] || exit 1
venv/bin/python -c 'import weft_client; print(weft_client.create_key("wheel.key"))'
echo "the wheel replaces that of 0.1.0, and its device continues"

$pip uninstall --yes weft-ledger
WEFT_PYTHON_BUILD=debug $pip install --no-cache-dir "$packages"/weft_ledger-*.tar.gz
venv/bin/python -c 'import weft_client; print(weft_client.create_key("sdist.key"))'
echo "the sdist builds"
