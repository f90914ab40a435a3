#!/bin/sh
# Adds licence notices, URL and maintainer to a wheel: sh deploy/finish_wheel.sh WHEEL TARGET
#
# maturin takes these only from files among the sources, which a build does not change.
set -eu
here=$(dirname "$0")
url=$(sh "$here/origin.sh" url)
maintainer=$(sh "$here/origin.sh" maintainer)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The environment of client/python/maturin.sh, which has made the wheel.
tools=$here/../target/tools/maturin/bin
"$tools/pip" install --quiet --disable-pip-version-check 'wheel~=0.46'

"$tools/wheel" unpack --dest "$work/unpacked" "$1" >/dev/null
info=$(echo "$work"/unpacked/*/*.dist-info)
sh "$here/notices.sh" "$2" python >"$info/licenses/NOTICES.txt"
{
    echo "License-File: NOTICES.txt"
    [ -z "$url" ] || echo "Project-URL: Homepage, $url"
    [ -z "$maintainer" ] || echo "Maintainer-email: \"${maintainer% <*}\" <${maintainer#*<}"
} >"$work/fields"
sed "/^Metadata-Version:/r $work/fields" "$info/METADATA" >"$work/METADATA"
mv "$work/METADATA" "$info"
# The new name can list the platforms in another order.
rm "$1"
"$tools/wheel" pack --dest-dir "$(dirname "$1")" "$work"/unpacked/* >/dev/null
