#!/bin/sh
# Installs the engines and clients of run.sh into target/tools/history/python.
set -eu
cd "$(dirname "$0")/../.."
python=target/tools/history/python
wanted=testing/history/requirements.txt

cmp -s "$wanted" "$python/installed" && exit 0
python3 -m venv "$python"
"$python/bin/pip" install --quiet --requirement "$wanted"
# The wheel needs glibc 2.39, and a build from source takes an hour.
"$python/bin/pip" install --quiet --only-binary :all: ballista==54.1.0 2>/dev/null ||
    echo "history: this system has no wheel of Ballista" >&2
cp "$wanted" "$python/installed"
