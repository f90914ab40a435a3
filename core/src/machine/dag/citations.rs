//! Citation tracker: selects the transactions that the next checkpoint of a validator cites.
//!
//! In: attached transactions, citations by accepted checkpoints, ordered transactions. Out: tips to
//! cite. A citation of a tip covers all its ancestors. So a checkpoint that cites only uncited tips
//! covers the most in the fewest bytes, and validators that divide the tips among themselves cite
//! none twice.
//!
//! ```text
//! waiting (anchor above the own round) -> open -> cited -> ordered, and removed
//!                                          ^        |
//!                                          +--------+ not ordered after RECOVER_ROUNDS
//! ```
//!
//! An uncited tip is open and has no open child. Its id assigns it to one validator. After
//! [`ASSIGNED_ROUNDS`], any validator may cite it. The same holds after its citation has expired,
//! because a checkpoint that never counts must not hide the transactions that it cites. The leader
//! of a round cites the tips of all validators, since the transactions that it cites are ordered
//! first.
//!
//! Invariant: the tracker holds each attached transaction that is neither ordered nor dropped,
//! once. Each transition of the picture has logarithmic cost. A child that is not open, for example
//! because its anchor is invented, never prevents the citation of its parents.
//!
//! If a checkpoint has no room for all tips, issuers are served by fair queueing. Each issuer is
//! charged for the newly cited bytes of its own, whichever tip they are ancestors of. So an issuer
//! gains nothing by having its transactions approved by others, and pays nothing for their
//! descendants.
//!
//! In a new epoch all citations start anew, since checkpoints above the last leader order nothing.
//!
//! Left out on purpose: the weight of a balance, and the limit of attached transactions
//! (`mempool::scheduler`).

mod uncited;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use self::uncited::UncitedTips;
use super::id_map::{IdHasher, IdMap};
use crate::address::Address;
use crate::committee::Author;
use crate::digest::TxId;
use crate::epoch::Horizon;
use crate::machine::interface::LogEntry;
use crate::params::{RECOVER_ROUNDS, TIPS_MAX};
use crate::tx::Body;
use crate::units::Round;

/// Rounds in which only the assigned validator cites a tip.
const ASSIGNED_ROUNDS: u64 = 2;

/// Rounds of 50 ms for which a transaction must stay orderable after its citation.
const CITE_MARGIN: u64 = 100;

/// Rounds of 50 ms after which an uncited tip is assumed to be missing at other nodes. A committee
/// that has the tip needs a few.
const OVERDUE_ROUNDS: u64 = 16;

#[derive(Debug)]
struct Entry {
    issuer: Address,
    bytes: u32,
    parents: [TxId; 2],
    anchor: Round,
    /// The round since which it is uncited. After an expired citation, the round of that citation.
    since: Round,
    /// The round of the checkpoint that cited it, until the citation expires.
    cited_in: Option<Round>,
    is_open: bool,
    open_children: u32,
}

/// Order of uncited tips: by age, then by the distance from this validator to the assigned one, so
/// that validators do not all begin with the same tip of others.
type TipKey = (Round, u16, TxId);

/// Attached, unordered transactions with their citations.
#[derive(Debug)]
pub(crate) struct CitationTracker {
    own: Author,
    validators: u16,
    /// Limit of tracked transactions. Beyond, those with an anchor above the own round are dropped.
    /// The others stay until they are stale: while rounds stand still, these are the acknowledged
    /// ones.
    count_max: usize,
    round: Round,
    horizon: Horizon,
    entries: IdMap<TxId, Entry>,
    /// Number of open transactions.
    open_count: usize,
    by_anchor: BTreeSet<(Round, TxId)>,
    by_citation: BTreeSet<(Round, TxId)>,
    /// Uncited tips that are assigned to this validator.
    own_tips: UncitedTips,
    /// Uncited tips that are assigned to others.
    other_tips: UncitedTips,
}

