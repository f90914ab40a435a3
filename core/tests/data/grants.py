"""Writes grants.txt: state proofs of a real network, and the expected results of offline checks.

PYTHONPATH=testing/support python3 core/tests/data/grants.py target/debug/weft
"""

from __future__ import annotations

import sys
import tempfile
import time
from pathlib import Path

from program import Weft, ask

HOUR = 3_600_000
DAY = 24 * HOUR
HEAD = """\
# Vectors of offline verification, for Rust, C and WebAssembly. Written by grants.py.
#
# value NAME HEX [TEXT]
# access CASE RESULT HANDOVERS PROOF DEVICE REQUESTER GRANT ACTION SCOPE NOW_MS AGE_MAX_MS
# firmware CASE RESULT MANIFEST MANUFACTURER INSTALLED NOW_MS AGE_MAX_MS
#
# A verifier trusts `genesis`, or the same as `committee`. RESULT is `ok` or the code of the error.
# The image has 150,000 bytes, and byte i is i mod 251.
"""
# Case, result, proof, device, requester, Grant, action, scope, and hours after the proofs.
ACCESS = """\
given              ok           given     lock  pump  given    command open      0
derived            ok           derived   lock  valve derived  command open/door 0
parent             ok           derived   lock  pump  given    command open      0
all-devices        ok           fleet     lock  pump  fleet    disable x         0
anyone             ok           public    lock  lab   public   read    hall/temp 0
owner              ok           public    lock  ann   -        manage  x         0
stranger           not_covered  public    lock  lab   -        read    hall/temp 0
other-requester    not_covered  given     lock  valve given    command open      0
other-action       not_covered  given     lock  pump  given    read    open      0
other-scope        not_covered  derived   lock  valve derived  command open      0
other-device       not_covered  given     pump  pump  given    command open      0
other-grant        void         given     lock  pump  fleet    disable x         0
request            void         request   lock  valve request  read    hall/temp 0
before-expiry      ok           derived   lock  valve derived  command open/door 1
expired            void         derived   lock  valve derived  command open/door 3
stale              stale        given     lock  pump  given    command open      25
plain-account      withheld     plain     lock  lab   plain    read    hall/temp 0
target-withheld    withheld     no_target lock  pump  fleet    disable x         0
parent-withheld    void         no_parent lock  valve derived  command open/door 0
receiver-sold      void         sold      lock  valve meter    read    hall/temp 0
device-withheld    withheld     withheld  lock  valve meter    read    hall/temp 0
requester-disabled disabled     stolen    lock  pump  given    command open      0
device-disabled    disabled     off       lock  lab   public   read    hall/temp 0
manage-disabled    ok           off_fleet lock  pump  fleet    manage  x         0
device-sold        void         resold    lock  lab   public   read    hall/temp 0
former-owner       not_covered  resold    lock  ann   -        manage  x         0
"""
# Case, result, manifest, manufacturer, installed release, and hours after the proofs.
FIRMWARE = """\
upgrade            ok           manifest  ann acme/t100/1.9.7  0
same-version       not_newer    manifest  ann acme/t100/1.10.0 0
downgrade          not_newer    manifest  ann acme/t100/2.0.0  0
other-model        model        manifest  ann acme/t10/1.0.0   0
other-manufacturer manufacturer manifest  lab acme/t100/1.0.0  0
no-release         manufacturer no_release ann acme/t100/1.0.0 0
other-parts        invalid      other_parts ann acme/t100/1.0.0 0
expired            void         manifest  ann acme/t100/1.0.0  3
stale              stale        manifest  ann acme/t100/1.0.0  25
"""


