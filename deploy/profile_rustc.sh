#!/bin/sh
# Wraps the compiler for build_program.sh, because Cargo cannot pass flags to single packages.
#
# WEFT_BUILD_STEP is `instrumented` or `optimised`. The second step reads WEFT_BUILD_PROFILE, and
# links the program with WEFT_BUILD_FLAGS.
set -eu

# Build scripts and macros have no target, and the queries of Cargo have no name.
case " $* " in
*" --crate-name ___ "*) exec "$@" ;;
*" --crate-name "*" --target "*) ;;
*) exec "$@" ;;
esac
crate=${3:-}

# Code that the training never runs is optimised for size. These packages have a variant for each
# kind of processor, or are loops that the training leaves out, so they get no profile.
case $crate in
weft_mldsa | weft_pow | libcrux_* | blake2 | keccak | sha2 | sha3 | memchr | simdutf8) ;;
age | chacha20* | poly1305 | rand_chacha | ppv_lite86 | salsa20 | scrypt | wasmi* | zlib_rs) ;;
*)
    if [ "$WEFT_BUILD_STEP" = instrumented ]; then
        set -- "$@" -C profile-generate -C llvm-args=-runtime-counter-relocation
    else
        set -- "$@" -C profile-use="$WEFT_BUILD_PROFILE"
    fi
    # Counters in a mapped file cannot record values, such as the targets of calls.
    set -- "$@" -C llvm-args=-disable-vp
    ;;
esac
[ "$WEFT_BUILD_STEP" = optimised ] || exec "$@"

set -- "$@" -C embed-bitcode=yes
case $crate in
weft) link=$WEFT_BUILD_FLAGS ;;
weft_bench) link= ;;
# Only bitcode, because LTO generates the machine code.
*) exec "$@" -C linker-plugin-lto ;;
esac
# LTO optimises all libraries at the level of the program, which is "s" in Cargo.toml. The few
# functions of the program itself then differ from those of the profile.
# Unquoted: several words.
exec "$@" -C lto=thin -C opt-level=3 -C llvm-args=-no-pgo-warn-mismatch $link
