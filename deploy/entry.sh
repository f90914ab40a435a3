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
if [ "$(id -u)" -ne 0 ]; then
    exec /usr/local/bin/weft "$@"
fi
if [ "$(stat -c %u /data)" -ne "$user" ]; then
    chown -R "$user:$user" /data
fi
exec setpriv --reuid="$user" --regid="$user" --clear-groups --no-new-privs /usr/local/bin/weft "$@"
