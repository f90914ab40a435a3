#!/bin/sh
# Prints the licence notices of the libraries in a package.
#
#     sh deploy/notices.sh TARGET PART..
#
# TARGET is one or more triples of Rust. The parts are weft, weft-data, python, npm, firmware, and
# glibc for a static program. Each part counts with all its features. The texts come from the
# sources of the libraries, including their bundled C code. A missing text is an error.
set -eu
cd "$(dirname "$0")/.."
export LC_ALL=C
# Unquoted: several words.
targets=$(printf ' --target %s' ${1:?name a target and the parts})
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    printf 'notices: %s\n' "$*" >&2
    exit 1
}

print_heading() {
    printf '\n======== %s\n\n' "$*"
}

# Prints `NAME vVERSION LICENCE` for each linked package. Our own also have their folder.
list_linked() {
    cargo tree --quiet --locked --color never --all-features --edges normal,no-proc-macro \
        --prefix none --format '{p} {l}' "$@"
}

list_part() {
    case $1 in
    weft)
        list_linked $targets --package weft
        # The program embeds these modules for the explorer.
        list_linked --target wasm32-unknown-unknown --package weft-verifier --package weft-js
        ;;
    weft-data) list_linked $targets --manifest-path tools/data/Cargo.toml ;;
    python) list_linked $targets --package weft-python ;;
    npm) list_linked $targets --package weft-js ;;
    firmware) list_linked $targets --manifest-path client/c/Cargo.toml ;;
    glibc) ;;
    *) fail "unknown part \`$1\`; write weft, weft-data, python, npm, firmware or glibc" ;;
    esac
}

# enter_sources NAME VERSION
enter_sources() {
    registries=${CARGO_HOME:-$HOME/.cargo}/registry/src
    for folder in "$registries"/*/"$1-$2" vendor/"$1-$2" vendor/"$1"; do
        if [ -d "$folder" ]; then
            cd "$folder"
            return
        fi
    done
    fail "cannot find the sources of $1 $2; run \`cargo fetch\`"
}

find_licence_files() {
    find . -type f ! -name '*.rs' \( -iname 'licen[cs]e*' -o -iname 'copying*' \
        -o -iname 'copyright*' -o -iname 'notice*' -o -ipath '*/licenses/*' \) | sort
}

# print_once LIBRARY FILE: hundreds of libraries have the same text, so later ones name the first.
print_once() {
    first=$work/$(cksum <"$2")
    if [ -f "$first" ]; then
        read -r place <"$first"
        echo "---- $2: the same text as $place"
    else
        echo "$2 of $1" >"$first"
        printf '%s\n\n%s\n\n' "---- $2" "$(cat "$2")"
    fi
}

# Prints the opening comment of each source file that has a copyright line there.
print_source_headers() {
    find . -type f \( -name '*.c' -o -name lib.rs \) | sort | while read -r file; do
        header=$(sed -n -e '1{/^\/\*/!q;}' -e p -e '/\*\//q' "$file")
        case $header in
        *Copyright*) printf '%s\n\n%s\n\n' "---- ${file#./}" "$header" ;;
        esac
    done
}

# print_without_file NAME LICENCE
print_without_file() {
    headers=$(print_source_headers)
    case "$1 $2" in
    *' AND '*) fail "$1 has no file for its licences $2; add a rule for it to $0" ;;
    *Apache-2.0*) echo "Used under the Apache License 2.0, whose text is above." ;;
    *' 0BSD') echo "This licence requires no notice." ;;
    'alloc-stdlib '*) echo "A part of the project alloc-no-stdlib, whose notice is above." ;;
    'cookie-factory MIT')
        echo "Copyright 2017-2023 Geoffroy Couprie. The text of its licence is that of nom, below."
        ;;
    *) [ -n "$headers" ] || fail "$1 has no text of its licence $2; add a rule for it to $0" ;;
    esac
    printf '%s\n' "$headers"
}

# print_library NAME VERSION LICENCE
print_library() (
    print_heading "$1 $2 ($3)"
    enter_sources "$1" "$2"
    files=$(find_licence_files)
    if [ -z "$files" ]; then
        print_without_file "$1" "$3"
        return
    fi
    echo "$files" | while read -r file; do
        print_once "$1 $2" "${file#./}"
    done
)

print_rust() {
    print_heading "The standard library of $(rustc --version)"
    echo "Copyright The Rust Project Developers. Used under the Apache License 2.0."
    for folder in "$(rustc --print sysroot)"/share/doc/rust*; do
        [ -f "$folder/COPYRIGHT-library.html" ] || continue
        sed -E -e 's/<[^>]*>//g; s/^ +//' -e 's/&(#60|lt);/</g; s/&(#62|gt);/>/g' \
            -e "s/&#34;/\"/g; s/&#39;/'/g" -e 's/&(#38|amp);/\&/g' \
            "$folder/COPYRIGHT-library.html" | cat -s
        # That page only names the licences of Rust's own files.
        (cd "$folder/licenses" && cat BSD-2-Clause.txt LLVM-exception.txt MIT.txt Unicode-3.0.txt)
        return
    done
    echo "notices: this Rust lacks the notices of its own libraries; use rustup for a release" >&2
}

print_glibc() {
    print_heading "The GNU C Library (LGPL-2.1-or-later)"
    system=$(. /etc/os-release && echo "$PRETTY_NAME")
    cat <<END
The program weft is linked statically against the GNU C Library of
$system, which publishes the sources of that library.
To link against another version, run ./package in the sources of Weft.

END
    if [ -f /usr/share/doc/libc6/copyright ]; then
        cat /usr/share/doc/libc6/copyright /usr/share/common-licenses/LGPL-2.1
    elif [ -d /usr/share/licenses/glibc ]; then
        cat /usr/share/licenses/glibc/*
    else
        cat /usr/share/licenses/spdx/LGPL-2.1-or-later.txt ||
            fail "cannot find the licence of glibc; copy it to /usr/share/licenses/glibc/"
    fi
}

for part in "$@"; do
    list_part "$part"
done >"$work/linked"
sed -e '/^weft[ -]/d' -e '/^$/d' -e 's/ (\*)$//' "$work/linked" | sort -u >"$work/libraries"

echo "Licence notices of Weft, and of the libraries that this package can contain."
print_heading "Weft (Apache-2.0)"
cat LICENSE
while read -r name version licence; do
    print_library "$name" "${version#v}" "$licence"
done <"$work/libraries"
print_rust
case " $* " in
*' glibc '*) print_glibc ;;
esac
