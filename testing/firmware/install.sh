#!/bin/sh
# Installs the tools of run.sh that this machine lacks: compilers and CMake from Debian, and the
# emulators in DIR/bin.
#
#     sh testing/firmware/install.sh DIR
set -eu
mkdir -p "$1/bin"
dir=$(cd "$1" && pwd)

say() {
    printf 'firmware: %s\n' "$*" >&2
}

has() {
    command -v "$1" >/dev/null 2>&1
}

if ! has cmake || ! has make || ! has arm-none-eabi-gcc || ! has riscv64-unknown-elf-gcc ||
    ! has xtensa-lx106-elf-gcc || ! has arduino-builder ||
    [ ! -f "$(arm-none-eabi-gcc -print-file-name=nano.specs)" ] ||
    [ ! -f /usr/lib/xtensa-lx106-elf/lib/libc.a ]; then
    install="apt-get install --yes --no-install-recommends"
    install="$install cmake make gcc-arm-none-eabi gcc-riscv64-unknown-elf libnewlib-arm-none-eabi"
    install="$install gcc-xtensa-lx106 picolibc-xtensa-lx106-elf arduino-builder"
    if ! has apt-get || [ "$(id -u)" -ne 0 ]; then
        say "system packages are missing; on Debian: sudo $install"
        exit 1
    fi
    say "$install"
    apt-get update --quiet --quiet
    # Unquoted: several words.
    DEBIAN_FRONTEND=noninteractive $install >/dev/null
fi

# Unpacked, because an installation removes a qemu-utils of another version.
PATH=$PATH:$dir/bin
if ! has qemu-system-arm || ! has qemu-system-riscv32 || ! has qemu-system-xtensa; then
    if ! has apt-get; then
        say "qemu-system-arm, -riscv32 and -xtensa are needed; please install them"
        exit 1
    fi
    say "unpack QEMU into $dir/qemu"
    [ "$(id -u)" -ne 0 ] || apt-get update --quiet --quiet
    wanted="qemu-system-arm qemu-system-misc"
    # Unquoted: several words. The simulation also lists the missing libraries.
    plan=$(apt-get install --simulate --no-install-recommends $wanted)
    mkdir -p "$dir/qemu"
    cd "$dir/qemu"
    apt-get download --quiet --quiet $wanted $(echo "$plan" | sed -n 's/^Inst \(lib[^ ]*\).*/\1/p')
    for package in *.deb; do
        dpkg -x "$package" . && rm "$package"
    done
    libraries=$(echo "$PWD"/usr/lib/*-linux-gnu* "$PWD"/lib/*-linux-gnu* | tr ' ' :)
    for program in qemu-system-riscv32 qemu-system-arm qemu-system-xtensa; do
        printf '#!/bin/sh\nLD_LIBRARY_PATH="%s" exec "%s" "$@"\n' \
            "$libraries" "$PWD/usr/bin/$program" >"$dir/bin/$program"
        chmod +x "$dir/bin/$program"
    done
fi