class Recorder:
    """Runs commands on a network, and keeps named values."""

    def __init__(self, weft: Weft, url: str) -> None:
        self.weft, self.url = weft, url
        self.values: dict[str, bytes] = {}
        self.addresses: dict[str, str] = {}

    def run(self, line: str, key: str) -> dict[str, str]:
        """Runs a command in which `@NAME` is an address or a Grant id."""
        known = {name: value.hex() for name, value in self.values.items()} | self.addresses
        words = [known[word[1:]] if word[0] == "@" else word for word in line.split()]
        return dict(self.weft.value(*words, "--key", f"{key}.key"))

    def account(self, name: str) -> None:
        """Creates a key, and funds its account."""
        self.weft.run("key", "new", f"{name}.key").ok()
        text = self.addresses[name] = self.run("address", name)["address"]
        bits = "".join(f"{'qpzry9x8gf2tvdw0s3jn54khce6mua7l'.index(c):05b}" for c in text[6:-6])
        self.values[name] = int(bits[:256], 2).to_bytes(32, "big")
        self.run(f"send @{name} 200000", "net/faucet")

    def grant(self, name: str, line: str, key: str) -> None:
        """Creates a Grant."""
        self.values[name] = bytes.fromhex(self.run(line, key)["grant"])

    def get(self, path: str) -> bytes:
        """Waits until the node has the answer."""
        while (answer := ask(self.url, "GET", path)).status == 503:
            time.sleep(0.5)
        assert answer.status == 200, answer
        return answer.body

    def prove(self, name: str, grant: str, device: str = "lock") -> bytes:
        """Keeps the proof of a Grant with a device."""
        query = f"?device={self.addresses[device]}" if device else ""
        proof = self.get(f"/v1/proofs/objects/grant/{self.values[grant].hex()}{query}")
        self.values[f"{name}.proof"] = proof
        return proof

    def withhold(self, name: str, proof: bytes, tag: int, subject: str) -> None:
        """Keeps a proof without one object. The rest stays valid."""
        at, objects = next((at, one) for at in range(len(proof)) if (one := split(proof[at:])))
        kept = [one for one in objects if one[36:69] != bytes([tag]) + self.values[subject]]
        assert len(kept) == len(objects) - 1
        count = len(kept).to_bytes(2, "little")
        self.values[f"{name}.proof"] = proof[:at] + count + b"".join(kept)


def split(tail: bytes) -> list[bytes]:
    """Returns the objects if `tail` is the list at the end of a state proof, else none."""
    objects, at, count = [], 2, int.from_bytes(tail[:2], "little")
    for _ in range(count if count <= 8 else 0):
        path = at + 36 + int.from_bytes(tail[at + 32 : at + 36], "little")
        end = path + 2 + 34 * int.from_bytes(tail[path : path + 2], "little")
        objects.append(tail[at:end])
        at = end
    return objects if at == len(tail) else []


def record_grants(net: Recorder) -> None:
    """Ann owns a lock, a pump and a valve."""
    for name in ("ann", "lab", "lock", "pump", "valve"):
        net.account(name)
    for name in ("lock", "pump", "valve"):
        net.run(f"device claim --device-key {name}.key", "ann")
    net.grant("plain", "grant create @lock --to @lab --read hall/*", "ann")
    net.grant("meter", "grant create @lock --to @valve --read hall/*", "ann")
    net.grant("given", "grant create @lock --to @pump --command open* --delegate", "ann")
    derive = "grant create @lock --to @valve --command open/* --parent @given --until 2h"
    net.grant("derived", derive, "pump")
    net.grant("fleet", "grant create --all --to @pump --manage", "ann")
    net.grant("public", "grant create @lock --to anyone --read hall/*", "ann")
    net.grant("request", "grant request @lock --read hall/*", "valve")
    for name in ("plain", "given", "fleet", "public", "request"):
        net.prove(name, name)
    net.withhold("no_parent", net.prove("derived", "derived"), 21, "given")
    net.prove("no_target", "fleet", "")


