#!/usr/bin/env bash
# Wraps the compiler, because a profile of Cargo cannot tell a library from its unit tests. These
# contain the whole library, and optimising it a second time takes minutes.
#
# Bash, because dash drops variables such as CARGO_BIN_EXE_weft-bench.
case " $* " in
*" --crate-name weft_sim_network "*" --test "*) exec "$@" -C opt-level=0 ;;
# Inlining alone halves the time of these tests, and adds none to their build.
*" --crate-name weft_core "*" --test "*)
    exec "$@" -C opt-level=0 \
        -C 'passes=function(sroa) cgscc(inline,function(sroa,early-cse,simplifycfg)) globaldce'
    ;;
*) exec "$@" ;;
esac
