//! Agreement object: the specification and the current state of an agreement on the ledger.
//!
//! Invariant: an ended agreement holds no value but its bond, and has no terms, state and votes.
//!
//! A halt extends an agreement: it gets a later end, and more time before its timer.
//!
//! A module computes its own periods, so a later timer alone would not help. A module that reads
//! halts gets them in its input. For each other module, the clock stands still below the timer.
//!
//! Invariant: the timer runs at the end of the agreement at the latest.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{
    ARBITERS_MAX, Event, Member, PARTIES_MAX, RESULT_LIFETIME, STATE_BYTES_MAX, Spec, decode_short,
    encode_short,
};
use crate::codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option};
use crate::digest::{BodyId, DIGEST_BYTES};
use crate::halt::Halt;
use crate::time::{Span, Time};
use crate::units::Amount;

/// Time before a timer or the end that counts as the period for a reaction, if the module does not
/// read halts. The released templates have this time to object by default.
pub const REACTION_PERIOD: Span = Span::from_secs(48 * 3_600);

/// The smallest step of the ledger time.
const TICK: Span = Span::from_millis(1);

/// Number of halts that a module gets.
const HALTS_MAX: usize = 16;

/// An agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Agreement {
    /// Id of the body that proposed the agreement.
    pub id: BodyId,
    /// The specification.
    pub spec: Spec,
    /// Proposed, active or ended.
    pub status: Status,
    /// Ledger time of the start.
    pub start: Option<Time>,
    /// The remaining deposit of each party; `None` before the party accepts.
    pub deposits: Vec<Option<Amount>>,
    /// The party that owns each device; `None` before the device is locked.
    pub holders: Vec<Option<u8>>,
    /// The last vote of each voter.
    pub votes: Vec<SettlementVote>,
    /// The period of each vote. Empty if the votes were cast under protocol 6.
    pub vote_periods: BTreeMap<Member, VotePeriod>,
    /// Ledger time of a proposal under protocol 7 or later, while the status is `Proposed`.
    pub proposed_at: Option<Time>,
    /// Last ledger time of an ended agreement, in place of 30 days: the expiry of its last Grant,
    /// or the end of a proposal that never started.
    pub kept_until: Option<Time>,
    /// The effect of halts, while the status is `Active`.
    pub extension: Option<Extension>,
    /// The state of the module.
    pub state: Bytes,
    /// Number of timer events that may follow.
    pub timers_left: u8,
    /// Ledger time after which the next timer event is due; before the end.
    pub timer: Option<Time>,
    /// Number of steps.
    pub steps: u64,
    /// Digest over all steps: each step gives `H("weft.agh", history | step)`.
    pub history: [u8; DIGEST_BYTES],
    /// Locked value of party 0, which returns when the object is removed.
    pub bond: Amount,
}

/// Status of an agreement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// A required party has not accepted.
    Proposed,
    /// The module receives events.
    Active,
    /// All deposits are paid or returned, and all devices are unlocked.
    Ended {
        /// A result of the module, or from [`RESULT_RESERVED`](super::RESULT_RESERVED) on a result
        /// of the ledger.
        result: u16,
        /// Ledger time of the last step.
        at: Time,
    },
}

/// A vote for a settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettlementVote {
    /// The voter.
    pub member: Member,
    /// Digest over the effects of the settlement.
    pub digest: [u8; DIGEST_BYTES],
}

/// The time in which a vote counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VotePeriod {
    /// Ledger time of the vote.
    pub cast: Time,
    /// Last ledger time at which the vote counts.
    pub expiry: Time,
}

/// Added to the tag of the status if the periods of the votes follow the votes.
const HAS_PERIODS: u8 = 4;
/// Added to the tag of the status if an extension follows the tag.
const HAS_EXTENSION: u8 = 8;

impl Agreement {
    /// Whether the steps that gave `replayed` are those of this object. No step sets
    /// [`Self::proposed_at`] and [`Self::kept_until`].
    pub fn matches_replay(&self, replayed: Self) -> bool {
        *self == Self { proposed_at: self.proposed_at, kept_until: self.kept_until, ..replayed }
    }

    /// The voters with a stored vote that has not expired at `now`.
    pub fn voters(&self, now: Time) -> impl Iterator<Item = Member> {
        let voters = self.votes.iter().map(|vote| vote.member);
        voters.filter(move |voter| self.vote_periods.get(voter).is_none_or(|one| now <= one.expiry))
    }

    /// The value that the object holds: the bond and the remaining deposits.
    pub fn value(&self) -> Amount {
        let deposits = self.deposits.iter().flatten();
        Amount(deposits.fold(self.bond.0, |sum, deposit| sum.saturating_add(deposit.0)))
    }

