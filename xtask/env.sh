# Environment of the compiler for ./check, ./dev and ./package, which source this file.

# With huge pages, rustc takes a tenth less time for large packages. Its allocator warns on a
# system without them.
if [ -d /sys/kernel/mm/transparent_hugepage ]; then
    export MALLOC_CONF="${MALLOC_CONF-thp:always,metadata_thp:always}"
fi
