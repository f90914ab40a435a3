#!/bin/sh
# Runs random stories of several sites; see README.md.
#
#     sh testing/stories/run.sh PROGRAM [--seed N.. | --minutes N | --faults N | --replay FILE | --shell]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
PYTHONPATH=$here/../support:$here/../year exec python3 -B "$here" "$@"
