#!/bin/sh
# The entry of the container image: runs `weft` as user 65532, never as root.
#
# A new volume, or a folder of the host, belongs to root, so it is given to that user first. A
# container that is started as another user (`--user`) keeps it, and its volume must be writable.
set -eu
user=65532
# The container knows only its own address, which no other machine reaches. With an empty WEFT_HOST,
# a site keeps the host that it has.
if [ "${1:-}" = up ] && [ -n "${WEFT_HOST+set}" ]; then
    if [ -n "$WEFT_HOST" ] || ! [ -e "${WEFT_SITE:-}/site.toml" ]; then
        set -- "$@" "--host=${WEFT_HOST:-localhost}"
    fi
fi
# Commands and compose files of 0.3.0 publish only UDP 4810 for the ledger. So a new site takes that
# port, unless WEFT_PEERS_PORT or a flag selects another one.
if [ "${1:-}" = up ] && [ -n "${WEFT_SITE:-}" ] && ! [ -e "$WEFT_SITE/site.toml" ]; then
    case "$*" in
    *--dir* | *--port* | *ports.peers*) ;;
    *) set -- "$@" "--set=ports.peers=${WEFT_PEERS_PORT:-4810}" ;;
    esac
fi
if [ "$(id -u)" -ne 0 ]; then
    exec /usr/local/bin/weft "$@"
fi
if [ "$(stat -c %u /data)" -ne "$user" ]; then
    chown -R "$user:$user" /data
fi
exec setpriv --reuid="$user" --regid="$user" --clear-groups --no-new-privs /usr/local/bin/weft "$@"
