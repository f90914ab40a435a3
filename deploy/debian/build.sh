#!/bin/sh
# Makes the Debian package of a program: sh deploy/debian/build.sh PROGRAM FOLDER
set -eu
umask 022
program=$1
here=$(dirname "$0")
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"

install -D -m 755 "$program" "$root/usr/bin/weft"
units=$root/usr/lib/systemd/system
completions=$root/usr/share/bash-completion/completions
mkdir -p "$units" "$completions" "$root/usr/lib/sysusers.d" "$root/etc/weft" "$root/DEBIAN"
for unit in weft-node.service weft-gateway.service; do
    sed 's|/usr/local/bin/weft|/usr/bin/weft|g' "$here/../$unit" >"$units/$unit"
done
echo 'u weft-gateway - "Weft gateway" /var/lib/weft-gateway' >"$root/usr/lib/sysusers.d/weft.conf"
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
 Node, gateway and command line of Weft. The services weft-node and
 weft-gateway are installed, but not enabled.
 .
 The program is linked statically against the GNU C Library (LGPL-2.1+).
END
file=$2/weft_${version}_$architecture.deb
dpkg-deb --root-owner-group --build "$root" "$file" >/dev/null
echo "$file: $(wc -c <"$file") bytes"
