#!/bin/sh
# Runs the workloads from which build_program.sh takes its profile, in about two minutes.
#
#     sh deploy/train.sh PROGRAMS FOLDER
#
# PROGRAMS is the folder with weft and weft-bench. FOLDER gets the log and the files of each run.
set -eu
bench=$1/weft-bench
folder=$2
log=$folder/training.log

try() {
    echo "package: weft bench $*" | tee -a "$log" >&2
    rm -rf "$folder/run"
    if ! "$bench" "$@" --dir "$folder/run" >>"$log" 2>&1; then
        echo "package: the benchmark failed: $(tail -n 2 "$log")" >&2
        return 1
    fi
    rm -rf "$folder/run"
}

# A busy machine can miss a deadline, so a benchmark gets a second try. Without it, its code would
# be slower than in a plain build.
run() {
    if ! try "$@" && ! try "$@"; then
        echo "package: the training failed; check $log, or build with --plain" >&2
        exit 1
    fi
}

# Private readings, with a subscriber, alarm rules, searches and proofs.
run fleet --site --no-influxdb --sensors 10 --alarms 10 --rate 2000 --seconds 10
# Public readings through a gateway.
run gateway --devices 20 --rate 5000 --seconds 4
# Payments among four validators, and in a channel.
run transfers --accounts 2000 --count 12000
run chunks --nodes 1 --buyers 4 --chunks 500
# A node under full load, with small and large readings.
run pipeline --count 15000 --rounds 1
# Queries over a private and a public month. They wait for an index, which a slow machine can miss.
try fleet --site --month --patience 60 ||
    echo "package: going on with a profile that lacks some queries" >&2
