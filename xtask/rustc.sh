#!/usr/bin/env bash
# Wraps the compiler, and leaves the unit tests of the simulator unoptimised. They run for seconds,
# and optimising the library a second time for them takes minutes. A profile of Cargo cannot tell a
# library from its unit tests.
#
# Bash, because dash drops variables such as CARGO_BIN_EXE_weft-bench.
case " $* " in
*" --crate-name weft_simulations "*" --test "*) exec "$@" -C opt-level=0 ;;
*) exec "$@" ;;
esac
