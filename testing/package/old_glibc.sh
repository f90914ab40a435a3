#!/bin/sh
# A program with the linker flags of ./package starts when it is built with glibc 2.34, on x86-64.
#
#     sh testing/package/old_glibc.sh [SYSROOT]    by default, micromamba installs that glibc
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ $# -eq 0 ]; then
    micromamba create --quiet --yes --prefix "$work/old" --channel conda-forge sysroot_linux-64=2.34
fi
sysroot=$(realpath "${1:-$work/old/x86_64-conda-linux-gnu/sysroot}")
cd "$work"
ulimit -c 0

# The unwinder of this machine's gcc names a function of glibc 2.35, which only a panic calls.
mkdir bin
cat >bin/cc <<END
#!/bin/sh
exec $(command -v cc) --sysroot="$sysroot" -B"$sysroot/usr/lib64" -L"$sysroot/usr/lib64" \
    -Wl,--defsym=_dl_find_object=abort "\$@"
END
chmod +x bin/cc
PATH=$work/bin:$PATH
cat >version.rs <<'END'
extern "C" {
    fn gnu_get_libc_version() -> *const std::ffi::c_char;
}

fn main() {
    println!("{:?}", unsafe { std::ffi::CStr::from_ptr(gnu_get_libc_version()) });
}
END

flags=$(sh "$root/deploy/link_flags.sh" x86_64-unknown-linux-gnu cc .)
rustc version.rs $flags
[ "$(./version)" = '"2.34"' ] || { echo "expected a program that prints glibc 2.34" >&2 && exit 1; }
rustc version.rs $flags -C link-arg=-Wl,-z,pack-relative-relocs
if { ./version; } 2>/dev/null; then
    echo "$sysroot applies packed relocations; name an older glibc" >&2
    exit 1
fi
echo "a static program with glibc 2.34 starts, and would crash with packed relocations"
