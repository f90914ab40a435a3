# The commands of a printed story, for bash. Each machine is a network namespace with a home folder.
# The switches have a namespace too, so no packet leaves the lab.

# machine NAME ADDRESS: adds a machine to the switch.
machine() {
    mkdir -p "$1" &&
        ip netns add "$1" &&
        ip link add "$1" type veth peer name eth0 netns "$1" &&
        ip link set "$1" master switch up &&
        ip -n "$1" link set lo up &&
        ip -n "$1" link set eth0 up &&
        address "$1" "$2"
}

# address NAME ADDRESS: replaces the address of a machine.
address() {
    ip -n "$1" address flush dev eth0 && ip -n "$1" address add "$2/24" dev eth0
}

# network NAME SWITCH: moves a machine to `switch` or to `island`, which have no line between them.
network() {
    ip link set "$1" master "$2"
}

# become NAME COMMAND..: replaces this shell with a command on a machine.
become() {
    cd "$1" && exec nsenter "--net=/run/netns/$1" env -i HOME="$PWD/home" PATH="$PATH" \
        LD_PRELOAD="$PWD/../clock.so" TEST_CLOCK="$PWD/../clock" "${@:2}"
}

# at NAME COMMAND..: runs a command on a machine.
at() (become "$@")

# up NAME OPTION..: starts the site of a machine, and waits until it is ready.
up() {
    : >"$1.out"
    become "$1" weft up --json "${@:2}" >"$1.out" 2>>"$1.log" </dev/null &
    echo $! >"$1.pid"
    while kill -0 $! && ! grep -q '"ready"' "$1.out"; do sleep 0.1; done
    grep -q '"ready"' "$1.out"
}

# down NAME SIGNAL: ends the site of a machine.
down() {
    kill "-$2" "$(cat "$1.pid")"
    wait "$(cat "$1.pid")"
}

# skip SECONDS: lets that time pass at once on all machines (testing/year/clock.c).
skip() {
    python3 -c 'import mmap, sys
with open("clock", "r+b") as file:
    memoryview(mmap.mmap(file.fileno(), 0)).cast("q")[1] += int(sys.argv[1]) * 10**9' "$1"
}
