#!/bin/sh
# Installs the tools of package-lock.json in target/tools/javascript, unless they are there.
set -eu
cd "$(dirname "$0")"
tools=../../target/tools/javascript
if ! cmp -s package-lock.json "$tools/installed"; then
    mkdir -p "$tools"
    cp package.json package-lock.json "$tools"
    npm ci --no-audit --no-fund --prefix "$tools" >&2
    cp package-lock.json "$tools/installed"
fi
