"""Steps that give access to others, and that end it."""

from __future__ import annotations

from check_copies import check_copy
from check_readings import EVER, prove
from clock import MINUTE
from consent import with_consent
from lab import HTTPS_PORT, SITE
from model import HOUR_MS, NEVER, ROLES, VISITOR, Company, Credential, Kind, Right, Share
from rules import Rule, Violation
from steps_devices import active_devices, private_devices
from story import Story, step

# Stories skip whole hours, so no check happens near the end of these terms.
TERMS_MS = {"never": NEVER, "90min": 3 * HOUR_MS // 2, "30d": 30 * 24 * HOUR_MS}
CODE_MS = 15 * MINUTE * 1000


def _pick_name(story: Story, company: Company, stem: str) -> str:
    names = [f"{stem}{number}" for number in range(1, 5)]
    return story.pick("name", [name for name in names if name not in company.credentials])


def _pick_right(story: Story, company: Company) -> tuple[Right, list[str]]:
    """Chooses a private device, and whether a share of it includes the history."""
    device = story.pick("device", private_devices(company))
    if story.pick("since", ["now", "ever"]) == "ever":
        return Right(device.name, device.generation), ["--since", EVER]
    return Right(device.name, device.generation, story.lab.now_ms()), []


def _pick_term(story: Story, default: str) -> tuple[int, list[str]]:
    term = story.pick("until", TERMS_MS)
    return story.lab.now_ms() + TERMS_MS[term], [] if term == default else ["--until", term]


def _pick_valid(story: Story, company: Company, *kinds: Kind) -> Credential:
    of_kind = [it for it in company.credentials.values() if it.kind in kinds]
    return story.pick("name", [it for it in of_kind if company.is_valid(it, story.lab.now_ms())])


def confirmed(story: Story) -> list[Company]:
    """Returns the live members that owe no review of their shares and sales after a restore."""
    return [company for company in story.world.live() if not company.folder.is_suspended]


def visitable(story: Story) -> list[Company]:
    """Returns the running members that visitors and laptops reach."""
    return [company for company in story.world.running() if not company.is_on_island]


@step("shares", 4)
def share(story: Story) -> None:
    """The owner shares a device with another member, by its name."""
    owner = story.pick_site(confirmed(story))
    right, flags = _pick_right(story, owner)
    reader = story.pick("with", new_readers(story, owner, right.device))
    give_share(story, owner, reader, right, flags)


def new_readers(story: Story, owner: Company, device: str) -> list[Company]:
    """Returns the members with which the owner can share a device for the first time."""
    given = [it for it in story.world.ledger.shares if it.owner == owner.name]
    readers = [owner.name, *(it.reader for it in given if it.right.device == device)]
    readers += owner.folder.blocked
    return [it for it in story.world.members() if it.name not in readers]


def give_share(
    story: Story, owner: Company, reader: Company, right: Right, flags: list[str]
) -> None:
    """Shares a device, which replaces its earlier share with that reader."""
    name = story.name_at(owner, reader.name)
    story.host(owner).weft("share", right.device, "--with", name, *flags).ok()
    owner.folder.reserve(reader.name, name)
    reader.received.add(right.device)
    given = Share(owner.name, reader.name, right)
    ledger = story.world.ledger
    ledger.shares = [it for it in ledger.shares if (it.owner, it.name) != (owner.name, given.name)]
    ledger.shares.append(given)


@step("shares", 1.5)
def end_share(story: Story) -> None:
    """The owner ends the share of one member."""
    owner = story.pick_site(story.world.live())
    shares = story.world.ledger.shares
    ended = story.pick("share", [it for it in shares if it.owner == owner.name])
    user = story.pick("by", story.users(owner))
    reader = story.name_at(owner, ended.reader)
    user.weft("share", ended.right.device, "--with", reader, "--end").ok()
    shares.remove(ended)
    for stream in owner.folder.streams():
        if stream.startswith(f"{ended.right.device}/"):
            check_copy(story, owner, story.world.companies[ended.reader], stream)


@step("credentials", 2)
def link(story: Story) -> None:
    """The owner or a login gives a link to a guest."""
    company = story.pick_site(confirmed(story))
    name = _pick_name(story, company, "guest")
    right, since = _pick_right(story, company)
    until, term = _pick_term(story, "30d")
    user = story.pick("by", story.users(company))
    ended = user.weft("share", right.device, "--link", "--guest", name, *since, *term, "--json")
    secret = ended.ok().lines()[0]["url"].partition("#")[2]
    story.lab.transcript.bind("link", secret, "jq -r .url | cut -d '#' -f 2")
    company.issue(Credential(name, Kind.LINK, secret, user.name, right, until))
    story.world.ledger.guests.add((company.name, name))


@step("credentials", 1)
def end_link(story: Story) -> None:
    """The owner ends the link of one guest."""
    company = story.pick_site(story.world.live())
    guest = _pick_valid(story, company, Kind.LINK)
    assert guest.right
    story.host(company).weft("share", guest.right.device, "--guest", guest.name, "--end").ok()
    company.end(guest.name)


@step("credentials", 2)
def new_token(story: Story) -> None:
    """The owner or a login creates a reader token for a device."""
    company = story.pick_site(story.world.running())
    name = _pick_name(story, company, "reader")
    device = story.pick("device", active_devices(company))
    until, term = _pick_term(story, "never")
    user = story.pick("by", story.users(company))
    ended = user.weft("token", "new", name, "--read", f"{device.name}/*", *term, "--json").ok()
    right = Right(device.name, device.generation)
    company.issue(Credential(name, Kind.READER, user.keep(ended, "token"), user.name, right, until))


@step("credentials", 1)
def end_token(story: Story) -> None:
    """The owner removes a reader token."""
    company = story.pick_site(story.world.running())
    token = _pick_valid(story, company, Kind.READER)
    story.host(company).weft("token", "remove", token.name).ok()
    company.end(token.name)


@step("credentials", 1)
def new_query_token(story: Story) -> None:
    """The owner or a login creates a query token for a device that has private readings."""
    company = story.pick_site(story.world.live())
    name = _pick_name(story, company, "query")
    senders = {it.device for it in company.folder.readings if it.is_certain and not it.is_public}
    device = story.pick("device", [it for it in private_devices(company) if it.name in senders])
    user = story.pick("by", story.users(company))
    prove(story, company)
    ended = user.weft("grant", "token", "--private", f"{device.name}/#", "--json").ok()
    right = Right(device.name, device.generation)
    company.issue(Credential(name, Kind.QUERY, user.keep(ended, "token"), user.name, right))


@step("always", 0.8)
def log_in(story: Story) -> None:
    """The owner or a login creates a login code, which a new laptop uses now or later."""
    company = story.pick_site(visitable(story))
    name = _pick_name(story, company, f"{company.name}-pc")
    user = story.pick("by", story.users(company))
    moment = story.pick("used", ["now", "now", "later"])
    ended = with_consent(story, user, ("login", "--new", name, "--json"), "--role", "owner").ok()
    until = story.lab.now_ms() + CODE_MS
    code = Credential(name, Kind.LOGIN_CODE, user.keep(ended, "code"), user.name, until=until)
    company.issue(code)
    story.lab.add_machine(name)
    if moment == "now":
        redeem(story, company, code)


@step("credentials", 1)
def use_code(story: Story) -> None:
    """A laptop uses a login code of an earlier step."""
    company = story.pick_site(visitable(story))
    codes = [it for it in company.credentials.values() if it.kind == Kind.LOGIN_CODE]
    redeem(story, company, story.pick("name", codes))


def redeem(story: Story, company: Company, code: Credential) -> None:
    """Tries a login code, which works unless it has ended."""
    if 0 < code.until - story.lab.now_ms() < MINUTE * 1000:
        # The code could expire during the command.
        story.lab.idle(MINUTE)
    laptop = story.lab.machines[code.name]
    ended = laptop.weft("login", code.secret)
    if not company.is_valid(code, story.lab.now_ms()):
        if ended.code == 0:
            story.report(Violation(Rule.ENDED, f"the login code {code.name} works"))
        return
    ended.ok()
    secret = laptop.extract("login", "home/.config/weft/contexts.toml", "login_[0-9a-f]*")
    company.issue(Credential(code.name, Kind.LOGIN, secret, code.creator))
    company.laptops.append(code.name)
    if company.snapshot:
        company.snapshot.folder.valid.discard(code.name)


@step("credentials", 2)
def hire(story: Story) -> None:
    """The owner or a login gives a viewer or an operator a login."""
    company = story.pick_site(visitable(story))
    name = _pick_name(story, company, f"{company.name}-staff")
    role = story.pick("role", ["viewer", "operator"])
    user = story.pick("by", story.users(company))
    code = user.keep(user.weft("login", "--new", name, "--role", role, "--json").ok(), "code")
    laptop = story.lab.add_machine(name)
    laptop.weft("login", code).ok()
    secret = laptop.extract("login", "home/.config/weft/contexts.toml", "login_[0-9a-f]*")
    company.issue(Credential(name, ROLES[role], secret, user.name))
    company.staff.append(name)


@step("credentials", 2)
def overstep(story: Story) -> None:
    """A viewer or an operator tries a command of a higher role, which must change nothing."""
    company = story.pick_site(it for it in story.world.live() if not it.is_on_island)
    staff = story.pick("by", [it for it in company.staff if it in company.folder.valid])
    device = story.pick("device", private_devices(company)).name
    commands = {
        "pay": ("send", story.accounts[VISITOR], "5000"),
        "sell": ("market", "sell", f"{device}/#", "--price", "1", "--site"),
        "link": ("share", device, "--link"),
        "token": ("token", "new", "intruder", "--all"),
        "login": ("login", "--new", "intruder", "--role", "owner"),
        "publish": ("device", "set", device, "--public"),
        "erase": ("device", "erase", device, "--since", EVER, "--yes"),
        "retire": ("device", "retire", device, "--yes"),
        "back_up": ("backup", "site", "copy", "--unencrypted"),
    }
    if company.credentials[staff].kind == Kind.VIEWER:
        commands |= {"remove": ("device", "remove", device), "renew": ("device", "token", device)}
    ended = story.lab.machines[staff].weft(*commands[story.pick("command", commands)])
    if ended.code == 0 or " is needed for " not in ended.err:
        story.report(Violation(Rule.CLOSED, f"{ended.command} tells {staff}: {ended.err}"))


@step("credentials", 1.5)
def end_login(story: Story) -> None:
    """The owner has lost a laptop, and ends its login."""
    company = story.pick_site(story.world.running() if not story.world.open_payments else [])
    login = _pick_valid(story, company, *ROLES.values())
    story.host(company).weft("login", "--end", login.name).ok()
    company.end(login.name)


@step("always", 0.4)
def intrude(story: Story) -> None:
    """A visitor or a removed company runs a command of the guides against a site."""
    world = story.world
    company = story.pick_site(it for it in world.live() if not it.is_on_island)
    removed = [
        it.name
        for it in world.companies.values()
        if it not in world.members() and not it.is_on_island and not it.has_other_history
    ]
    stranger = story.pick("by", [VISITOR, *removed])
    url = f"https://{story.host(company).address}:{HTTPS_PORT}"
    commands = {
        "post": ("post", "notes/hello", "--data", "1", "--public"),
        "add": ("device", "new", "intruder", "--devices", url),
        "read": ("read", "#"),
    }
    verb = story.pick("command", commands)
    flags = ["--node", url, "--ca", f"../{company.name}/{SITE}/tls/authority.pem"]
    flags += [] if stranger == VISITOR else ["--key", f"{SITE}/owner.key"]
    ended = story.lab.machines[stranger].weft(*commands[verb], *flags)
    if ended.code == 0:
        text = f"{ended.command} works for {stranger}"
        story.report(Violation(Rule.NO_STRANGERS, text))
