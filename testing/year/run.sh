#!/bin/sh
# Runs the test of a year; see README.md.
#
#     sh testing/year/run.sh PROGRAM [--seed N] [--keep FOLDER]
#         [--short | --changes | --sites | --forgery | --clocks]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
PYTHONPATH=$here/../support exec python3 -B "$here" "$@"
