#!/bin/sh
# Builds the archive for firmware in target/tiny, writes it to FOLDER, and prints its path.
# The Arduino library goes to FOLDER too.
#
#     sh client/c/pack.sh FOLDER
#
# Needs Rust's libraries for the five targets, `ar` and Python, and ends with code 3 if one is missing.
set -eu
mkdir -p "${1:?name the folder for the archive}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
targets="thumbv6m-none-eabi thumbv7em-none-eabi thumbv7em-none-eabihf riscv32imc-unknown-none-elf"
all_targets="$targets wasm32-unknown-unknown"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
name=weft-tiny-$version
folder=target/tiny/$name
url=$(sh deploy/origin.sh url)
maintainer=$(sh deploy/origin.sh maintainer)
email=${maintainer#*<}

# fill KEY VALUE: replaces @KEY@ in its input. Without a value, it drops the line.
fill() {
    if [ -n "$2" ]; then
        sed "s/@$1@/$(echo "$2" | sed 's,[&/],\\&,g')/"
    else
        sed "/@$1@/d"
    fi
}

# isolate FROM TO: copies a library, and hides all symbols but weft_*. Rust's own memcpy and
# arithmetic would otherwise replace those of the firmware.
isolate() {
    tools=$(rustc --print target-libdir)/../bin
    object=$(dirname "$1")/weft_client.o
    roots=$(sed -n 's/^[a-z].*[ *]\(weft_[a-z0-9_]*\)(.*/-u \1/p' client/c/include/*.h)
    # With --unique, the linker of the firmware can still drop each function.
    "$tools/rust-lld" -flavor gnu --relocatable --unique --gc-sections $roots "$1" -o "$object"
    # GNU ld warns if only some objects have a note on the stack, and those of newlib have none.
    LD_LIBRARY_PATH=$(rustc --print sysroot)/lib "$tools/rust-objcopy" --wildcard \
        --keep-global-symbol='weft_*' --remove-section=.note.GNU-stack \
        --remove-section='.llvm*' --strip-debug "$object"
    ar crs "$2" "$object"
}

# The ar of macOS has no such option, and cannot index these objects.
for tool in ar python3; do
    if ! $tool --version >/dev/null 2>&1; then
        echo "the archive for firmware needs $tool; install GNU binutils and Python" >&2
        exit 3
    fi
done
for target in $all_targets; do
    if [ ! -d "$(rustc --print target-libdir --target "$target")" ]; then
        echo "Rust's libraries for $target are missing; run \`rustup target add $all_targets\`" >&2
        exit 3
    fi
done

rm -rf "$folder"
mkdir -p "$folder/examples"
for target in $targets; do
    cargo build --release --locked --manifest-path client/c/Cargo.toml --target-dir target/tiny \
        --target "$target"
    mkdir -p "$folder/lib/$target"
    isolate "target/tiny/$target/release/libweft_client.a" "$folder/lib/$target/libweft_client.a"
done

cp -R client/c/archive/. client/c/include LICENSE "$folder"
cp -R client/c/examples/charging client/c/examples/esp-idf client/c/examples/sensor \
    "$folder/examples"
sh client/c/generate.sh "$folder/src/weft_client.c"
# The libraries lack the feature `verify`.
rm "$folder/include/weft_verify.h"
for file in cmake/WeftConfigVersion.cmake idf_component.yml library.json; do
    fill VERSION "$version" <"client/c/archive/$file" | fill URL "$url" |
        fill NAME "${maintainer% <*}" | fill EMAIL "${email%>}" >"$folder/$file"
done
sh deploy/notices.sh "$all_targets" firmware >"$folder/NOTICES.txt"
tar -C target/tiny -czf "$out/$name.tar.gz" "$name"

arduino=target/tiny/Weft
rm -rf "$arduino"
cp -R client/c/arduino "$arduino"
cp -R "$folder/src" "$folder/LICENSE" "$folder/NOTICES.txt" "$arduino"
cp "$folder"/include/*.h "$arduino/src"
cp client/c/examples/esp-idf/partitions.csv "$arduino/examples/Thermometer"
# Arduino requires a URL, and a name with an email address. The domain .invalid belongs to nobody.
fill VERSION "$version" <client/c/arduino/library.properties |
    fill URL "${url:-https://weft.invalid/}" |
    fill MAINTAINER "${maintainer:-The Weft project <weft@weft.invalid>}" \
        >"$arduino/library.properties"
python3 -m zipfile --create "$out/weft-arduino-$version.zip" "$arduino"
echo "$out/$name.tar.gz"
