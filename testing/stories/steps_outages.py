"""Steps of machines: stops, partitions, moves, backups, restores and the passing of time."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from check_copies import exports_after_stop
from check_network import check_witness, settle
from clock import HOUR
from consent import with_backup
from lab import FOLDER, SITE
from model import Company, Copy, Device, Kind, Renewal
from rules import Rule, Violation
from steps_devices import DEGREES, new_reading, private_devices, send_now
from story import Story, step

if TYPE_CHECKING:
    from collections.abc import Iterator

WRONG_SETTINGS = {
    "host": ["--host=0.0.0.0"],
    "url": ["--set=public_url=http://acme.example.org"],
    "certificate": [f"--set=gateway.tls.{it}_file=missing.pem" for it in ("certificate", "key")],
}
SIGNALS = ("TERM", "KILL")
# Seconds. Partners dial less often after a while.
DOWNTIMES = (0, 20)
# Seconds without activity after which the ledger time of a site has the whole lag of a rest.
REST_S = 50
# Exit code of a refused input.
USAGE = 2
RSYNC = ("rsync", "--archive", "--sparse", "--delete")


@step("outages", 1.5)
def stop(story: Story) -> None:
    """A site is stopped or killed, and stays off."""
    company = story.pick("site", story.world.running())
    signal = story.pick("signal", SIGNALS)
    with exports_after_stop(story, company):
        story.host(company).down(signal)
        company.is_running = False


@step("outages", 1.5)
def start(story: Story) -> None:
    """A site that was off returns."""
    company = story.pick("site", [it for it in story.world.companies.values() if not it.is_running])
    story.host(company).up()
    company.is_running = True


@step("always", 0.4)
def restart(story: Story) -> None:
    """A site is stopped or killed, and starts again at once."""
    host = story.host(story.pick_site(story.world.running()))
    host.down(story.pick("signal", SIGNALS))
    host.up()


@step("outages", 0.4)
def mistype_setting(story: Story) -> None:
    """The owner stops a site for a setting that cannot work, and then starts it as before."""
    host = story.host(story.pick_site(story.world.running()))
    flags = WRONG_SETTINGS[story.pick("setting", list(WRONG_SETTINGS))]
    host.down("TERM")
    host.weft("up", *flags)
    host.up()


@step("outages", 1)
def cut_off(story: Story) -> None:
    """A site loses its line to all but the other sites that are cut off."""
    company = story.pick("site", [it for it in story.world.running() if not it.is_on_island])
    story.lab.shell("network", company.name, "island")
    company.is_on_island = True


@step("outages", 1.5)
def reconnect(story: Story) -> None:
    """The line of a site returns."""
    company = story.pick("site", [it for it in story.world.companies.values() if it.is_on_island])
    story.lab.shell("network", company.name, "switch")
    company.is_on_island = False


def heal(story: Story) -> None:
    """Ends all outages and partitions."""
    for company in story.world.companies.values():
        if company.is_on_island:
            story.lab.shell("network", company.name, "switch")
        if not company.is_running:
            story.host(company).up()
        company.is_on_island = False
        company.is_running = True


@step("outages", 0.5)
def move(story: Story) -> None:
    """A site gets a new address, which the members learn by themselves."""
    world = story.world
    company = story.pick_site(world.live() if world.is_whole() else [])
    host = story.host(company)
    host.down("TERM")
    story.lab.move(host)
    host.up()
    # Logins and their codes have the old address.
    company.laptops.clear()
    company.staff.clear()
    for credential in company.credentials.values():
        if credential.kind == Kind.LOGIN_CODE:
            credential.until = 0
    world.layout += 1


@step("history", 0.6)
def pass_hours(story: Story) -> None:
    """Hours pass at once."""
    story.lab.skip(story.pick("hours", [2, 5]) * HOUR)


@step("always", 0.3)
def idle(story: Story) -> None:
    """Nobody does anything for a while, so the sites do their periodic work, and rest."""
    story.lab.idle(REST_S)


def _settled(story: Story, companies: list[Company]) -> list[Company]:
    """The model cannot tell whether a copy of a site has a payment that is still open."""
    return [] if story.world.open_payments else companies


def _pick_waiting(story: Story, company: Company) -> Device | None:
    """Chooses the device, if any, of which a copy of the site gets a reading without a proof."""
    devices = {it.name: it for it in private_devices(company)}
    return devices.get(story.pick("waiting", ["no", *devices]))


def _stop_for_copy(story: Story, company: Company, sender: Device | None, signal: str) -> None:
    if sender:
        send_now(story, company, new_reading(story, sender, "air", DEGREES[0]), "http")
    story.host(company).down(signal)


@step("backups", 1.5)
def back_up(story: Story) -> None:
    """The owner or a login writes a backup. Only that of a stopped site has waiting readings."""
    company = story.pick_site(_settled(story, story.world.live()))
    user = story.pick("by", story.users(company))
    host = story.host(company)
    sender = _pick_waiting(story, company) if user is host else None
    if sender:
        _stop_for_copy(story, company, sender, story.pick("signal", SIGNALS))
    if company.backup:
        story.lab.shell("rm", f"{company.name}.backup")
    with_backup(story, company, user, "backup", "site", f"../{company.name}.backup").ok()
    if sender:
        host.up()
    else:
        company.folder.waiting.clear()
    company.backup = story.world.copy(company)


@step("backups", 1)
def set_backup_key(story: Story) -> None:
    """The owner or a login gives the site its first backup key, or another one."""
    company = story.pick_site(story.world.running())
    user = story.pick("by", story.users(company))
    file = f"../{company.name}-{story.number()}.key"
    user.weft("backup", "key", file, *(["--replace"] if company.folder.backup_key else [])).ok()
    company.folder.backup_key = file


@step("backups", 1)
def back_up_daily(story: Story) -> None:
    """The schedule writes its first backup, which the owner takes away."""
    company = story.pick_site(
        it for it in _settled(story, story.world.live()) if it.folder.backup_key
    )
    user = story.pick("by", story.users(company))
    folder = FOLDER / f"daily-{story.number()}"
    user.weft("backup", "schedule", str(folder)).ok()
    user.weft("backup", "schedule", "--off").ok()
    story.lab.shell("sh", "-c", f'cp "$(ls {folder}/*.backup | tail -1)" {company.name}.backup')
    company.folder.waiting.clear()
    company.backup = story.world.copy(company)


@step("backups", 1)
def restore_with_wrong_key(story: Story) -> None:
    """Neither the file alone nor a later key restores an encrypted backup."""
    running = story.world.running()
    company = story.pick_site(it for it in running if it.backup and it.backup.folder.backup_key)
    assert company.backup
    later = {company.folder.backup_key} - {company.backup.folder.backup_key, None}
    for flags in [[], *([f"--backup-key={key}"] for key in later)]:
        file = f"../{company.name}.backup"
        ended = story.host(company).weft("restore", file, "--to=opened", *flags)
        if ended.code != USAGE or "key" not in ended.err:
            story.report(Violation(Rule.ENCRYPTED, f"{ended.command} ended with {ended.code}"))


def _is_alone(story: Story, company: Company) -> bool:
    """Whether the only validator has members, but reaches none."""
    world = story.world
    has_members = world.members() != [company]
    return has_members and world.is_quorum([company]) and set(world.reachable(company)) <= {company}


def _can_abandon(story: Story, company: Company, copy: Copy) -> bool:
    """Whether the owner can continue the ledger of a copy, with the members of today."""
    return _is_alone(story, company) and copy.layout == story.world.layout


def _return(story: Story, company: Company, *, abandons: bool) -> None:
    """Starts a site with its old folder. An owner waits for hours before giving up its partners."""
    if abandons:
        # Until a transaction has expired, a witness can bring it into the other history.
        story.lab.skip(2 * HOUR)
    story.host(company).up(*(["--accept-rollback"] if abandons else []))


def _others(story: Story, company: Company) -> list[Company]:
    return [member for member in story.world.members() if member is not company]


@step("backups", 2)
def restore(story: Story) -> None:
    """A site dies and is restored, on its machine or on a new one with its address."""
    world = story.world
    company = story.pick_site(it for it in _settled(story, world.running()) if it.backup)
    assert company.backup
    is_new = story.pick("machine", ["same", "new"]) == "new"
    copy = company.backup if is_new else world.over_folder(company, company.backup)
    choices = ["awaited"] if world.can_catch_up(company, copy) else []
    choices += ["abandoned"] if _can_abandon(story, company, copy) else []
    waits = story.pick("partners", choices) == "awaited"
    host = story.host(company)
    host.down("KILL")
    if is_new:
        story.lab.shell("wipe", company.name)
    key = company.backup.folder.backup_key
    flags = [f"--backup-key={key}"] if key else []
    host.weft("restore", f"../{company.name}.backup", "--replace", *flags).ok()
    restored_at = story.lab.now_ms()
    _return(story, company, abandons=not waits)

    world.go_back(company, copy, _others(story, company) if waits else [])
    folder = company.folder
    folder.valid = {it for it in folder.valid if company.credentials[it].kind == Kind.DEVICE}
    folder.is_suspended = True
    folder.hook = ""
    if is_new:
        folder.declines_lost_at = restored_at
    company.snapshot = None


@step("backups", 4)
def confirm(story: Story) -> None:
    """After a restore, the owner confirms shares and sales, and ends the offers of lost sales."""
    live = story.world.live()
    company = story.pick_site(
        it for it in live if it.folder.is_suspended or it.folder.has_lost_sales
    )
    host = story.host(company)
    host.weft("share", "--confirm").ok()
    warnings = host.weft("market", "sales", "--confirm").ok().err
    for stream in re.findall(r'"(\S+)" is on offer', warnings):
        host.weft("market", "end", stream).ok()
    company.folder.is_suspended = False
    company.folder.has_lost_sales = False


@step("backups", 1)
def copy_folder(story: Story) -> None:
    """A file backup or a disk snapshot copies the folder of the stopped site."""
    company = story.pick_site(_settled(story, story.world.live()))
    signal = story.pick("signal", SIGNALS)
    _stop_for_copy(story, company, _pick_waiting(story, company), signal)
    story.lab.shell(*RSYNC, f"{company.name}/{SITE}/", f"{company.name}.copy")
    story.host(company).up()
    company.snapshot = story.world.copy(company)
    settle(story)


@step("backups", 2)
def roll_back(story: Story) -> None:
    """The folder of a site is put back, while all other members are there or all are away."""
    world = story.world
    copied = [it for it in _settled(story, world.live()) if it.snapshot]
    company = story.pick_site(copied)
    assert company.snapshot
    choices = (
        ["there"] if world.is_whole() and world.can_catch_up(company, company.snapshot) else []
    )
    choices += ["abandoned"] if _can_abandon(story, company, company.snapshot) else []
    is_alone = story.pick("partners", choices) == "abandoned"
    downtime = story.pick("downtime", DOWNTIMES)
    sources = [] if is_alone else _others(story, company)
    story.host(company).down("TERM")
    story.lab.shell(*RSYNC, f"{company.name}.copy/", f"{company.name}/{SITE}")
    story.lab.idle(downtime)
    _return(story, company, abandons=is_alone)
    ended = {it.name for it in company.credentials.values() if it.kind == Kind.LINK}
    ended -= company.folder.valid
    world.go_back(company, company.snapshot, sources)
    company.was_rolled_back = True
    if sources:
        # The end of a link is on the ledger.
        company.folder.valid -= ended
    # A site stores no query token, so one from after the copy may work or not.
    for name, credential in list(company.credentials.items()):
        if credential.kind == Kind.QUERY and name not in company.folder.valid:
            del company.credentials[name]
    company.backup = None


@step("backups", 4)
def rejoin(story: Story) -> None:
    """The owner of a site that has seen a second history gives up the first one."""
    rejoin_site(story, story.pick("site", story.world.witnesses()))


def rejoin_site(story: Story, company: Company) -> None:
    """The report of a witness outlasts a kill. After its return, it lists its lost payments."""
    host = story.host(company)
    check_witness(story, company)
    host.down("KILL")
    host.up()
    check_witness(story, company)
    host.down("TERM")
    host.up("--rejoin")
    undone = story.world.undone_renewal(company)
    lost = story.world.rejoin(company)

    def probe() -> Iterator[Violation]:
        rejoined = host.weft("status", "--json").ok().lines()[0]["site"]["rejoined"]
        if not rejoined or not rejoined["complete"]:
            yield Violation(Rule.REJOIN, f"{company.name} has not rejoined: {rejoined}")
            return
        listed = [int(it["amount"]) for it in rejoined["lost"] if it["kind"] == "sent"]
        for invoice in lost:
            if invoice.amount not in listed:
                yield Violation(Rule.REJOIN, f"{company.name} lacks {invoice.name} in {rejoined}")

    story.check(probe)
    if undone:
        _check_earlier_keys(story, company, undone)


def _check_earlier_keys(story: Story, company: Company, undone: Renewal) -> None:
    """The site has the keys that the thief has, and asks for a new renewal."""
    host = story.host(company)
    for key in ("owner.key", "devices/gateway.key"):
        if host.run("cmp", f"{SITE}/{key}", f"../{undone.thief}/{SITE}/{key}").code != 0:
            story.report(Violation(Rule.EARLIER_KEYS, f"{company.name} lacks its earlier {key}"))
    rejoined = host.weft("status", "--json").ok().lines()[0]["site"]["rejoined"]
    if "`weft renew" not in str(rejoined):
        story.report(Violation(Rule.EARLIER_KEYS, f"{company.name} lists no renewal: {rejoined}"))
