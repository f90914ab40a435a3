"""Rules: the promises of a site."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum


class Rule(Enum):
    """A statement that must hold in each story."""

    SECRECY = "access: a principal gets only the readings that it may read"
    CLOSED = "access: a route refuses each principal that it is not meant for"
    ANONYMOUS = "access: without a credential, nobody learns the name of a device"
    PLAIN = "access: a port without TLS takes no token from outside of the site's networks"
    ENDED = "access: an ended credential opens nothing"
    RENEWED = "access: after a renewal, no secret of an earlier backup opens anything"
    NO_STRANGERS = "access: only members and their logins change a site or its ledger"
    OFFERS = "access: only the streams that the owner sells are on offer"
    NEW_DEVICE = "access: no new device gets the name of a removed one, and so its readings"
    TERMS = "access: a sale has no unnamed sample, and its repeat keeps each unnamed term"
    ENCRYPTED = "access: only its key opens the backup of a site that has one"
    LEAST = "access: no role, public post or plain backup comes about unless a flag names it"
    HIDDEN = "access: no list, error or journal has the URL of a receiver"
    COMPLETE = "readings: each way of reading has each acknowledged reading"
    ONCE = "readings: no reading appears twice"
    TIME = "readings: a reading has its own time, but none over an hour after its arrival"
    COPY = "readings: the copy of a partner loses what is erased, or no longer shared"
    SIGNED = "readings: a demand for signatures gives what the sensor has signed, and nothing else"
    STATISTICS = "readings: statistics follow from the readings"
    BALANCE = "money: balances follow the reported results, and an id pays once"
    PAYS = "money: a covered payment succeeds, unless the site has lost the id of that paid invoice"
    REPEAT = "money: a repeat continues a lost result, and a deliberate equal payment pays again"
    TOP_UPS = "money: a top-up is credited within the limit, and otherwise waits for the owner"
    NAMED = "money: once a member sells units, an invitation needs its amount"
    UNIT = "money: an agreement counts a sensor in its described unit, or is refused"
    LEAVING = "money: a site drops out with its money only after a warning and a confirmation"
    ONE_HISTORY = "network: all members have one history, and no round is signed twice"
    WITNESS = "network: a site that sees a second history says so for good"
    PROGRESS = "network: the ledger goes on for each member that reaches a quorum"
    MEMBERS = "network: each site lists the sites that links connect to a validator, by their names"
    REFUSAL = "network: an ambiguous name selects nobody, and a validator keeps its links"
    REJOIN = "network: a site that rejoins lists each of its payments that is lost"
    EARLIER_KEYS = "network: a rejoin that undoes a renewal installs the earlier keys, and says so"
    COMMITTEE = "network: an approved change of the validators takes effect"
    FIGURES = "reports: verdict and figures follow from the readings"
    FINDINGS = "reports: the owner is proved, and each doubt about the record has its finding"
    NAMESAKE = "reports: a name means the same device in a proof, a pipe and a feed as in a query"
    STAMPED = "reports: a time stamp covers each earlier reading, and is in each later backup"
    SCHEDULE = "reports: a schedule sends each ended period once, and covers or names each sensor"
    INCIDENTS = "incidents: each excursion is one incident, with its peak and its notes"
    HEARD = "alarms: whatever a site notices reaches its receivers, unless a rule names others"
    QUIET = "alarms: a receiver gets no alarm of a healthy sensor, or of a rule that names others"
    THAW = "alarms: a thaw reaches its receiver within a minute of the site's running, and ends"
    REFUSED = "faults: a site acknowledges no reading that it does not store"
    ROOM = "faults: near a full disk, a site refuses imports and public posts first, and says why"
    DOUBT = "faults: a lone site that starts days late commits nothing until its clock is trusted"
    REDATED = "faults: a reading under a wrong clock gets its true time"
    RECOVERS = "faults: a site takes readings under a wrong clock, and recovers from each fault"
    GREEN = "reports: a verification with limits fails if they are broken, or a day has no reading"
    LISTS = "honesty: the lists of a site show the effect of each successful request"
    KEPT = "honesty: a change keeps each setting that it does not name"
    JOURNAL = "honesty: each change is in the journal once, with its login"
    DOCTOR = "honesty: the doctor of a site without a working ledger says so"
    WARNED = "honesty: a site warns of a used-up quota, and of a sensor with a wrong clock"
    WORKS = "honesty: a request that the guides describe succeeds, and the site keeps running"


# No later answer makes up for a violation of these rules. The others may take a while to hold.
IMMEDIATE = {Rule.SECRECY, Rule.CLOSED, Rule.ENDED, Rule.NO_STRANGERS, Rule.ONCE, Rule.TIME}
IMMEDIATE |= {Rule.ONE_HISTORY, Rule.REFUSAL, Rule.RENEWED, Rule.HIDDEN, Rule.NAMESAKE}
IMMEDIATE |= {Rule.ANONYMOUS}


@dataclass(frozen=True)
class Violation:
    """An observation that breaks a rule."""

    rule: Rule
    text: str