impl CitationTracker {
    /// An empty tracker for the place `own` among `validators`.
    pub(crate) const fn new(
        own: Author,
        validators: u16,
        horizon: Horizon,
        count_max: usize,
        hasher: IdHasher,
    ) -> Self {
        assert!(own.0 < validators, "the own index is below the number of validators");
        Self {
            own,
            validators,
            count_max,
            round: Round::ZERO,
            horizon,
            entries: IdMap::new(hasher),
            open_count: 0,
            by_anchor: BTreeSet::new(),
            by_citation: BTreeSet::new(),
            own_tips: UncitedTips::new(),
            other_tips: UncitedTips::new(),
        }
    }

    /// Number of transactions that are attached and neither ordered nor dropped.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Number of transactions that can be ordered and are not yet. Those with an anchor above the
    /// own round, or too far below it, do not count, because such anchors cost nothing to invent.
    pub(crate) fn in_flight(&self) -> usize {
        self.open_count + self.by_citation.len()
    }

    /// Whether no transaction is tracked.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.len() == 0
    }

    /// Whether this validator has tips to cite now.
    pub(crate) fn has_citable_tips(&self) -> bool {
        !self.own_tips.is_empty()
            || self.other_tips.has_before(self.uncited_before(ASSIGNED_ROUNDS))
    }

    /// At most `max` transactions, and [`TIPS_MAX`], for the own checkpoint of `round`. Half of the
    /// room is for tips that others did not cite, or the tips of a silent validator would wait
    /// while all others are busy. Empty for a round below the current one, because the anchors of
    /// the tips may be above it.
    ///
    /// A leader cites the tips of all validators: transactions that only others of this round cite
    /// are ordered by the next leader, one round later.
    ///
    /// `weigh` returns the weight of an issuer. It is called only if there is no room for all.
    pub(crate) fn candidates(
        &self,
        round: Round,
        is_leader: bool,
        max: usize,
        weigh: &dyn Fn(&Address) -> u64,
    ) -> Vec<TxId> {
        if round < self.round {
            return Vec::new();
        }
        let max = max.min(TIPS_MAX);
        let others_before = self.uncited_before(if is_leader { 0 } else { ASSIGNED_ROUNDS });
        let others_max = (max / 2).max(max.saturating_sub(self.own_tips.len()));
        let mut chosen = self.choose(&self.other_tips, others_before, others_max, weigh);
        let own = self.choose(&self.own_tips, Round(u64::MAX), max - chosen.len(), weigh);
        chosen.extend(own);
        chosen
    }

    /// The limit of `since` for tips that have been uncited for more than `rounds`.
    const fn uncited_before(&self, rounds: u64) -> Round {
        match rounds {
            // Zero rounds include the tips of the current round.
            0 => Round(self.round.0.saturating_add(1)),
            _ => Round(self.round.0.saturating_sub(rounds)),
        }
    }

    /// The oldest uncited tips that other nodes probably lack, at most `max`.
    pub(crate) fn overdue(&self, max: usize) -> Vec<TxId> {
        let below = self.uncited_before(self.horizon.round_time.scale(OVERDUE_ROUNDS));
        self.own_tips.before(below).chain(self.other_tips.before(below)).take(max).collect()
    }

    /// Adds an attached transaction, after its parents.
    pub(crate) fn add(&mut self, citable: Citable) {
        let Citable { id, parents, anchor, issuer, bytes } = citable;
        let anchor = self.in_own_epoch(anchor);
        let since = self.round.max(anchor);
        let entry = Entry {
            issuer,
            bytes,
            parents,
            anchor,
            since,
            cited_in: None,
            is_open: false,
            open_children: 0,
        };
        let previous = self.entries.insert(id, entry);
        assert!(previous.is_none(), "a transaction is attached once");
        self.by_anchor.insert((anchor, id));
        self.update_open(&id);
    }

    /// Drops the transactions with the highest anchors above the own round until the limit holds,
    /// and returns them. Such anchors cost nothing to invent, and a validator that has reached the
    /// round will cite them.
    pub(crate) fn drop_far(&mut self) -> Vec<TxId> {
        let mut far = Vec::new();
        while self.entries.len() > self.count_max
            && let Some((_, id)) = self.by_anchor.last().filter(|(anchor, _)| *anchor > self.round)
        {
            let id = *id;
            self.remove(&id);
            far.push(id);
        }
        far
    }

    /// Advances to `round`. Opens the transactions whose anchor is reached or whose citation has
    /// expired. Closes those that are too old for the own checkpoints.
    pub(crate) fn enter_round(&mut self, round: Round) {
        if round <= self.round {
            return;
        }
        let previous = core::mem::replace(&mut self.round, round);
        while let Some((cited, id)) = self.by_citation.first().copied()
            && is_expired(cited, round)
        {
            self.by_citation.pop_first();
            let entry = self.entries.get_mut(&id).expect("a cited transaction is tracked");
            entry.cited_in = None;
            entry.since = cited;
            self.update_open(&id);
        }
        let too_old = (self.oldest_citable(previous), self.oldest_citable(round));
        for (from, to) in [(Round(previous.0 + 1), Round(round.0 + 1)), too_old] {
            let affected = self.by_anchor.range((from, TxId::ZERO)..(to, TxId::ZERO));
            let affected: Vec<TxId> = affected.map(|(_, id)| *id).collect();
            affected.iter().for_each(|id| self.update_open(id));
        }
    }

    /// Marks `tips` and their uncited ancestors as cited by an accepted checkpoint of `round`.
    pub(crate) fn add_citations(&mut self, round: Round, tips: &[TxId]) {
        // An expired citation would be reverted at once.
        if is_expired(round, self.round) {
            return;
        }
        let mut stack = tips.to_vec();
        while let Some(id) = stack.pop() {
            let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.cited_in.is_none())
            else {
                continue;
            };
            entry.cited_in = Some(round);
            stack.extend(entry.parents);
            self.by_citation.insert((round, id));
            self.update_open(&id);
        }
    }

    /// Removes a transaction that was ordered or dropped.
    pub(crate) fn remove(&mut self, id: &TxId) {
        self.close(id);
        if let Some(entry) = self.entries.remove(id) {
            self.by_anchor.remove(&(entry.anchor, *id));
            if let Some(round) = entry.cited_in {
                self.by_citation.remove(&(round, *id));
            }
        }
    }

    /// Drops and returns the transactions that no leader after the one of `round` can order. Their
    /// issuers must attach them again.
    pub(crate) fn drop_stale(&mut self, round: Round, horizon: Horizon) -> Vec<TxId> {
        let oldest = round.count().saturating_sub(horizon.anchor_lag(round));
        let oldest = Round::new(self.round.epoch(), oldest);
        let stale = self.by_anchor.range(..(oldest, TxId::ZERO));
        let stale: Vec<TxId> = stale.map(|(_, id)| *id).collect();
        stale.iter().for_each(|id| self.remove(id));
        stale
    }

    /// Continues in the first `round` of an epoch, with nothing cited.
    pub(crate) fn enter_epoch(
        &mut self,
        own: Author,
        validators: u16,
        horizon: Horizon,
        round: Round,
    ) {
        let empty = Self::new(own, validators, horizon, self.count_max, self.entries.hasher());
        let Self { mut entries, by_anchor, .. } = core::mem::replace(self, Self { round, ..empty });
        for (_, id) in &by_anchor {
            let Some(entry) = entries.remove(id) else { continue };
            let anchor = self.in_own_epoch(entry.anchor);
            let since = round.max(anchor);
            let cited_in = None;
            let entry =
                Entry { anchor, since, cited_in, is_open: false, open_children: 0, ..entry };
            self.entries.insert(*id, entry);
            self.by_anchor.insert((anchor, *id));
        }
        // Opening a child changes its parents, so all entries must be present first.
        by_anchor.iter().for_each(|(_, id)| self.update_open(id));
    }

    /// The oldest anchor of a transaction that the own checkpoint of `round` cites.
    fn oldest_citable(&self, round: Round) -> Round {
        let ordered_by = Round(round.0 + self.horizon.round_time.scale(CITE_MARGIN));
        Round(ordered_by.0.saturating_sub(self.horizon.anchor_lag(ordered_by)))
    }

    /// Opens or closes `id`, according to its citation and its anchor.
    fn update_open(&mut self, id: &TxId) {
        let Some(entry) = self.entries.get(id) else {
            return;
        };
        let is_open = entry.cited_in.is_none()
            && (self.oldest_citable(self.round)..=self.round).contains(&entry.anchor);
        match (entry.is_open, is_open) {
            (false, true) => self.open(id),
            (true, false) => self.close(id),
            _ => {}
        }
    }

    fn open(&mut self, id: &TxId) {
        let Some(entry) = self.entries.get_mut(id) else {
            return;
        };
        entry.is_open = true;
        self.open_count += 1;
        let since = entry.since;
        let parents = entry.parents;
        let is_tip = entry.open_children == 0;
        if is_tip {
            self.add_uncited_tip(since, *id);
        }
        for parent in parents {
            let Some(entry) = self.entries.get_mut(&parent) else {
                continue;
            };
            entry.open_children += 1;
            let was_tip = entry.is_open && entry.open_children == 1;
            let since = entry.since;
            if was_tip {
                self.remove_uncited_tip(since, parent);
            }
        }
    }

    fn close(&mut self, id: &TxId) {
        let Some(entry) = self.entries.get_mut(id).filter(|entry| entry.is_open) else {
            return;
        };
        entry.is_open = false;
        self.open_count -= 1;
        let since = entry.since;
        let parents = entry.parents;
        let was_tip = entry.open_children == 0;
        if was_tip {
            self.remove_uncited_tip(since, *id);
        }
        for parent in parents {
            let Some(entry) = self.entries.get_mut(&parent) else {
                continue;
            };
            entry.open_children -= 1;
            let is_tip = entry.is_open && entry.open_children == 0;
            let since = entry.since;
            if is_tip {
                self.add_uncited_tip(since, parent);
            }
        }
    }

    fn add_uncited_tip(&mut self, since: Round, id: TxId) {
        let distance = self.distance(&id);
        if let Some(issuer) = self.entries.get(&id).map(|entry| entry.issuer) {
            self.uncited_tips(distance).insert((since, distance, id), issuer);
        }
    }

    fn remove_uncited_tip(&mut self, since: Round, id: TxId) {
        let distance = self.distance(&id);
        if let Some(issuer) = self.entries.get(&id).map(|entry| entry.issuer) {
            self.uncited_tips(distance).remove(&(since, distance, id), &issuer);
        }
    }

    const fn uncited_tips(&mut self, distance: u16) -> &mut UncitedTips {
        if distance == 0 { &mut self.own_tips } else { &mut self.other_tips }
    }

    /// Distance from this validator to the one to which `id` is assigned. Ids are digests, so their
    /// first bytes distribute them evenly.
    fn distance(&self, id: &TxId) -> u16 {
        let [a, b, c, d, ..] = *id.as_bytes();
        let assigned = u32::from_le_bytes([a, b, c, d]) % u32::from(self.validators);
        let distance = assigned + u32::from(self.validators) - u32::from(self.own.0);
        u16::try_from(distance % u32::from(self.validators)).expect("below a 16-bit number")
    }

    /// An anchor of an earlier epoch as a round of the current one, so that distances are
    /// differences. An anchor of a later epoch stays above all rounds of the current one.
    fn in_own_epoch(&self, anchor: Round) -> Round {
        Round::new(anchor.epoch().max(self.round.epoch()), anchor.count())
    }
}

/// The facts of an attached transaction that citations depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Citable {
    pub(crate) id: TxId,
    pub(crate) parents: [TxId; 2],
    pub(crate) anchor: Round,
    /// The flow in fair queueing: the issuer of an authentic body.
    pub(crate) issuer: Address,
    /// Cost in fair queueing: the length, the members of a bundle, and the cost of computing.
    pub(crate) bytes: u32,
}

impl Citable {
    pub(crate) fn new(entry: &LogEntry, body: &Body, flow: Address) -> Self {
        let parents = entry.attachment.parents;
        let anchor = entry.attachment.anchor.round;
        let bytes = entry.bytes + body.payload.member_bytes() + body.payload.fuel_bytes();
        Self { id: entry.id, parents, anchor, issuer: flow, bytes }
    }
}

/// Whether a citation in round `cited` no longer counts in `round`.
const fn is_expired(cited: Round, round: Round) -> bool {
    round.0.saturating_sub(cited.0) >= RECOVER_ROUNDS
}

#[cfg(test)]
mod tests;
