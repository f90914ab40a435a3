#!/bin/sh
# Builds influx_inspect into the given folder. Debian has that program only in the source of its
# package influxdb. Needs the packages golang-go and golang-github-influxdb-influxdb-dev.
set -eu
mkdir -p "$1"
out=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# A list of sources of its own leaves the settings of this machine alone.
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
echo "deb-src http://deb.debian.org/debian $release main" >sources.list
mkdir -p lists/partial
apt() {
    apt-get --quiet --quiet -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- \
        -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" "$@"
}
apt update
apt source --download-only influxdb

# The program imports its own parts by their paths below the server.
program=github.com/influxdata/influxdb/cmd/influx_inspect
mkdir -p "src/$program"
tar -xf influxdb_*.orig.tar.gz -C "src/$program" --strip-components=3 --wildcards '*/cmd/influx_inspect'
GO111MODULE=off GOPATH="/usr/share/gocode:$work" GOCACHE="$work/cache" CGO_ENABLED=0 \
    go build -o "$out/influx_inspect" "$program"
