"""Makes the files that users of one version have: store, keys, settings, market, gateway, proofs.

One validator and one follower run. The follower alone attaches readings that are not final; without
both, readings wait at the gateway. So its queue holds messages of every state.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from pathlib import Path

import backups
import bundles
import fleet_gateway
import later
import traces
from program import Server, StepError, Weft, ask, wait, wait_for_port

# Where the seller of a sample listens: the address is part of its offer on the ledger.
SELLER = "127.0.0.1:28812"
# How long its offer lasts: almost the longest time that the ledger allows.
DAYS = 365
# Free ports for all else.
NODE = ("--api", "127.0.0.1:0", "--listen", "127.0.0.1:0")
# Else a sample would be pruned once it is a month old.
KEEP = ("--retention", "36500d")
GATEWAY = ("gateway", "--config", "gateway.toml")
# What stands before a sealed body in a transaction.
ATTACHMENT_BYTES = 104
# Stands for the folder of the sample in the files that name it.
FOLDER = "@FOLDER@"
CONFIGURATION = "net/node0.toml"
# The same with every setting that there is.
ALL_SETTINGS = "all.toml"


def node(weft: Weft, *more: str) -> Server:
    """Starts the validator of the sample; commands talk to it from then on."""
    server = weft.serve("ready", "node", "--config", CONFIGURATION, *NODE, *KEEP, *more)
    weft.use(server.ready["api"])
    return server


def sell(weft: Weft, *more: str, readings: str = "") -> Server:
    """Starts the seller of the sample."""
    wait_for_port(SELLER)
    what = ("hall/price", "-", "--price", "1", "--count", "5")
    free = ("--sample", "10", "--sample-delay", "0")
    how = ("--listen", SELLER, "--days", str(DAYS), "--dir", "market", "--key", "net/demo1.key")
    return weft.serve("open", "market", "sell", *what, *free, *how, *more, stdin=readings)


def readings(first: int, end: int) -> str:
    """Makes lines of readings."""
    return "".join(f"{value}.5\n" for value in range(first, end))


def make(weft: Weft) -> None:
    """Makes all files of a sample in the folder of `weft`."""
    facts: dict[str, str] = {}
    work = ("--label", "sample", "--work-bits", "8")
    weft.run("init", "--nodes", "1", "--out", "net", *work).ok()
    with node(weft) as validator:
        ledger(weft)
        facts["protocol"] = str(weft.value("network", "upgrade")["protocol"])
        weft.run("network", "set", "round_ms", "10", "--key", "net/node0/node.key", "--yes").ok()
        bundles.make(weft)
        market(weft, facts)
        devices(weft)
        later.make_agreement(weft, facts)
        shutil.copy(Path(__file__).parent / "gateway.toml", weft.folder)
        traces.make(weft, facts, validator.ready["api"])
        fleet_gateway.make(weft, facts, validator.ready["api"])
        shown = weft.run("config", "print", "--config", CONFIGURATION).ok().out
        (weft.folder / ALL_SETTINGS).write_bytes(shown)
        weft.run("key", "new", "follower.key").ok()
        own = ("--data-dir", "follower", "--set", "node.key_file=follower.key")
        of = ("--config", CONFIGURATION, *NODE, *KEEP, "--peers", validator.ready["peer"], *own)
        with weft.serve("ready", "node", *of) as follower:
            gateway(weft, facts, validator, follower)
        later.make_fleet(weft, facts, validator.ready["api"])
        traces.queue_event(weft, facts, validator.ready["api"])
    with node(weft):
        list_facts(weft, facts)
        prove(weft, facts)
    backups.make(weft, facts)
    facts["stopped"] = str(time.time())
    (weft.folder / "facts.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")


def ledger(weft: Weft) -> None:
    """Posts readings of each type, sends value, and changes a key."""
    (weft.folder / "photo.raw").write_bytes(bytes(range(256)))
    (weft.folder / "table.csv").write_text("v,u\n21.4,Cel\n21.5,Cel\n")
    weft.run("post", "hall/temp", "--data", '{"v":21.4,"u":"Cel"}').ok()
    weft.run("post", "hall/count", "-", stdin="1\n2\n3\n").ok()
    weft.run("post", "hall/table", "--csv", "table.csv").ok()
    weft.run("post", "hall/photo", "--file", "photo.raw", "--attach", "node").ok()
    to = weft.value("address", "--key", "net/demo1.key")["address"]
    weft.run("label", "add", "landlord", to).ok()
    weft.run("context", "save", "plant", "--node", "127.0.0.1:4811").ok()
    weft.run("context", "use", "--none").ok()
    weft.run("token", "new", "ann", "--read", "hall/*", "--dir", "net").ok()
    weft.run("send", to, "5000", "--key", "net/demo0.key", "--reference", "rent").ok()
    weft.run("faucet", "--faucet-key", "net/faucet.key").ok()
    weft.run("send", to, "7", "--key", "net/demo2.key").ok()
    weft.run("key", "new", "next.key").ok()
    weft.run("rotate", "--key", "net/demo2.key", "--to", "next.key").ok()


def market(weft: Weft, facts: dict[str, str]) -> None:
    """Sells a stream to three buyers, two of whose channels end; ends another offer.

    What would end by itself within days is ended here: the ledger stays as it was recorded.
    """
    buyer, closed, withdrawn = "net/demo0.key", "next.key", "net/sensor.key"
    with sell(weft, readings=readings(0, 15)) as seller:
        facts["offer"] = offer = seller.ready["offer"]
        for _ in range(3):
            seller.next("published")
        for key in (buyer, closed, withdrawn):
            what = (offer, "--max", "1000", "--from", "0", "--limit", "10")
            weft.run("market", "buy", *what, "--key", key, "--dir", f"{key}.market").ok()
    # The commands print no channel: the ledger tells them.
    channels = {}
    for key in (buyer, closed, withdrawn):
        channels[key] = weft.value("market", "channels", "--key", key)["id"]
    facts["channel"], facts["closed"] = channels[buyer], channels[closed]
    top_up = (channels[buyer], "50", "--hours", "8000", "--key", buyer)
    weft.run("market", "top-up", *top_up, "--dir", f"{buyer}.market").ok()
    seller_is = ("--key", "net/demo1.key", "--dir", "market")
    leave = (channels[withdrawn], "--key", withdrawn, "--dir", f"{withdrawn}.market")
    weft.run("market", "withdraw", *leave).ok()
    for key in (closed, withdrawn):
        weft.run("market", "close", channels[key], *seller_is).ok()
    what = ("hall/once", "-", "--price", "2", "--once", "--listen", "127.0.0.1:0")
    with weft.serve("open", "market", "sell", *what, *seller_is, stdin="1\n") as once:
        once.next("published")


def devices(weft: Weft) -> None:
    """Leaves a sold and disabled device, a batch and a Grant. None of them expires."""
    seller, buyer = ("--key", "net/demo1.key"), ("--key", "net/demo0.key")
    weft.run("key", "new", "meter.key").ok()
    meter = weft.value("address", "--key", "meter.key")["address"]
    (weft.folder / "batch.csv").write_text(f"{meter}\n")
    batch = ("batch.csv", "--model", "acme/m1", "--out", "proofs.csv")
    weft.run("device", "batch", *batch, *seller).ok()
    weft.run("device", "claim", "--device-key", "meter.key", "--proof", "proofs.csv", *seller).ok()
    weft.run("device", "sell", meter, "--price", "300", *seller).ok()
    weft.run("device", "buy", meter, "--max", "300", "--name", "meter", *buyer).ok()
    past = "--since=all"
    weft.run("grant", "create", meter, "--read", "hall/*", past, "--to", "anyone", *buyer).ok()
    asked = weft.value("grant", "request", meter, "--read=*", past, "--purpose=repair", *seller)
    weft.run("grant", "revoke", asked["grant"], *buyer).ok()


def gateway(weft: Weft, facts: dict[str, str], validator: Server, follower: Server) -> None:
    """Leaves messages at the gateway that are final, attached, and waiting."""
    tokens = {
        "thermo": weft.value("device", "new", "thermo")["token"],
        "pack": weft.value("device", "new", "pack", "--batch")["token"],
    }
    facts["token"], facts["pack_token"] = tokens["thermo"], tokens["pack"]
    weft.run("device", "new", "old", "--messages", "5").ok()
    weft.run("device", "set", "old", "--time-field", "ts", "--topic", "tele/{name}/SENSOR").ok()
    weft.run("device", "set", "old", "--immediate", "--deduplicate").ok()
    weft.run("device", "off", "old").ok()
    with weft.serve("ready", *GATEWAY, "--node", follower.ready["api"]) as server:
        url = server.ready["http"]

        def post(device: str, state: str, body: bytes = b"21.4", kind: str = "") -> None:
            authorization = {"Authorization": f"Bearer {tokens[device]}"}
            keyed = {**authorization, "Idempotency-Key": f"{device}-{state}", "Content-Type": kind}
            taken = ask(url, "POST", f"/up/{device}/temp", keyed, body)
            if taken.status != 201:
                raise StepError(f"the gateway answered {taken.status}: {taken.body!r}")
            place = taken.headers["location"]
            facts[f"{device}_{state}"] = place
            if state == "final":
                facts[f"{device}_tx"] = wait(url, place, authorization, state)["tx"]

        # Two readings of this device are in one body.
        post("pack", "first")
        for device in tokens:
            post(device, "final")
        validator.stop()
        for device in tokens:
            post(device, "attached")
            # Its receipt is told to listeners alone.
            stream = ("tail", f"{device}/temp", "--from", "0", "--limit", "2")
            weft.run(*stream, "--node", follower.ready["api"]).ok()
        bundles.leave_in_flight(weft, facts, url, follower.ready["api"])
        # A body that the device sealed: what the follower has behind the attachment.
        at = ("--node", follower.ready["api"])
        posted = weft.value("post", "own/temp", "--data", "1", *at)["id"]
        sealed = weft.run("get", posted, "--raw", "-", *at).ok().out[ATTACHMENT_BYTES:]
        follower.stop()
        for device in tokens:
            post(device, "accepted")
        post("thermo", "sealed", sealed, "application/vnd.weft.body")
        server.kill()


def list_facts(weft: Weft, facts: dict[str, str]) -> None:
    """Notes an address and a transaction of each kind."""
    keys = {
        "own": "home/.config/weft/key",
        "payer": "net/demo0.key",
        "payee": "net/demo1.key",
        "rotated": "next.key",
        "withdrawn": "net/sensor.key",
    }
    facts["key"] = weft.value("key", "show", "net/demo0.key")["key"]
    for name, key in keys.items():
        facts[name] = weft.value("address", "--key", key)["address"]
        for done in weft.run("--json", "history", "--key", key).ok().lines():
            kind = done["content"]["kind"]
            facts.setdefault(f"{kind}_tx", done["id"])
            facts.setdefault(f"{kind}_body", done["body"])


def prove(weft: Weft, facts: dict[str, str]) -> None:
    """Writes the proof of one transaction of each kind."""
    (weft.folder / "proofs").mkdir()
    for name in sorted(facts):
        if name.endswith("_tx"):
            file = f"proofs/{name.removesuffix('_tx')}"
            weft.run("proof", facts[name], "--out", file).ok()
    changed = bytearray((weft.folder / "proofs/transfer").read_bytes())
    changed[-100] ^= 1
    (weft.folder / "changed.proof").write_bytes(changed)


def pack(folder: Path, archive: Path) -> None:
    """Packs what users keep. Stores have long stretches of zeros, which take no room."""
    for name in ("follower", "follower.key"):
        path = folder / name
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    for log in folder.glob("*.log"):
        log.unlink()
    name_folder(folder, str(folder), FOLDER)
    run = [
        "tar",
        "--create",
        "--sparse",
        "--gzip",
        "--owner=0",
        "--group=0",
        "--file",
        str(archive),
        "-C",
        str(folder),
        ".",
    ]
    subprocess.run(run, check=True)


def name_folder(folder: Path, old: str, new: str) -> None:
    """Changes how configurations and journals name the folder of the sample."""
    paths = [folder / name for name in (CONFIGURATION, ALL_SETTINGS, bundles.JOURNAL)]
    for path in filter(Path.exists, paths):
        path.write_text(path.read_text().replace(old, new))


def unpack(archive: Path, folder: Path) -> dict[str, str]:
    """Unpacks a sample and returns its facts."""
    subprocess.run(["tar", "--extract", "--file", str(archive), "-C", str(folder)], check=True)
    name_folder(folder, FOLDER, str(folder))
    file = folder / "facts.json"
    facts: dict[str, str] = json.loads(file.read_text())
    # Samples before 0.4.0 do not state their end. This file was written after their last stop.
    facts.setdefault("stopped", str(file.stat().st_mtime))
    return facts
