#!/bin/sh
# Runs the workloads from which build_program.sh takes its profile, in about a minute.
#
#     sh deploy/train.sh PROGRAMS FOLDER
#
# PROGRAMS is the folder with weft and weft-bench. FOLDER gets the log and the files of each run.
set -eu
bench=$1/weft-bench
folder=$2
log=$folder/training.log

# A busy machine can miss a deadline of a benchmark, so each gets a second try.
run() {
    echo "package: weft bench $*" | tee -a "$log" >&2
    for try in 1 2; do
        rm -rf "$folder/run"
        if "$bench" "$@" --dir "$folder/run" >>"$log" 2>&1; then
            rm -rf "$folder/run"
            return
        fi
        echo "package: try $try of 2 failed: $(tail -n 2 "$log")" >&2
    done
    echo "package: the training failed; check $log, or build with --plain" >&2
    exit 1
}

# Private readings, with a subscriber, alarm rules, searches and proofs.
run fleet --site --no-influxdb --sensors 10 --alarms 10 --rate 2000 --seconds 10
# Queries of series, over a private and a public month.
run fleet --site --month
# Public readings through a gateway.
run gateway --throughput --devices 20 --rate 5000 --seconds 4
# Payments among four validators, and in a channel.
run transfers --accounts 2000 --count 12000
run chunks --nodes 1 --buyers 4 --chunks 500
# A node under full load, with small and large readings.
run pipeline --count 15000 --rounds 1
