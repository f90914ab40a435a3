#!/bin/sh
# Builds the program of ./package, and copies it into a folder.
#
#     sh deploy/build_program.sh [OPTION..] FOLDER
#
#     --plain                builds once, without a profile
#     --cross TRIPLE PREFIX  builds for another machine with PREFIX-gcc, and so without a profile
#     --bench                also builds weft-bench, in the same way
#     --symbols              keeps the symbols, for a profiler
#
# The build has three steps: an instrumented program, a training run that records a profile, and
# the program that is optimised with that profile and thin LTO (docs/decisions/build.md). A build
# that was stopped continues at the package or the training that it had reached.
set -eu

say() {
    printf 'package: %s\n' "$*" >&2
}

usage() {
    say "usage: sh $0 [--plain] [--cross TRIPLE PREFIX] [--bench] [--symbols] FOLDER"
    exit 2
}

is_plain=false
triple=
prefix=
programs=weft
flags="-C strip=symbols"
while [ $# -gt 1 ]; do
    case $1 in
    --plain) is_plain=true ;;
    --bench) programs="weft weft-bench" ;;
    --symbols) flags= ;;
    --cross)
        [ $# -gt 3 ] || usage
        triple=$2 prefix=$3
        shift 2
        ;;
    *) usage ;;
    esac
    shift
done
case ${1:--} in -*) usage ;; esac
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
. xtask/env.sh

target_dir=${CARGO_TARGET_DIR:-target}
system=${triple:-$(rustc --print host-tuple)}
libraries=$(rustc --print target-libdir)
profdata=$libraries/../bin/llvm-profdata
features=
exe=
case $system in
*-linux-gnu*)
    static=$(sh deploy/link_flags.sh "$system" "${prefix:+$prefix-g}cc" "$target_dir/$triple")
    flags="$flags $static"
    # Without PKCS #11: a static program cannot load a module.
    features=--no-default-features
    ;;
*-windows-*) exe=.exe ;;
esac

# Prints why this build gets no profile, if that is so.
obstacle() {
    if $is_plain; then
        echo "--plain was passed"
    elif [ -n "$triple" ]; then
        echo "the training cannot run a program for $triple"
    elif [ "$(uname -s)" != Linux ]; then
        echo "the training needs Linux"
    elif ! ls "$libraries"/libprofiler_builtins-* >/dev/null 2>&1; then
        echo "this Rust compiler cannot record a profile"
    elif ! sh xtask/setup.sh profile >&2 || [ ! -x "$profdata" ]; then
        echo "llvm-profdata is missing; run \`rustup component add llvm-tools\` for it"
    fi
}

cause=$(obstacle)
if [ -n "$cause" ]; then
    say "building without profile-guided optimisation, because $cause"
    # Unquoted: several words.
    build="--release --locked ${triple:+--target $triple} $features"
    cargo rustc $build --package weft --bin weft -- $flags
    [ "$programs" = weft ] || cargo build $build --package weft-bench
    for program in $programs; do
        cp "$target_dir/$triple/release/$program$exe" "$out"
    done
    exit
fi

mkdir -p "$target_dir/profiled"
work=$(cd "$target_dir/profiled" && pwd)

# build STEP PROGRAM..: a profile finds functions by their symbols, which follow from the settings
# and features of Cargo. So these are the same in both steps, and only the wrapper tells them apart.
build() {
    step=$1
    shift
    # Unquoted: several words.
    RUSTC_WRAPPER=$PWD/deploy/profile_rustc.sh WEFT_BUILD_STEP=$step WEFT_BUILD_FLAGS=$flags \
        WEFT_BUILD_PROFILE=$work/weft.profdata \
        cargo build --release --locked --target "$system" --target-dir "$work/$step" $features \
        --package weft --package weft-bench $(printf -- '--bin %s ' "$@")
}

say "step 1 of 3: building the instrumented program"
build instrumented weft weft-bench

# A new profile would make cargo build step 3 again from its start.
instrumented=$work/instrumented/$system/release
if newer=$(find "$instrumented/weft" "$instrumented/weft-bench" deploy/train.sh \
    -newer "$work/weft.profdata" 2>/dev/null) && [ -z "$newer" ]; then
    say "step 2 of 3: keeping the profile of the last training"
else
    say "step 2 of 3: training"
    rm -rf "$work/training"
    mkdir "$work/training"
    # The benchmarks kill their processes, so the counters live in a mapped file (%c). All processes
    # of a program share one (%m).
    LLVM_PROFILE_FILE=$work/training/%m%c.profraw sh deploy/train.sh "$instrumented" "$work/training"
    "$profdata" merge --output "$work/training/merged" "$work"/training/*.profraw
    mv "$work/training/merged" "$work/weft.profdata"
fi

say "step 3 of 3: building the program with the profile"
# Unquoted: several words.
build optimised $programs
for program in $programs; do
    cp "$work/optimised/$system/release/$program" "$out"
done
