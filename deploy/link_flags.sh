#!/bin/sh
# Prints the flags with which rustc links a program statically against glibc.
#
#     sh deploy/link_flags.sh TARGET C_COMPILER FOLDER    keeps an object file in the folder
set -eu
target=$1
compiler=$2
mkdir -p "$3"
folder=$(cd "$3" && pwd)
source=$(dirname "$0")/static_names.c

# Whether an empty program links with these flags, and starts.
starts_with() (
    ulimit -c 0
    trap 'rm -f "$folder/probe"' EXIT
    echo 'fn main() {}' | rustc - -o "$folder/probe" "$@" && "$folder/probe"
)

# The name follows the content, so that Cargo links again after a change.
names=$folder/static_names-$(cksum <"$source" | cut -d ' ' -f 1).o
"$compiler" -fPIC -c "$source" -o "$names"
flags="-C target-feature=+crt-static -C link-arg=$names"

case $target in
x86_64-*)
    # Both options only shrink the file. GNU ld lacks the first. With the second and a glibc
    # before 2.36, the program links, but crashes at its start.
    for option in --icf=all -z,pack-relative-relocs; do
        candidate="$flags -C link-arg=-Wl,$option"
        # Unquoted: several words.
        if starts_with $candidate 2>/dev/null; then
            flags=$candidate
        fi
    done
    ;;
armv7-*)
    # Rust's own linker: a static program of this size from GNU ld 2.40 crashes at its start. Not on
    # aarch64, where lld hides an overflow of the offset table that GNU ld reports.
    lld=$(rustc --print target-libdir)/../bin/gcc-ld
    flags="$flags -C link-arg=-B$lld -C link-arg=-fuse-ld=lld"
    ;;
esac
echo "$flags"
