# The commands of a printed story, for bash. Each machine is a network namespace with a home folder.
# The switches have a namespace too, so no packet leaves the lab.

# machine NAME ADDRESS: adds a machine to the switch. Its home has a disk of its own.
machine() {
    mkdir -p "$1/home" &&
        mount -t tmpfs -o size=16g,mode=700 tmpfs "$1/home" &&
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

# remote NAME ADDRESS OTHER: gives a machine a further address, outside of the subnet of OTHER.
remote() {
    ip -n "$1" address replace "$2/32" dev eth0 && ip -n "$3" route replace "$2" dev eth0
}

# network NAME SWITCH: moves a machine to `switch` or to `island`, which have no line between them.
network() {
    ip link set "$1" master "$2"
}

# fill NAME PERCENT: leaves that share of a machine's disk free. The disk shrinks, to save memory.
fill() {
    [ "$2" = 0 ] || fallocate --length 300M "$1/home/filler" || return
    # It fails if the site has written meanwhile.
    for _ in {1..20}; do
        local used=$(($(stat -f -c '%b - %f' "$1/home")))
        mount -o "remount,nr_blocks=$((used * 100 / (100 - $2)))" --options-mode ignore \
            "$1/home" && return
    done
}

# unfill NAME: gives a machine its space back.
unfill() {
    mount -o remount,size=16g --options-mode ignore "$1/home" && rm -f "$1/home/filler"
}

# wipe NAME: empties the home of a machine. Its purchases stay, as from a backup of their own.
wipe() {
    find "$1/home" -mindepth 1 ! -path '*/share/weft/market*' '(' ! -type d -o -empty ')' -delete
}

# phone NAME: starts a webhook on port 9000 of a machine, which writes its reports to NAME.phone.
phone() {
    : >"$1.phone"
    nsenter "--net=/run/netns/$1" python3 bin/phone.py 9000 "$1.phone" >/dev/null 2>&1 </dev/null &
    until nsenter "--net=/run/netns/$1" bash -c ': </dev/tcp/127.0.0.1/9000' 2>/dev/null; do
        kill -0 $! && sleep 0.1 || return
    done
}

# become NAME COMMAND..: replaces this shell with a command on a machine.
become() {
    local clock=clock
    [ ! -e "$1.clock" ] || clock=$1.clock
    cd "$1" && exec nsenter "--net=/run/netns/$1" env -i HOME="$PWD/home" PATH="$PATH" \
        LD_PRELOAD="$PWD/../clock.so" TEST_CLOCK="$PWD/../$clock" "${@:2}"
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
for name in sys.argv[2:]:
    with open(name, "r+b") as file:
        memoryview(mmap.mmap(file.fileno(), 0)).cast("q")[1] += int(sys.argv[1]) * 10**9' \
        "$1" *clock
}

# set_clock NAME SECONDS synchronised|free: makes the clock of a machine wrong by that much.
# The first call applies only to programs that start later.
set_clock() {
    [ -e "$1.clock" ] || cp clock "$1.clock" || return
    python3 -c 'import mmap, sys
with open(sys.argv[1], "r+b") as file:
    offsets = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
offsets[2] = 1
offsets[0] = int(sys.argv[2]) * 10**9
offsets[2] = sys.argv[3] == "free"' "$1.clock" "$2" "$3"
}
