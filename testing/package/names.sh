#!/bin/sh
# The static program loads no module that nsswitch.conf names: names.sh PROGRAM
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
echo '__attribute__((constructor)) static void end(void) { __builtin_trap(); }' |
    cc -shared -fPIC -x c - -o "$work/libnss_trap.so.2"
echo 'hosts: trap files' >"$work/nsswitch.conf"
code=0
# In a network of its own, so no node answers, and the exit code is 3.
unshare --map-root-user --mount --net sh -c 'mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf &&
    LD_LIBRARY_PATH=$0 "$1" status --node http://localhost:14265' "$work" "$1" 2>/dev/null || code=$?
[ "$code" -eq 3 ] || { echo "$1: ended with $code on a host name" >&2 && exit 1; }
echo "$1: resolves a host name without a module"
