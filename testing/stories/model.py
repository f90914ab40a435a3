"""Model: the state that the promises of the guides imply after the steps of a story.

The model runs no program. State is either in the folder of a site or on the ledger, because a
restore takes back only the first, unless no other member has the newer ledger. Times are in ms.
"""

from __future__ import annotations

from collections import Counter
from copy import deepcopy
from dataclasses import dataclass, field, replace
from enum import Enum
from itertools import product
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection

    from model_incidents import Watch

HOUR_MS = 3_600_000
NEVER = 2**63
# The account and the machine of a person without a site.
VISITOR = "visitor"


@dataclass(frozen=True)
class Reading:
    """An acknowledged reading. No other one has its value."""

    stream: str
    generation: int
    value: float
    # The bounds of its time, which differ if the site dates the reading.
    earliest: int
    latest: int
    is_public: bool
    # False if the promises allow the reading to be absent.
    is_certain: bool = True
    # Whether somebody has attached the signed message of this private reading to the ledger.
    is_disclosed: bool = False
    # Whether a lost run may have sealed this reading. Its site keeps it, but without a proof.
    may_be_in_gap: bool = False

    def __deepcopy__(self, _memo: object) -> Reading:
        return self

    @property
    def device(self) -> str:
        """The name of its device."""
        return self.stream.partition("/")[0]

    @property
    def is_on_ledger(self) -> bool:
        """Whether each member has its value for good."""
        return self.is_public or self.is_disclosed

    def is_within(self, since: int, until: int) -> bool:
        """Whether each possible time lies in the span."""
        return since <= self.earliest and self.latest < until

    def touches(self, since: int, until: int) -> bool:
        """Whether a possible time lies in the span."""
        return since <= self.latest and self.earliest < until

    def optional(self) -> Reading:
        """Returns this reading as one that may be absent."""
        return replace(self, is_certain=False)


def in_chunks(readings: Collection[Reading]) -> list[Reading]:
    """Returns the readings as sessions and reports get them, which lack those of a gap."""
    return [it.optional() if it.may_be_in_gap else it for it in readings]


def with_disclosed(readings: list[Reading], stored: list[Reading]) -> list[Reading]:
    """Adds the disclosed readings among `stored`, which a reader may get without a right."""
    known = {reading.value for reading in readings}
    return readings + [it.optional() for it in stored if it.is_disclosed and it.value not in known]


@dataclass
class Device:
    """A sensor. Each claim on the ledger has another generation."""

    name: str
    generation: int
    is_public: bool
    token: str = ""
    is_removed: bool = False


@dataclass(frozen=True)
class Right:
    """The permission to read one generation of a device, from some time on."""

    device: str
    generation: int
    since: int = 0

    def select(self, readings: Collection[Reading]) -> list[Reading]:
        """Returns the readings that the right opens."""
        return [
            reading if reading.is_within(self.since, NEVER) else reading.optional()
            for reading in readings
            if reading.device == self.device
            and reading.generation == self.generation
            and reading.touches(self.since, NEVER)
        ]


class Kind(Enum):
    """The kinds of credential."""

    LOGIN = "login"
    OPERATOR = "login of an operator"
    VIEWER = "login of a viewer"
    LOGIN_CODE = "login code"
    READER = "reader token"
    QUERY = "query token"
    LINK = "link"
    DEVICE = "device token"


# The kinds of login, by their role.
ROLES = {"viewer": Kind.VIEWER, "operator": Kind.OPERATOR, "owner": Kind.LOGIN}


@dataclass
class Credential:
    """A secret that a site has given out, and that its holder keeps after its end."""

    name: str
    kind: Kind
    secret: str
    # The machine of the owner, or that of a login.
    creator: str
    right: Right | None = None
    until: int = NEVER


@dataclass(frozen=True)
class Message:
    """A request of a sensor that the site must recognise when it comes again."""

    name: str
    token: str
    command: tuple[str, ...]
    # The number of readings that the site had taken before.
    position: int


@dataclass(frozen=True)
class ImportedFile:
    """The file of an import, which the owner can repeat."""

    # The name of its stream.
    name: str
    generation: int
    target: str
    lines: tuple[str, ...]

    @property
    def device(self) -> str:
        """The name of its device."""
        return self.name.partition("/")[0]


