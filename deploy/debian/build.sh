#!/bin/sh
# Makes the Debian package of a program: sh deploy/debian/build.sh PROGRAM FOLDER [WEFT_DATA]
set -eu
umask 022
program=$1
data=${3:-}
here=$(dirname "$0")
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"

install -D -m 755 "$program" "$root/usr/bin/weft"
units=$root/usr/lib/systemd/system
completions=$root/usr/share/bash-completion/completions
mkdir -p "$units" "$completions" "$root/usr/lib/sysusers.d" "$root/etc/weft" "$root/DEBIAN"
for unit in weft-node.service weft-gateway.service ${data:+weft-data.service weft-forward@.service}; do
    sed 's|/usr/local/bin/weft|/usr/bin/weft|g' "$here/../$unit" >"$units/$unit"
done
users=$root/usr/lib/sysusers.d/weft.conf
echo 'u weft-gateway - "Weft gateway" /var/lib/weft-gateway' >"$users"
if [ -n "$data" ]; then
    install -s -m 755 "$data" "$root/usr/bin/weft-data"
    echo 'u weft-data - "Weft exporter" /var/lib/weft-data' >>"$users"
fi
"$program" completions bash >"$completions/weft"
install -D -m 644 "$here/../../LICENSE" "$root/usr/share/doc/weft/copyright"
install -m 755 "$here/postinst" "$here/prerm" "$root/DEBIAN"

version=$("$program" --version | cut -d ' ' -f 2)
architecture=$(dpkg --print-architecture)
cat >"$root/DEBIAN/control" <<END
Package: weft
Version: $version
Architecture: $architecture
Maintainer: The Weft maintainers
Installed-Size: $(du -sk "$root" | cut -f 1)
Recommends: ca-certificates
Section: net
Priority: optional
Homepage: https://github.com/weft-ledger/weft
Description: feeless ledger for machines
 Node, gateway and command line of Weft. The services are installed, but
 not enabled.
 .
 The program weft is linked statically against the GNU C Library (LGPL-2.1+).
END
if [ -n "$data" ]; then
    glibc=$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)
    echo "Depends: libc6 (>= $glibc), libgcc-s1" >>"$root/DEBIAN/control"
fi
file=$2/weft_${version}_$architecture.deb
dpkg-deb --root-owner-group --build "$root" "$file" >/dev/null
echo "$file: $(wc -c <"$file") bytes"
