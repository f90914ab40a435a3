"""Events that leave state of their own: a second history, a renewal, a restore and a kill."""

from __future__ import annotations

import shutil
import signal
import subprocess
from typing import TYPE_CHECKING

from commands import ID
from program import ask, poll
from site_users import Users, call, start, url

if TYPE_CHECKING:
    from program import Server, Weft

# A restored validator waits 30 s before it signs.
RESTORE_PATIENCE = 180
# The amount of a payment whose id a restore has lost.
LATER_PAYMENT = "4321"
NEWEST_BACKUP = "newest.backup"
DEVICE_LIST = "trailers.csv"


def await_balance(users: Users, facts: dict[str, str]) -> None:
    """Waits for the starting balance of the carrier, and notes the addresses of both owners."""
    poll("the balance of the carrier", lambda: int(users.carrier.value("balance")["balance"]))
    for name in ("farm", "carrier"):
        facts[name] = users.named(name).value("address")["address"]


def await_ready(owner: Weft) -> None:
    """Waits until a site takes part in its network."""
    subject = f"the site of {owner.folder.name}"
    poll(subject, lambda: ask(url(owner), "GET", "/readyz").status == 200, RESTORE_PATIENCE)


def restore(owner: Weft, *flags: str) -> None:
    """Replaces a stopped site with its newest backup, as after the loss of a disk."""
    for folder in ("site", "home"):
        shutil.rmtree(owner.folder / folder)
    owner.run("restore", NEWEST_BACKUP, "--to=site", *flags).ok()
    (owner.folder / NEWEST_BACKUP).unlink()


def roll_back(users: Users, facts: dict[str, str]) -> None:
    """The farm continues from a backup, so the carrier abandons its history with some payments."""
    farm, carrier = users.farm, users.carrier
    with start(farm), start(carrier):
        farm.run("backup", "site", NEWEST_BACKUP, "--unencrypted").ok()
        for amount in ("11", "12", "13"):
            carrier.run("send", facts["farm"], amount).ok()
            farm.run("send", facts["carrier"], amount).ok()
    restore(farm)
    with start(farm, "--accept-rollback"):
        await_ready(farm)
        farm.run("share", "--confirm").ok()
        farm.run("send", facts["carrier"], "14").ok()
        with start(carrier):
            poll("the second history", lambda: call(carrier, "GET", "status").get("second_history"))
        with start(carrier, "--rejoin"):
            poll("the rejoin", lambda: is_rejoined(carrier), RESTORE_PATIENCE)
    # This ends the warning about the partner that was cut off.
    start(farm, "--accept-rollback").stop()


def is_rejoined(owner: Weft) -> bool:
    """Tells whether a site has completed its rejoin."""
    rejoined = call(owner, "GET", "status").get("rejoined")
    return bool(rejoined and rejoined["complete"])


def renew(farm: Weft) -> None:
    """Replaces the farm's keys, so that its readings have two signers."""
    farm.run("renew", NEWEST_BACKUP, "--yes", "--unencrypted").ok()
    (farm.folder / NEWEST_BACKUP).unlink()


def encrypt_backups(carrier: Weft) -> None:
    """Leaves an encrypted backup. It is made early, because xz cannot shrink its ledger."""
    carrier.run("backup", "key", "backup.key").ok()
    carrier.run("backup", "site", "encrypted.backup").ok()


def restore_carrier(users: Users, facts: dict[str, str]) -> None:
    """Restores the carrier from a backup that lacks the id of a payment."""
    carrier = users.carrier
    with start(users.farm):
        with start(carrier):
            await_ready(users.farm)
            await_ready(carrier)
            carrier.run("backup", "site", NEWEST_BACKUP).ok()
            carrier.run("send", facts["farm"], LATER_PAYMENT, "--once=lost invoice").ok()
        restore(carrier, "--backup-key=backup.key")
        with start(carrier):
            poll("the later payment", (carrier.folder / "site/later-payments.toml").exists)
            carrier.run("share", "--confirm").ok()


def interrupt_claims(users: Users, founder: Server, partner: Server) -> None:
    """Kills the carrier while the claim of a listed device is on its way. The ledger gets it."""
    farm, carrier = users.farm, users.carrier
    (carrier.folder / DEVICE_LIST).write_text("name;shown name\ntrailer;Trailer 1\n")
    command = [str(carrier.program), "device", "import", DEVICE_LIST]

    def is_sent() -> bool:
        claims = carrier.folder / "site/open-claims.toml"
        bodies = ID.findall(claims.read_text()) if claims.exists() else []
        statuses = {ask(url(carrier), "GET", f"/v1/bodies/{body}").status for body in bodies}
        return statuses == {200}

    founder.process.send_signal(signal.SIGSTOP)
    with subprocess.Popen(command, cwd=carrier.folder, env=carrier.environment) as importer:
        poll("the open claim", is_sent)
        importer.kill()
    partner.kill()
    founder.process.send_signal(signal.SIGCONT)
    poll("the claim", lambda: farm.run("device", "show", "carrier/trailer").code == 0)