@dataclass
class Folder:
    """The state that a backup of a site has."""

    devices: dict[str, Device] = field(default_factory=dict)
    readings: list[Reading] = field(default_factory=list)
    taken: int = 0
    # The values of the private readings that may still wait for the end of their proof interval.
    waiting: set[float] = field(default_factory=set)
    messages: list[Message] = field(default_factory=list)
    # The last file that was imported into each stream.
    imports: dict[str, ImportedFile] = field(default_factory=dict)
    erasures: list[tuple[str, int, int]] = field(default_factory=list)
    # Streams in which an erasure or a restore may have cost other readings their proof.
    damaged: set[str] = field(default_factory=set)
    # The names of the credentials that have not ended.
    valid: set[str] = field(default_factory=set)
    sales: dict[str, Right] = field(default_factory=dict)
    # Whether the ledger can have offers from after the copy, until the owner confirms the sales.
    has_lost_sales: bool = False
    # The values in a copy that came back. A seller may omit them, so that nobody pays twice.
    unsealed: set[float] = field(default_factory=set)
    ids: set[str] = field(default_factory=set)
    # Whether shares and sales wait for the owner's confirmation after a restore.
    is_suspended: bool = False
    # The names that the owner has given to other companies, or has used for them.
    names: dict[str, str] = field(default_factory=dict)
    # The company that the site has seen first with each claim, or None if it has met several.
    first_claims: dict[str, str | None] = field(default_factory=dict)
    blocked: set[str] = field(default_factory=set)
    # The companies with which a ticket has linked the site.
    tickets: set[str] = field(default_factory=set)
    # The shares of members without a link that the owner has accepted.
    accepted: set[Share] = field(default_factory=set)
    # Owner, name and generation of each device of which the owner wants no copy.
    declined: set[tuple[str, str, int]] = field(default_factory=set)
    # The kind of each named receiver.
    receivers: dict[str, str] = field(default_factory=dict)
    # The file with the secret of the key for which the site encrypts its backups.
    backup_key: str | None = None
    # The described unit of each stream or pattern, and the zone that the owner has chosen.
    units: dict[str, str] = field(default_factory=dict)
    time_zone: str | None = None
    is_stamped: bool = False
    # The token of the payment hook, and the time at which each top-up has used its limit.
    hook: str = ""
    counted: dict[str, int] = field(default_factory=dict)
    # The state of each top-up that waits for the owner, or is declined.
    held: dict[str, str] = field(default_factory=dict)
    # The time of the last restore on a new machine, which can lose the later declines.
    declines_lost_at: int = 0
    # The alarm rules, by their stream.
    watches: dict[str, Watch] = field(default_factory=dict)
    # The number of entries by kind, action and subject, and the objects that they have added.
    journal: Counter[tuple[str, str, str]] = field(default_factory=Counter)
    journaled: set[tuple[str, str]] = field(default_factory=set)

    def reserve(self, company: str, name: str) -> None:
        """Lets a name select one company, whatever names the others claim."""
        self.names = {other: it for other, it in self.names.items() if it != name}
        self.names[company] = name

    def note_temporary(self, kind: str, name: str) -> None:
        """Books an object that one step has added and removed."""
        self.journal.update((kind, action, name) for action in ("added", "removed"))

    def streams(self) -> list[str]:
        """Returns the streams that have readings, or had some."""
        return sorted({reading.stream for reading in self.readings} | self.damaged)

    def of_stream(self, stream: str) -> list[Reading]:
        """Returns the readings of a stream."""
        return [reading for reading in self.readings if reading.stream == stream]

    def sold(self) -> list[Reading]:
        """Returns the readings for sale. A sale may end when its device is removed or published."""
        sold = []
        for right in self.sales.values():
            device = self.devices[right.device]
            if device.generation != right.generation:
                continue
            lasts = not device.is_removed and not device.is_public
            private = [it for it in in_chunks(right.select(self.readings)) if not it.is_public]
            sold += private if lasts else [it.optional() for it in private]
        return sold

    def add(self, readings: Collection[Reading]) -> None:
        """Stores readings. An erasure also covers those that arrive later."""
        self.readings += readings
        self.taken += len(readings)
        self.waiting |= {it.value for it in readings if not it.is_public}
        for erasure in self.erasures:
            self._drop(*erasure)

    def lose_waiting_chunks(self) -> None:
        """Notes that the ledger may have chunks of the waiting readings, whose keys are lost."""
        self.readings = [
            replace(it, may_be_in_gap=True) if it.value in self.waiting else it
            for it in self.readings
        ]
        self.damaged |= {it.stream for it in self.readings if it.may_be_in_gap}

    def erase(self, stream: str, since: int, until: int) -> None:
        """Erases the private readings of a span."""
        self.erasures.append((stream, since, until))
        self._drop(stream, since, until)

    def _drop(self, stream: str, since: int, until: int) -> None:
        kept = []
        for reading in self.readings:
            if reading.stream != stream or reading.is_public or not reading.touches(since, until):
                kept.append(reading)
                continue
            self.damaged.add(stream)
            if reading.is_disclosed or not reading.is_within(since, until):
                kept.append(reading.optional())
        self.readings = kept


