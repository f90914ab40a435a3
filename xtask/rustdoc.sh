#!/usr/bin/env bash
# Wraps rustdoc, so that it runs its lints and writes no pages, which would take most of its time.
# The option is unstable. Setting the variable for Cargo would make it build libraries again.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --check
