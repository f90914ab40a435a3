#!/bin/sh
# Makes the Debian package: sh deploy/debian/build.sh CONTENTS FOLDER
#
# CONTENTS is the unpacked archive of ./package, with weft, NOTICES.txt and optionally weft-data.
set -eu
umask 022
program=$1/weft
data=$1/weft-data
[ -f "$data" ] || data=
here=$(dirname "$0")
url=$(sh "$here/../origin.sh" url)
maintainer=$(sh "$here/../origin.sh" maintainer)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"

# Debian's name for the processor in the ELF header of a file. The program may be for another one.
architecture_of() {
    case $(od -A n -j 18 -N 1 -t u1 "$1" | tr -d ' ') in
    40) echo armhf ;;
    62) echo amd64 ;;
    183) echo arm64 ;;
    *) dpkg --print-architecture ;;
    esac
}

architecture=$(architecture_of "$program")
if [ -n "$data" ] && [ "$(architecture_of "$data")" != "$architecture" ]; then
    echo "$data is not for $architecture; build it for the same target as $program" >&2
    exit 1
fi
install -D -m 755 "$program" "$root/usr/bin/weft"
units=$root/usr/lib/systemd/system
completions=$root/usr/share/bash-completion/completions
mkdir -p "$units" "$completions" "$root/usr/lib/sysusers.d" "$root/etc/weft" "$root/DEBIAN"
# In a unit, a single percent sign begins a specifier.
unit_url=$(echo "$url" | sed 's/%/%%/g')
for unit in weft-site.service weft-node.service weft-gateway.service weft-seller.service \
    ${data:+weft-data.service weft-forward@.service}; do
    sed 's|/usr/local/bin/weft|/usr/bin/weft|g' "$here/../$unit" >"$units/$unit"
    [ -z "$url" ] || sed -i "/^Description=/a Documentation=$unit_url" "$units/$unit"
done
users=$root/usr/lib/sysusers.d/weft.conf
echo 'u weft - "Weft site" /var/lib/weft-site' >"$users"
echo 'u weft-gateway - "Weft gateway" /var/lib/weft-gateway' >>"$users"
if [ -n "$data" ]; then
    install -m 755 "$data" "$root/usr/bin/weft-data"
    echo 'u weft-data - "Weft exporter" /var/lib/weft-data' >>"$users"
fi
echo 'source <(/usr/bin/weft completions bash)' >"$completions/weft"
install -D -m 644 "$1/NOTICES.txt" "$root/usr/share/doc/weft/copyright"
install -m 755 "$here/postinst" "$here/prerm" "$here/postrm" "$root/DEBIAN"

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$here/../../Cargo.toml")
cat >"$root/DEBIAN/control" <<END
Package: weft
Version: $version
Architecture: $architecture
Maintainer: ${maintainer:-unknown}
Installed-Size: $(du -sk "$root" | cut -f 1)
Recommends: ca-certificates
Section: net
Priority: optional
Description: feeless ledger for machines
 Site, node, gateway and command line of Weft. The services are installed,
 but not enabled. "weft up --service" starts a site.
 .
 The program weft is linked statically against the GNU C Library (LGPL-2.1+).
END
[ -z "$url" ] || echo "Homepage: $url" >>"$root/DEBIAN/control"
if [ -n "$data" ]; then
    # The newest version of its symbols, which can be older than the glibc of this machine.
    glibc=$(readelf --version-info "$data" | sed -n 's/.*Name: GLIBC_\(2[0-9.]*\).*/\1/p' |
        sort -V | tail -n 1)
    echo "Depends: libc6${glibc:+ (>= $glibc)}, libgcc-s1" >>"$root/DEBIAN/control"
fi
(cd "$root" && find usr -type f -exec md5sum {} + >DEBIAN/md5sums)
file=$2/weft_${version}_$architecture.deb
dpkg-deb --root-owner-group --build "$root" "$file" >/dev/null
echo "$file: $(wc -c <"$file") bytes"