    /// Last ledger time of the current status.
    pub fn status_until(&self) -> Time {
        match self.status {
            Status::Proposed => self.spec.deadline,
            Status::Active => self.end_in_force(),
            Status::Ended { at, .. } => self.kept_until.unwrap_or(at + RESULT_LIFETIME),
        }
    }

    /// Ledger time after which the ledger changes the object without a body.
    pub fn due(&self) -> Time {
        self.timer_in_force().unwrap_or_else(|| self.status_until())
    }

    /// Whether the agreement has ended.
    pub const fn has_ended(&self) -> bool {
        matches!(self.status, Status::Ended { .. })
    }

    /// Whether bodies can change the agreement at the ledger time `now`.
    pub fn is_open(&self, now: Time) -> bool {
        !self.has_ended() && now <= self.status_until()
    }

    /// Whether party `index` has accepted.
    pub fn has_accepted(&self, index: u8) -> bool {
        matches!(self.deposits.get(usize::from(index)), Some(Some(_)))
    }

    /// Whether the agreement is proposed and all required parties have accepted.
    pub fn is_ready_to_start(&self) -> bool {
        let mut parties = self.spec.parties.iter().zip(&self.deposits);
        self.status == Status::Proposed
            && parties.all(|(party, deposit)| !party.must_accept || deposit.is_some())
    }

    /// Last ledger time of a body: the end of the specification, or a later one after halts.
    pub fn end_in_force(&self) -> Time {
        self.extension.as_ref().map_or(self.spec.end, |extension| extension.end)
    }

    /// Ledger time after which the timer runs.
    pub fn timer_in_force(&self) -> Option<Time> {
        self.timer.map(|timer| self.extension.as_ref().and_then(|one| one.hold).unwrap_or(timer))
    }

    /// The time that the module gets at the ledger time `now`.
    pub fn clock(&self, now: Time) -> Time {
        let Some(Extension { hold, freeze, .. }) = &self.extension else { return now };
        match (self.timer, *hold) {
            // A held timer runs just after its own time, so the next period keeps its length.
            (Some(timer), Some(hold)) if now > hold => timer + TICK,
            (Some(timer), None) if now > timer => now,
            (timer, hold) => {
                let held = timer.filter(|_| hold.is_some()).map(|timer| timer.before(TICK));
                let frozen = freeze.filter(|freeze| now <= freeze.until).map(|freeze| freeze.at);
                held.into_iter().chain(frozen).fold(now, Time::min)
            }
        }
    }

    /// Applies a halt. `is_read` says whether the module reads halts.
    pub(super) fn extend(&mut self, halt: Halt, is_read: bool) {
        let due = self.timer_in_force();
        let unchanged =
            Extension { end: self.spec.end, hold: None, freeze: None, halts: Vec::new() };
        let extension = self.extension.get_or_insert(unchanged);
        extension.end = extension.end + halt.span();
        if is_read {
            extension.halts.push(halt);
            extension.halts.drain(..extension.halts.len().saturating_sub(HALTS_MAX));
            return;
        }
        let later = |due: Time| halt.extend(due.before(REACTION_PERIOD), due);
        extension.hold = due.map(later).filter(|hold| Some(*hold) > self.timer);
        let running = extension.freeze.filter(|freeze| freeze.until >= halt.from);
        let running = running.map(|freeze| Freeze { until: later(freeze.until), ..freeze });
        let new = self.timer.zip(extension.hold);
        extension.freeze =
            running.or(new.map(|(timer, until)| Freeze { at: timer.before(TICK), until }));
    }

    /// Sets the hold after the module has answered `event` in the state `before`. A period that
    /// the module begins while its clock stands still must not end sooner for that reason.
    pub(super) fn renew_hold(&mut self, before: &Self, event: &Event, now: Time) {
        let is_unchanged = *event != Event::Timer && self.timer == before.timer;
        let Some(extension) = self.extension.as_mut().filter(|_| !is_unchanged) else { return };
        extension.hold = self.timer.and_then(|timer| {
            let period = timer.since(before.clock(now)).min(REACTION_PERIOD);
            Some((now + period).min(extension.end)).filter(|hold| *hold > timer)
        });
    }

    /// Lets the clock of the module run again, when its timer has run.
    pub(super) const fn release_clock(&mut self) {
        if let Some(extension) = &mut self.extension {
            extension.hold = None;
            extension.freeze = None;
        }
    }
}