@dataclass(frozen=True)
class Invoice:
    """A payment with its id, or else with its reference."""

    name: str
    payer: str
    receiver: str
    amount: int
    has_id: bool = True


@dataclass(frozen=True)
class Share:
    """The right of a member to read a device of another one."""

    owner: str
    reader: str
    right: Right

    @property
    def name(self) -> str:
        """The word for this share in a story."""
        return f"{self.right.device}:{self.reader}"

    @property
    def device(self) -> tuple[str, str, int]:
        """Owner, name and generation of the shared device."""
        return (self.owner, self.right.device, self.right.generation)


@dataclass(frozen=True)
class Renewal:
    """A replacement of the keys of a site."""

    site: str
    # The machine that has the earlier keys.
    thief: str


@dataclass
class Ledger:
    """The state that each member has a copy of."""

    # Grows with each step in which the ledger goes on.
    version: int = 0
    validators: set[str] = field(default_factory=set)
    # With the amounts that are locked.
    balances: dict[str, int] = field(default_factory=lambda: {VISITOR: 0})
    paid: set[Invoice] = field(default_factory=set)
    # The top-ups, whose ids are apart from those of invoices.
    credited: set[Invoice] = field(default_factory=set)
    # The top-ups that their owner has declined. A later approval credits them all the same.
    declined: set[Invoice] = field(default_factory=set)
    # The generation of each claimed device, by owner and name.
    devices: dict[tuple[str, str], int] = field(default_factory=dict)
    shares: list[Share] = field(default_factory=list)
    # The owner and the name of each link that a guest was given.
    guests: set[tuple[str, str]] = field(default_factory=set)
    # The values of the public readings that are known to be final.
    published: set[float] = field(default_factory=set)
    renewals: list[Renewal] = field(default_factory=list)

    def transfer(self, payer: str, receiver: str, amount: int) -> None:
        """Moves money."""
        self.balances[payer] -= amount
        self.balances[receiver] = self.balances.get(receiver, 0) + amount

    def end_shares(self, owner: str, readers: Collection[str]) -> None:
        """Ends all shares of an owner with some companies."""
        self.shares = [it for it in self.shares if it.owner != owner or it.reader not in readers]

    def pay(self, invoice: Invoice) -> None:
        """Pays an invoice, unless it is paid."""
        if invoice not in self.paid:
            self.paid.add(invoice)
            self.transfer(invoice.payer, invoice.receiver, invoice.amount)

    def credit(self, payment: Invoice) -> None:
        """Credits a top-up, unless it is credited."""
        if payment not in self.credited:
            self.credited.add(payment)
            self.transfer(payment.payer, payment.receiver, payment.amount)


@dataclass
class Copy:
    """A backup, or a copy of the folder."""

    folder: Folder
    ledger: Ledger
    members: set[str]
    layout: int


