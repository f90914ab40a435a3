#!/bin/sh
# Builds the archive for firmware in target/tiny, writes it to FOLDER, and prints its path.
#
#     sh client/c/pack.sh FOLDER
#
# Needs Rust's libraries for the four targets, and ends with code 3 if one is missing.
set -eu
mkdir -p "${1:?name the folder for the archive}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
targets="thumbv6m-none-eabi thumbv7em-none-eabi thumbv7em-none-eabihf riscv32imc-unknown-none-elf"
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

for target in $targets; do
    if [ ! -d "$(rustc --print target-libdir --target "$target")" ]; then
        echo "Rust's libraries for $target are missing; run \`rustup target add $targets\`" >&2
        exit 3
    fi
done

rm -rf "$folder"
mkdir -p "$folder/examples"
for target in $targets; do
    cargo build --release --locked --manifest-path client/c/Cargo.toml --target-dir target/tiny \
        --target "$target"
    mkdir -p "$folder/lib/$target"
    cp "target/tiny/$target/release/libweft_client.a" "$folder/lib/$target"
done

cp -R client/c/archive/. client/c/include LICENSE "$folder"
cp -R client/c/examples/charging client/c/examples/sensor "$folder/examples"
# The libraries lack the feature `verify`.
rm "$folder/include/weft_verify.h"
for file in cmake/WeftConfigVersion.cmake idf_component.yml library.json; do
    fill VERSION "$version" <"client/c/archive/$file" | fill URL "$url" |
        fill NAME "${maintainer% <*}" | fill EMAIL "${email%>}" >"$folder/$file"
done
sh deploy/notices.sh "$targets" firmware >"$folder/NOTICES.txt"
tar -C target/tiny -czf "$out/$name.tar.gz" "$name"
echo "$out/$name.tar.gz"