def record_changes(net: Recorder) -> None:
    """Devices are sold and disabled."""
    net.run("device sell @valve --price 1", "ann")
    net.run("device buy @valve --max 1 --new-key valve2.key", "lab")
    net.withhold("withheld", net.prove("sold", "meter"), 20, "valve")
    net.run("device off @pump", "ann")
    net.prove("stolen", "given")
    net.run("device on @pump", "ann")
    net.run("device off @lock", "ann")
    net.prove("off", "public")
    net.prove("off_fleet", "fleet")
    net.run("device sell @lock --price 1", "ann")
    net.run("device buy @lock --max 1 --new-key lock2.key", "valve2")
    net.prove("resold", "public")


def record_firmware(net: Recorder) -> None:
    """Ann publishes a release. Two false manifests have another Grant and other parts."""
    folder, release = net.weft.folder, "acme/t100/1.10.0 image"
    (folder / "image").write_bytes(bytes(at % 251 for at in range(150_000)))
    net.run(f"firmware publish {release} --until 2h", "ann")
    net.run(f"firmware manifest {release} --committee net/genesis.toml --out manifest", "ann")
    manifest = net.values["manifest"] = (folder / "manifest").read_bytes()
    handovers_end = manifest.index(b"weft.obj")
    net.values["no_release"] = (
        manifest[:9] + net.values["public"] + manifest[41:handovers_end]
    ) + net.values["public.proof"]
    net.values["other_parts"] = manifest[:45] + manifest[77:109] + manifest[45:77] + manifest[109:]


def record(weft: Weft) -> Recorder:
    """Runs a network whose only validator is replaced in epoch 2."""
    weft.environment["WEFT_MACHINE__PROTOCOL_MAX"] = "5"
    weft.run("init", "--nodes", "1", "--out", "net", "--work-bits", "0").ok()
    ports = ("--api", "127.0.0.1:0", "--listen", "127.0.0.1:0")
    with weft.serve("ready", "node", "--config", "net/node0.toml", *ports) as first:
        net = Recorder(weft, first.ready["api"])
        weft.use(net.url)
        join = ("--join", "net/genesis.toml", "--peer", first.ready["peer"])
        weft.run("init", *join, "--out", "second").ok()
        with weft.serve("ready", "node", "--config", "second/node.toml", *ports):
            net.run("post start --data 1", "net/faucet")
            net.run("network upgrade --yes", "net/node0/node")
            replace = f"committee replace {first.ready['node']} second/node.pub --yes"
            net.run(replace, "net/node0/node")
            record_grants(net)
            record_changes(net)
            record_firmware(net)
            net.values["genesis"] = net.get("/v1/genesis")
            for epoch in (1, 2):
                config = ask(net.url, "GET", f"/v1/network/configs/{epoch}").value()["body"]
                net.values[f"epoch{epoch}"] = bytes.fromhex(config["handover"])
    weft.run("firmware", "provision", "--committee", "net/genesis.toml", "--out", "trust").ok()
    net.values["committee"] = (weft.folder / "trust").read_bytes()
    return net


def main() -> None:
    """Records the values, and writes them with the cases."""
    with tempfile.TemporaryDirectory() as folder:
        net = record(Weft(Path(sys.argv[1]), Path(folder)))
    now, lines = int(time.time() * 1000), []
    for case, result, proof, *request, hours in map(str.split, ACCESS.splitlines()):
        tail = f"{proof}.proof {' '.join(request)} {now + int(hours) * HOUR} {DAY}"
        lines.append(f"access {case} {result} epoch1,epoch2 {tail}")
        if case == "given":
            lines.append(f"access repeated-handover ok epoch1,epoch2,epoch1 {tail}")
            lines.append(f"access former-committee invalid epoch1 {tail}")
    for *fields, hours in map(str.split, FIRMWARE.splitlines()):
        lines.append(f"firmware {' '.join(fields)} {now + int(hours) * HOUR} {DAY}")
    values = [
        f"value {name} {value.hex()} {net.addresses.get(name, '')}".rstrip()
        for name, value in net.values.items()
    ]
    Path(__file__).with_suffix(".txt").write_text("\n".join([HEAD, *values, "", *lines, ""]))


if __name__ == "__main__":
    main()