@dataclass(eq=False)
class Company:
    """A company with its site."""

    name: str
    # The name that the site gives itself, which another site can claim too.
    claim: str
    folder: Folder = field(default_factory=Folder)
    # The ledger as this site last saw it.
    ledger: Ledger = field(default_factory=Ledger)
    credentials: dict[str, Credential] = field(default_factory=dict)
    # The logins that know the present address of the site.
    laptops: list[str] = field(default_factory=list)
    # The same for viewers and operators.
    staff: list[str] = field(default_factory=list)
    # Offers and channels outlast their sale, and keep the shop open.
    has_sold: bool = False
    # The amount of its last ticket.
    starting_balance: int = 0
    # Each token that the payment hook has ever had.
    hooks: list[str] = field(default_factory=list)
    backup: Copy | None = None
    snapshot: Copy | None = None
    is_running: bool = True
    is_on_island: bool = False
    # A restored site may wait until it reaches all of its partners.
    is_recovering: bool = False
    was_rolled_back: bool = False
    has_lost_folder: bool = False
    # The names of the devices that other companies have ever shared with this one.
    received: set[str] = field(default_factory=set)
    has_other_history: bool = False
    # The public streams with a reading that states a time hours after its commit.
    redated: set[str] = field(default_factory=set)

    def is_valid(self, credential: Credential, now: int) -> bool:
        """Whether a credential must work."""
        return credential.name in self.folder.valid and now < credential.until

    def issue(self, credential: Credential) -> None:
        """Notes a new credential."""
        self.credentials[credential.name] = credential
        self.folder.valid.add(credential.name)

    def end(self, name: str) -> None:
        """Ends a credential, and those that it has created, except the tokens of devices."""
        self.folder.valid.discard(name)
        for made in self.credentials.values():
            if made.creator == name and made.kind != Kind.DEVICE and made.name in self.folder.valid:
                self.end(made.name)

    def right_of(self, credential: Credential) -> Right | None:
        """Returns what a credential opens today. A reader token leaves out a later device."""
        right = credential.right
        if not right or credential.kind != Kind.READER:
            return right
        device = self.folder.devices.get(right.device)
        return right if device and device.generation == right.generation else None

    def lose_proofs(self, published: set[float]) -> None:
        """Notes that the chunks since an undone renewal name bodies that the ledger lacks."""
        folder = self.folder
        folder.damaged |= {it.stream for it in folder.readings if it.value not in published}

    def add_device(self, device: Device) -> None:
        """Adds a device, which no earlier description covers."""
        folder = self.folder
        folder.devices[device.name] = device
        folder.units = {
            pattern: unit
            for pattern, unit in folder.units.items()
            if not pattern.startswith(f"{device.name}/")
        }


