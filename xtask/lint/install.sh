#!/bin/sh
# Installs the tools of package-lock.json in target/tools/javascript, unless they are there.
#
# TypeScript 7 compiles and checks types, under the alias `@typescript/native`. typescript-eslint
# needs the API of TypeScript 6, so the name `typescript` is an alias of the compatibility package.
set -eu
cd "$(dirname "$0")"
tools=../../target/tools/javascript
if ! cmp -s package-lock.json "$tools/installed"; then
    mkdir -p "$tools"
    cp package.json package-lock.json "$tools"
    npm ci --ignore-scripts --no-audit --no-fund --prefix "$tools" >&2
    cp package-lock.json "$tools/installed"
fi
