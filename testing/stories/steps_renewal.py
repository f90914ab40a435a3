"""The renewal of a site's secrets, and the holder of a backup from before."""

from __future__ import annotations

from check_network import check_committee, settle
from consent import with_backup
from lab import HTTP_PORT, LOOPBACK, SITE
from model import VISITOR, Company, Kind, Renewal
from rules import Rule, Violation
from steps_companies import FOUNDER
from steps_devices import private_devices
from story import Story, step

# The time in which a site with a stolen backup calls each member several times.
CALLS_S = 10
# The tokens in a site's folder, each with a route that it opens.
TOKENS = {"local.token": "/site/v1/status", "devices/operator.token": "/admin/devices"}


@step("backups", 1)
def renew(story: Story) -> None:
    """A backup is stolen, so the owner renews the secrets. The thief then tries all of them."""
    world = story.world
    is_calm = world.is_whole() and not world.open_payments
    is_calm &= not any(it.has_other_history for it in world.companies.values())
    is_calm &= not any(it.folder.blocked for it in world.members())
    validators = world.ledger.validators
    options = [it for it in world.live() if not world.has_forked or it.name not in validators]
    company = story.pick_site(options if is_calm else [])
    keeps_authority = story.pick("authority", ["new", "kept"]) == "kept"
    keeps_node = company.name in validators and len(validators) in (2, 3)

    host = story.host(company)
    thief = story.lab.add_machine(f"thief{story.number()}")
    with_backup(story, company, host, "backup", "site", f"../{thief.name}/stolen.backup").ok()
    stolen_key = company.folder.backup_key
    flags = [f"--backup-key={stolen_key}"] if stolen_key else []
    thief.weft("restore", "stolen.backup", "--to", SITE, *flags).ok()
    # A copy of the folder has these too, and so has a backup of 0.3.0.
    tokens = {path: host.extract("token", f"{SITE}/{file}", ".*") for file, path in TOKENS.items()}

    flags = ["--keep-authority"] * keeps_authority + ["--keep-node-key"] * keeps_node
    if stolen_key:
        company.folder.backup_key = f"../{company.name}-{story.number()}.key"
        flags.append(f"--backup-key={company.folder.backup_key}")
    _renew(story, company, flags)
    world.ledger.renewals.append(Renewal(company.name, thief.name))
    ended = {Kind.QUERY} if keeps_authority else {Kind.QUERY, Kind.LOGIN_CODE}
    company.folder.valid -= {it.name for it in company.credentials.values() if it.kind in ended}
    if not keeps_authority:
        company.laptops.clear()
    world.layout += company.name in validators
    settle(story)
    old_node = story.nodes[company.name]
    story.nodes[company.name] = story.get(company, "/v1/status")["node"]
    check_committee(story)
    company.snapshot = None
    with_backup(story, company, host, "backup", "site", f"../{company.name}.backup").ok()
    company.backup = world.copy(company)

    _try_keys(story, company, thief.name)
    for path, token in tokens.items():
        if host.ask(LOOPBACK, token, "GET", path).status == 200:
            story.report(Violation(Rule.RENEWED, f"an old token opens {path}"))
    if not keeps_node:
        _try_node(story, thief.name, old_node)


def _renew(story: Story, company: Company, flags: list[str]) -> None:
    """Among several validators, the command waits for their approvals, and a repeat ends it."""
    world = story.world
    host = story.host(company)
    command = ("renew", f"../{company.name}.backup", "--yes", "--json", *flags)
    ended = with_backup(story, company, host, *command)
    is_voter = company.name in world.ledger.validators and "--keep-node-key" not in flags
    if not is_voter or world.is_quorum([company]):
        ended.ok()
        return
    if ended.code != 4:
        story.report(Violation(Rule.COMMITTEE, f"{ended.command} needs no approval: {ended.err}"))
    proposal = ended.lines()[0]["obstacle"].split()[-1].strip("`")
    approvers = [company]
    for voter in world.live():
        may_vote = voter.name in world.ledger.validators and voter is not company
        if may_vote and not world.is_quorum(approvers):
            settle(story)
            approval = ("committee", "approve", proposal, "--yes", "--no-wait")
            preview = story.host(voter).weft(*approval).ok().err
            if "replaces its node key" not in preview or "new validator" in preview:
                story.report(Violation(Rule.COMMITTEE, f"{voter.name} sees no renewal: {preview}"))
            approvers.append(voter)

    def probe() -> list[Violation]:
        is_open = story.get(company, "/site/v1/renewal")["open"]
        return [Violation(Rule.COMMITTEE, f"{company.name} keeps its node key")] if is_open else []

    story.check(probe)


def _try_keys(story: Story, company: Company, thief: str) -> None:
    """The attempts come from the site's own machine, so that no closed port hides a valid key."""
    host = story.host(company)
    loot = f"../{thief}/{SITE}"
    owner = ("--key", f"{loot}/owner.key")
    commands = [
        ("send", story.accounts[VISITOR], "10000", *owner),
        ("post", "notes/forged", "--data=1", "--public", "--key", f"{loot}/devices/gateway.key"),
    ]
    if company.name == FOUNDER:
        commands.append(("send", story.accounts[VISITOR], "10000", "--key", f"{loot}/reserve.key"))
    for device in private_devices(company)[:1]:
        host.weft("command", "define", device.name, "power", "--values", "ON").ok()
        gateway = ("--gateway", f"http://{LOOPBACK}:{HTTP_PORT}")
        commands.append(("command", "send", device.name, "power", "ON", *owner, *gateway))
        commands.append(("grant", "token", "--private", f"{device.name}/#", *owner))
    for command in commands:
        ended = host.weft(*command)
        if ended.code != 4 or "key" not in ended.err:
            text = f"{ended.command} ends with {ended.code}: {ended.err}"
            story.report(Violation(Rule.RENEWED, text))


def _try_node(story: Story, thief: str, old_node: str) -> None:
    machine = story.lab.machines[thief]
    machine.up()
    story.lab.idle(CALLS_S)
    for member in story.world.live():
        if any(peer["id"] == old_node for peer in story.get(member, "/v1/peers")["peers"]):
            story.report(Violation(Rule.RENEWED, f"{member.name} accepts the old node key"))
    machine.down("KILL")