@dataclass
class World:
    """All companies of a story, and their network."""

    companies: dict[str, Company] = field(default_factory=dict)
    # Each site that vouches for another one, with that one. A ticket links in both directions.
    links: set[tuple[str, str]] = field(default_factory=set)
    # The companies that have dropped out with the end of a link.
    cut_off: set[str] = field(default_factory=set)
    # Grows with each change of the members, their links, the validators or an address.
    layout: int = 0
    ledger: Ledger = field(default_factory=Ledger)
    # Whether an owner has let the only validator sign rounds again that members have seen.
    has_forked: bool = False
    # Each reading that a site ever took, by its value.
    sent: dict[float, Reading] = field(default_factory=dict)
    # Each invoice that a payer has tried.
    invoices: list[Invoice] = field(default_factory=list)
    # Each payment that a provider has reported.
    top_ups: list[Invoice] = field(default_factory=list)
    # Payments without a final result, with the machine that will repeat them.
    open_payments: dict[Invoice, str] = field(default_factory=dict)
    bought: dict[str, Counter[float]] = field(default_factory=dict)

    def are_linked(self, one: str, other: str) -> bool:
        """Whether one of two companies vouches for the other."""
        return (one, other) in self.links or (other, one) in self.links

    def partners(self, company: Company) -> list[Company]:
        """Returns the companies for which this one vouches."""
        return [it for it in self.companies.values() if (company.name, it.name) in self.links]

    def admitted(self) -> set[str]:
        """Returns the companies that links connect to a validator."""
        return _closure(self.ledger.validators, self.links)

    def dependants(self, one: str, other: str) -> set[str]:
        """Returns the companies that drop out when the link between two of them ends."""
        links = self.links - {(one, other), (other, one)}
        return self.admitted() - _closure(self.ledger.validators, links)

    def members(self) -> list[Company]:
        """Returns the admitted companies that share the history of the validators."""
        names = self.admitted()
        companies = self.companies.values()
        return [it for it in companies if it.name in names and not it.has_other_history]

    def name_at(self, viewer: Company, member: str) -> str | None:
        """Returns the name of a member at a site, or None if it can have a suffix there."""
        names = viewer.folder.names
        claim = self.companies[member].claim
        taken = [*names.values(), *(it.claim for it in self.companies.values())]
        return names.get(member, claim if taken.count(claim) == 1 else None)

    def is_ambiguous(self, viewer: Company, member: str) -> bool:
        """Whether the claim of a member must not select that member at a site."""
        names = viewer.folder.names
        claim = self.companies[member].claim
        unnamed = self.admitted() - names.keys() - {member} | {viewer.name}
        is_taken = claim in [*names.values(), *(self.companies[it].claim for it in unnamed)]
        was_taken = viewer.folder.first_claims.get(claim) not in (None, member)
        return member not in names and (is_taken or was_taken)

    def running(self) -> list[Company]:
        """Returns the members whose site runs."""
        return [member for member in self.members() if member.is_running]

    def are_peers(self, one: Company, other: Company) -> bool:
        """Whether two running members must be connected."""
        is_dialled = self.are_linked(one.name, other.name) or not self.ledger.validators.isdisjoint(
            [one.name, other.name]
        )
        is_blocked = one.name in other.folder.blocked or other.name in one.folder.blocked
        return is_dialled and not is_blocked and one.is_on_island == other.is_on_island

    def reachable(self, company: Company) -> list[Company]:
        """Returns the running members that a site reaches through its peers, with itself."""
        running = self.running()
        pairs = product([company, *running], running)
        peers = [(one.name, other.name) for one, other in pairs if self.are_peers(one, other)]
        names = _closure([company.name], peers)
        return [it for it in running if it.name in names]

    def is_quorum(self, companies: Collection[Company]) -> bool:
        """Whether the companies include more than two thirds of the validators."""
        votes = sum(company.name in self.ledger.validators for company in companies)
        return 3 * votes > 2 * len(self.ledger.validators)

    def live(self) -> list[Company]:
        """Returns the members for which the ledger must go on."""
        ready = [it for it in self.running() if not it.is_recovering]
        return [it for it in ready if self.is_quorum(set(self.reachable(it)) & set(ready))]

    def witnesses(self) -> list[Company]:
        """Returns the running sites with a history of their own that must see the other one."""
        names = self.admitted()
        apart = [it for it in self.companies.values() if it.has_other_history and it.name in names]
        live = set(self.live())
        return [it for it in apart if it.is_running and live & set(self.reachable(it))]

    def is_whole(self) -> bool:
        """Whether the ledger must go on for all members."""
        return self.live() == self.members()

    def awaited(self, company: Company) -> list[Company]:
        """Returns the members for which a restored site may wait."""
        linked = [it for it in self.partners(company) if it.name not in company.folder.blocked]
        return [it for it in linked if it in self.members()]

    def end_recoveries(self) -> None:
        """Notes the restored sites that reach their partners and a quorum."""
        for company in self.running():
            reachable = self.reachable(company)
            if set(self.awaited(company)) <= set(reachable) and self.is_quorum(reachable):
                company.is_recovering = False

    def adopt_top_ups(self) -> None:
        """Notes that each live member finds the credits and declines that its folder lacks."""
        for company in self.live():
            held = company.folder.held
            for payment in self.ledger.declined | self.ledger.credited:
                if payment.payer != company.name or payment.name not in held:
                    continue
                if payment in self.ledger.credited:
                    del held[payment.name]
                else:
                    held[payment.name] = "declined"

    def spread_ledger(self) -> None:
        """Notes that each live member has the present ledger, and knows the claims of all."""
        self.ledger.version += bool(self.live())
        claimants: dict[str, str | None] = {}
        for name in self.admitted():
            claim = self.companies[name].claim
            claimants[claim] = None if claim in claimants else name
        for company in self.live():
            company.ledger = deepcopy(self.ledger)
            company.folder.first_claims = claimants | company.folder.first_claims

    def copy(self, company: Company) -> Copy:
        """Returns the state of a live member."""
        return Copy(deepcopy(company.folder), deepcopy(self.ledger), self.admitted(), self.layout)

    def over_folder(self, company: Company, backup: Copy) -> Copy:
        """Returns the result of a restore that keeps the members of the replaced folder."""
        kept = company.folder
        folder = replace(
            backup.folder, names=kept.names, first_claims=kept.first_claims, blocked=kept.blocked
        )
        folder.backup_key = kept.backup_key or folder.backup_key
        folder.held = folder.held | kept.held
        folder.counted = folder.counted | kept.counted
        folder.declines_lost_at = max(folder.declines_lost_at, kept.declines_lost_at)
        return replace(backup, folder=folder, members=self.admitted())

    def can_catch_up(self, company: Company, copy: Copy) -> bool:
        """Whether a site with this copy must learn all that the others know."""
        others = [it for it in self.members() if it is not company]
        # The only validator would wait for an abandoned partner again, and fetch its history.
        is_sole = self.is_quorum([company])
        if is_sole and any(it.has_other_history for it in self.partners(company)):
            return False
        if copy.layout != self.layout or copy.ledger.renewals != self.ledger.renewals:
            # A copy that knows none of today's members has nobody to ask.
            known = copy.members - copy.folder.blocked
            blocks_validator = copy.folder.blocked & self.ledger.validators
            return (
                self.is_whole() and not blocks_validator and any(it.name in known for it in others)
            )
        # The only validator waits for its own links, so one of those needs the newest ledger.
        newest = max((it.ledger.version for it in others), default=0)
        versions = [copy.ledger.version, *(it.ledger.version for it in self.awaited(company))]
        return not is_sole or max(versions) >= newest

    def go_back(self, company: Company, copy: Copy, sources: Collection[Company]) -> None:
        """Replaces the folder of a site. The newest ledger among it and `sources` continues."""
        ledgers = [copy.ledger, *(source.ledger for source in sources)]
        self.ledger = deepcopy(max(ledgers, key=lambda ledger: ledger.version))
        company.ledger = copy.ledger
        for member in self.members():
            member.has_other_history = member.ledger.version > self.ledger.version
            self.has_forked |= member.has_other_history
        lost = company.folder
        company.has_lost_folder = True
        company.folder = deepcopy(copy.folder)
        kept = {reading.value for reading in copy.folder.readings}
        company.folder.damaged |= lost.damaged
        company.folder.damaged |= {it.stream for it in lost.readings if it.value not in kept}
        company.folder.has_lost_sales = bool(sources and (lost.sales or lost.has_lost_sales))
        company.folder.unsealed |= kept
        if sources:
            company.folder.lose_waiting_chunks()
        company.folder.readings += [
            reading if reading.value in self.ledger.published else reading.optional()
            for reading in lost.readings
            if reading.is_on_ledger and reading.value not in kept and sources
        ]
        company.is_recovering = True

    def undone_renewal(self, company: Company) -> Renewal | None:
        """Returns the first renewal of a site that only its own history has."""
        own = [it for it in company.ledger.renewals if it.site == company.name]
        return next((it for it in own if it not in self.ledger.renewals), None)

    def rejoin(self, company: Company) -> set[Invoice]:
        """Brings a site back from a history of its own. Returns its payments that are lost."""
        name = company.name
        old = company.ledger
        self.ledger.devices |= {key: it for key, it in old.devices.items() if key[0] == name}
        self.ledger.end_shares(name, self.companies)
        self.ledger.shares += [it for it in old.shares if it.owner == name]
        for owner, guest in old.guests - self.ledger.guests:
            if owner == name:
                company.end(guest)
        self.ledger.declined |= {it for it in old.declined if it.payer == name}
        lost = {it for it in old.paid - self.ledger.paid if it.payer == name}
        if self.undone_renewal(company):
            company.lose_proofs(self.ledger.published)
            company.backup = None
            company.snapshot = None
            # The node keeps its new key.
            self.layout += 1
        company.ledger = Ledger()
        company.has_other_history = False
        return lost


def _closure(start: Collection[str], edges: Collection[tuple[str, str]]) -> set[str]:
    """Returns `start`, and each name to which the edges lead from there."""
    found = set(start)
    while further := {to for origin, to in edges if origin in found} - found:
        found |= further
    return found
