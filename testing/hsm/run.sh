#!/bin/sh
# Shows that a validator, a gateway, `weft send` and an agent sign through PKCS #11. First installs
# the missing tools, and builds the software token kryoptic.
#
#     sh testing/hsm/run.sh              builds and uses target/release/weft
#     WEFT=FILE sh testing/hsm/run.sh    with another build
#
# HSM_DIR is the folder of the token's library (default target/hsm). The nodes use the ports from
# BASE_PORT (default 24265) to 101 above it.
#
# Only in ./check --release: the token needs OpenSSL 3.5 and a build of its own.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
hsm=${HSM_DIR:-$root/target/hsm}
port=${BASE_PORT:-24265}

sh "$here/install.sh" "$hsm"
module=$(realpath "$hsm/libkryoptic_pkcs11.so")
openssl=$(realpath "$hsm")/openssl/lib
[ -n "${WEFT:-}" ] || (cd "$root" && cargo build --release --package weft)
program=$(realpath "${WEFT:-$root/target/release/weft}")

work=$(mktemp -d)
started=
finish() {
    code=$?
    # Unquoted: several words.
    [ -z "$started" ] || kill $started 2>/dev/null || true
    wait
    if [ "$code" -eq 0 ]; then rm -r "$work"; else echo "hsm: FAILED; logs are in $work" >&2; fi
}
trap finish EXIT
trap 'exit 1' INT TERM
cd "$work"
unset WEFT_KEY STATE_DIRECTORY
export XDG_CONFIG_HOME="$work" KRYOPTIC_CONF="$work/token.conf" WEFT_NODE="http://127.0.0.1:$port"

weft() {
    timeout 120 "$program" "$@"
}

# uri OBJECT [PIN-SOURCE]
uri() {
    echo "pkcs11:token=weft%20test;object=$1?module-path=$module&pin-source=${2:-$work/pin}"
}

# expect TEXT FILE: fails unless the file contains the text.
expect() {
    grep -qF -- "$1" "$2" || { echo "hsm: expected \"$1\" in:" >&2 && cat "$2" >&2 && exit 1; }
}

# fails CODE TEXT ARGUMENTS: runs weft, which must end with this exit code and this error.
fails() {
    wanted=$1 text=$2 actual=0
    shift 2
    weft "$@" >failed.log 2>&1 || actual=$?
    echo "exit code $actual" >>failed.log
    expect "$text" failed.log
    expect "exit code $wanted" failed.log
}

# start NAME ARGUMENTS: runs weft in the background, and writes its first line to NAME.json.
start() {
    name=$1
    shift
    mkfifo "$name.out"
    "$program" --json "$@" >"$name.out" 2>"$name.log" &
    started="$started $!"
    timeout 60 head -n 1 "$name.out" >"$name.json"
    expect ready "$name.json"
}

# tool ARGUMENTS: runs the tool of OpenSC, which would load an older OpenSSL before the module.
tool() {
    LD_LIBRARY_PATH=$openssl pkcs11-tool --module "$module" "$@" >tool.log 2>&1 ||
        { cat tool.log >&2 && exit 1; }
}

printf '[[slots]]\nslot = 1\ndbtype = "sqlite"\ndbargs = "%s"\n' "$work/token.sql" >token.conf
(umask 077 && printf '24681357\r\n' >pin && echo 11111111 >wrong-pin)
tool --init-token --label 'weft test' --so-pin 12345678
tool --init-pin --login --so-pin 12345678 --new-pin 24681357
for name in node gateway account; do weft key new "$(uri $name)" >/dev/null; done
weft key new --scheme ml-dsa-65 "$(uri strong)" >strong.txt
expect ml-dsa-65 strong.txt
tool --login --pin 24681357 --list-objects --type privkey
grep -c 'always sensitive, never extractable' tool.log >count.txt || true
expect 4 count.txt
echo "keys      4 generated in the token, never extractable"

fails 2 'already has an object' key new "$(uri node)"
fails 2 'does not reveal' key show --secret "$(uri node)"
fails 2 'rejects the PIN' address --key "$(uri node "$work/wrong-pin")"
fails 2 'needs a PIN' address --key "pkcs11:object=node?module-path=$module"
fails 2 'no private ML-DSA key' address --key "$(uri other)"
fails 1 'no token matches' address --key "pkcs11:token=other;object=node?module-path=$module"
(export CREDENTIALS_DIRECTORY="$work" && weft address --key "$(uri node credential:pin)" >/dev/null)
tries=0
until weft address --key "$(uri node "$work/wrong-pin")" 2>&1 | grep -q 'one try left'; do
    tries=$((tries + 1))
    [ "$tries" -lt 20 ] || { echo "hsm: a command has used the final try" >&2 && exit 1; }
done
fails 2 WEFT_PIN_FINAL_TRY address --key "$(uri node)"
(export WEFT_PIN_FINAL_TRY=1 && weft address --key "$(uri node)" >/dev/null)
echo "errors    final try, wrong PIN, no PIN, unknown key, unknown token, existing key"

weft init --nodes 1 --out net --base-port "$port" --work-bits 4 >/dev/null
start first node --config net/node0.toml
weft init --join net/genesis.toml --peer "$(jq -r .peer first.json)" --out second \
    --set "api.listen=127.0.0.1:$((port + 1))" \
    --set "p2p.listen=127.0.0.1:$((port + 101))" >/dev/null
rm second/node.key second/node.pub
fails 2 'rejects the PIN' node --config second/node.toml \
    --set "node.key_file=$(uri node "$work/wrong-pin")"
start second node --config second/node.toml --set "node.key_file=$(uri node)"
weft key public "$(uri node)" --out second/node.pub >/dev/null
weft committee add second/node.pub --key net/node0/node.key --yes >committee.txt 2>&1
# From here on, no commit is final without a checkpoint that the token signed.
expect '2 validators, 2 needed' committee.txt
export WEFT_NODE="http://127.0.0.1:$((port + 1))"
weft faucet --key "$(uri account)" --faucet-key net/faucet.key >/dev/null 2>&1
echo "node      signs handshakes and checkpoints as one of 2 needed validators"

receiver=$(weft address --key net/demo1.key)
weft --json send "$receiver" 1500 --key "$(uri account)" >sent.json
expect applied sent.json
echo "send      1500 paid, final in commit $(jq -r .commit sent.json)"

token=$(weft device new meter --json | jq -r .token)
start gateway gateway --key "$(uri gateway)" --set mqtt.listen=127.0.0.1:0 \
    --set http.listen=127.0.0.1:0 --set coap.listen=127.0.0.1:0
curl -sSf -H "Authorization: Bearer $token" -d 21.4 "$(jq -r .http gateway.json)/up/meter/temp" \
    >/dev/null
weft tail meter/temp --from 0 --limit 1 >reading.json
expect 21.4 reading.json
expect "$(weft address --key "$(uri gateway)")" reading.json
echo "gateway   posted a reading from the account of its key"

start agent key serve --key "$(uri account)" --socket agent.sock --daily-amount 2000
weft --json send "$receiver" 1500 --key agent:agent.sock >sent.json
expect applied sent.json
fails 4 'exceeds the rest 500' send "$receiver" 1500 --key agent:agent.sock
echo "agent     1500 paid, final in commit $(jq -r .commit sent.json); the next 1500 refused"
echo "hsm: passed"