impl Encode for Agreement {
    fn encode(&self, out: &mut Vec<u8>) {
        self.id.encode(out);
        self.spec.encode(out);
        let periods = if self.vote_periods.is_empty() { 0 } else { HAS_PERIODS };
        match self.status {
            Status::Proposed => out.push(periods),
            Status::Active if let Some(extension) = &self.extension => {
                out.push(1 + periods + HAS_EXTENSION);
                extension.encode(out);
            }
            Status::Active => out.push(1 + periods),
            Status::Ended { result, at } => {
                out.push(2);
                result.to_le_bytes().encode(out);
                at.encode(out);
            }
        }
        encode_option(self.start.as_ref(), out);
        for deposit in &self.deposits {
            encode_option(deposit.as_ref(), out);
        }
        for holder in &self.holders {
            encode_option(holder.map(|party| [party]).as_ref(), out);
        }
        encode_list(&self.votes, out);
        for period in self.votes.iter().filter_map(|vote| self.vote_periods.get(&vote.member)) {
            period.cast.encode(out);
            period.expiry.encode(out);
        }
        encode_short(&self.state, out);
        out.push(self.timers_left);
        // Each of the three times belongs to one status.
        encode_option(self.timer.or(self.proposed_at).or(self.kept_until).as_ref(), out);
        self.steps.to_le_bytes().encode(out);
        self.history.encode(out);
        self.bond.encode(out);
    }
}

impl Decode for Agreement {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let id = BodyId::decode(reader)?;
        let spec = Spec::decode(reader)?;
        let tag = reader.u8()?;
        let status = match tag {
            0 | 4 => Status::Proposed,
            1 | 5 | 9 | 13 => Status::Active,
            2 => Status::Ended { result: reader.u16()?, at: Time::decode(reader)? },
            tag => return Err(DecodeError::UnknownTag { field: "status", actual: tag.into() }),
        };
        let extension = (tag & HAS_EXTENSION > 0).then(|| Extension::decode(reader)).transpose()?;
        let start = reader.option("start")?;
        let deposits = spec.parties.iter().map(|_| reader.option("deposit"));
        let deposits = deposits.collect::<Result<_, _>>()?;
        let holders = spec.devices.iter().map(|_| reader.flag()?.then(|| reader.u8()).transpose());
        let holders = holders.collect::<Result<_, _>>()?;
        let votes = reader.list("votes", PARTIES_MAX + ARBITERS_MAX)?;
        let vote_periods =
            if tag & HAS_PERIODS == 0 { BTreeMap::new() } else { decode_periods(&votes, reader)? };
        let state = decode_short(reader, "state", STATE_BYTES_MAX)?;
        let timers_left = reader.u8()?;
        let time = reader.option("timer")?;
        Ok(Self {
            id,
            spec,
            status,
            start,
            deposits,
            holders,
            votes,
            vote_periods,
            proposed_at: time.filter(|_| status == Status::Proposed),
            kept_until: time.filter(|_| matches!(status, Status::Ended { .. })),
            extension,
            state,
            timers_left,
            timer: time.filter(|_| status == Status::Active),
            steps: reader.u64()?,
            history: reader.array()?,
            bond: Amount::decode(reader)?,
        })
    }
}

fn decode_periods(
    votes: &[SettlementVote],
    reader: &mut Reader<'_>,
) -> Result<BTreeMap<Member, VotePeriod>, DecodeError> {
    let mut periods = BTreeMap::new();
    for vote in votes {
        let cast = Time::decode(reader)?;
        let expiry = Time::decode(reader)?;
        periods.insert(vote.member, VotePeriod { cast, expiry });
    }
    if periods.is_empty() || periods.len() < votes.len() {
        return Err(DecodeError::NotCanonical { field: "votes", rule: "one period per voter" });
    }
    Ok(periods)
}

impl Encode for SettlementVote {
    fn encode(&self, out: &mut Vec<u8>) {
        self.member.encode(out);
        self.digest.encode(out);
    }
}

impl Decode for SettlementVote {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { member: Member::decode(reader)?, digest: reader.array()? })
    }
}

/// The effect of halts on an active agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Extension {
    /// The end that replaces that of the specification.
    pub end: Time,
    /// Ledger time until which the timer waits, and the clock of the module stays below the timer.
    pub hold: Option<Time>,
    /// The last halts, oldest first, if the module reads halts.
    pub halts: Vec<Halt>,
    freeze: Option<Freeze>,
}

/// The limit of the clock in the period that a halt has extended. The limit outlasts a change of
/// the timer, so each of several readings or statements in that period comes in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Freeze {
    at: Time,
    until: Time,
}

impl Encode for Extension {
    fn encode(&self, out: &mut Vec<u8>) {
        self.end.encode(out);
        encode_option(self.hold.as_ref(), out);
        encode_list(&self.halts, out);
        encode_option(self.freeze.as_ref(), out);
    }
}

impl Decode for Extension {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            end: Time::decode(reader)?,
            hold: reader.option("hold")?,
            halts: reader.list("halts", HALTS_MAX)?,
            freeze: reader.option("freeze")?,
        })
    }
}

impl Encode for Freeze {
    fn encode(&self, out: &mut Vec<u8>) {
        self.at.encode(out);
        self.until.encode(out);
    }
}

impl Decode for Freeze {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { at: Time::decode(reader)?, until: Time::decode(reader)? })
    }
}
