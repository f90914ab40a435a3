#!/bin/sh
# Installs the engines and clients of run.sh into target/tools/history.
set -eu
cd "$(dirname "$0")/../.."
python=target/tools/history/python
wanted=testing/history/requirements.txt

# SeaweedFS is the S3 store of the tests. Debian has no package of it.
if [ ! -d target/tools/history/seaweedfs ] && command -v micromamba >/dev/null 2>&1; then
    micromamba create --quiet --yes --prefix "$PWD/target/tools/history/seaweedfs" \
        --channel conda-forge seaweedfs || echo "history: went on without SeaweedFS" >&2
fi

cmp -s "$wanted" "$python/installed" && exit 0
python3 -m venv "$python"
"$python/bin/pip" install --quiet --requirement "$wanted"
# The wheel needs glibc 2.39, and a build from source takes an hour.
"$python/bin/pip" install --quiet --only-binary :all: ballista==54.1.0 2>/dev/null ||
    echo "history: this system has no wheel of Ballista" >&2
cp "$wanted" "$python/installed"
