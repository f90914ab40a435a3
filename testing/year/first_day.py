"""The first day: creates the network, the accounts, and all that must last for the year."""

from __future__ import annotations

import re

from door import set_up_door
from plant import (
    BANK,
    COLLEAGUE,
    CUSTOMER,
    OWNER,
    READERS_PORT,
    RETENTION_DAYS,
    SHOP,
    Plant,
)
from stopped_report import set_up_stopped_report
from web_buyer import KEY as WEB_KEY

SLEEPER_FUNDS = 1_000_000


def set_up(plant: Plant, sleepers: int) -> None:
    """Leaves a running plant, with so many accounts that will be quiet."""
    plant.record.started = plant.clock.now()
    plant.net.create()
    plant.net.start(*plant.net.indices)
    plant.net.wait_for_protocol()
    plant.net.settle()
    _open_accounts(plant, sleepers)
    _add_devices(plant)
    set_up_door(plant)
    plant.start_billing()
    set_up_stopped_report(plant)
    access = ("--read", "*", "--since", "all", "--to", plant.record.addresses[COLLEAGUE])
    plant.record.grant = plant.weft.value("grant", "create", "lab", *access, "--key", OWNER)[
        "grant"
    ]
    # The bond of a second Grant must return at its expiry.
    plant.weft.run("grant", "create", "meter", *access, "--until", "90d", "--key", OWNER).ok()
    plant.record.offer = plant.start_seller()
    plant.start_buyer("--from", "0")
    plant.start_reader()


def _open_accounts(plant: Plant, sleepers: int) -> None:
    weft, record = plant.weft, plant.record
    genesis = (plant.folder / "net/genesis.toml").read_text()
    record.supply = sum(map(int, re.findall(r"^amount = (\d+)", genesis, re.MULTILINE)))
    record.sleepers = [f"sleeper{index}.key" for index in range(sleepers)]
    for key in [COLLEAGUE, SHOP, WEB_KEY, "gateway.key", *record.sleepers]:
        weft.run("key", "new", key).ok()
    for path in [*plant.folder.glob("*.key"), *plant.folder.glob("net/*.key")]:
        key = str(path.relative_to(plant.folder))
        record.addresses[key] = weft.value("address", "--key", key)["address"]
    record.customer_funds = plant.funds(CUSTOMER, 0)
    for key in [SHOP, WEB_KEY, *record.sleepers]:
        weft.run("send", record.addresses[key], str(SLEEPER_FUNDS), "--key", BANK).ok()
        # The first transaction of an account is the only one that carries its key.
        weft.run("send", record.addresses[BANK], "1", "--key", key).ok()
    plant.pay_first_invoice()


def _add_devices(plant: Plant) -> None:
    readers = ("--listen", plant.endpoint(READERS_PORT))
    kinds = {
        "hall": (),
        "meter": ("--claim", "--key", OWNER),
        "lab": ("--claim", "--private", *readers, "--key", OWNER),
        "ward": ("--claim", "--private", *readers, "--key", OWNER),
        "packer": ("--company", "--gateway", plant.gateway_url, *readers, "--key", OWNER),
    }
    plant.weft.run("device", "new", "spare").ok()
    plant.start_gateway()
    for name, flags in kinds.items():
        plant.record.tokens[name] = plant.weft.value("device", "new", name, *flags)["token"]
    plant.weft.run("device", "retention", "ward", f"{RETENTION_DAYS}d", "--yes").ok()
