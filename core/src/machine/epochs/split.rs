//! Split guard: keeps the reports of a committee recovery that this node has missed.
//!
//! No signature proves a recovery file, so a report is a claim. Its effect depends on the time of
//! its arrival:
//!
//! ```text
//! running --no commit for `recovery_after`--> Away --quorum connected, or a commit--> Asking
//!    ^---------- a commit ---------- Asked <------ all have answered, or time is over ----/
//! ```
//!
//! Invariant: a report to a running validator changes nothing but the status. After an outage,
//! reporters of weight f or less delay signing by [`ASKING_TIME_MAX`] at most.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    committee::{Committee, VALIDATORS_MAX},
    digest::NodeId,
    epoch::Handover,
    machine::interface::{RecoveryReport, StateKey, Tables},
    time::{Span, Time},
    units::CommitIndex,
};

/// Longest time for which a returning validator waits for the reports of the others.
pub(crate) const ASKING_TIME_MAX: Span = Span::from_secs(10);

/// Time after the asking in which the withheld checkpoints reach the others.
const SETTLING_TIME: Span = Span::from_secs(2);

/// Reports of peers that are neither validators nor configured. Further ones are ignored.
const STRANGERS_MAX: usize = 8;

/// Stored reports: those of a whole committee, and as many configured peers. Further ones are
/// ignored, unless their sender is a validator.
const STORED_MAX: usize = 2 * VALIDATORS_MAX;

/// Relation of a reporter to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reporter {
    Validator,
    Configured,
    /// Its report ends with its connection, and never awaits the operator.
    Stranger,
}

/// Return of a validator from an outage that was long enough for a recovery.
#[derive(Debug)]
enum Outage {
    /// Too few validators are connected to continue the chain.
    Away,
    /// Signing pauses until all other validators have answered, or until this time.
    Asking { answered: BTreeSet<NodeId>, until: Time },
    /// The validator signs again. The next commit ends the outage.
    Asked { had_quorum: bool, settles_at: Option<Time> },
}

#[derive(Clone, Copy, Debug)]
struct Claim {
    report: RecoveryReport,
    is_dismissed: bool,
    is_stranger: bool,
}

/// Reports of peers, and the state of an outage.
#[derive(Debug, Default)]
pub(crate) struct SplitGuard {
    claims: BTreeMap<NodeId, Claim>,
    /// Whether the store lacks a change of the claims.
    is_unwritten: bool,
    /// The stage, and the last commit at its start.
    outage: Option<(Outage, CommitIndex)>,
}

/// The input of [`SplitGuard::advance`].
pub(crate) struct OutageInput<'a> {
    pub(crate) committee: &'a Committee,
    pub(crate) own: NodeId,
    /// Whether the connected validators and this one are a quorum.
    pub(crate) has_quorum: bool,
    pub(crate) last_commit: CommitIndex,
    pub(crate) now: Time,
    pub(crate) asking_time: Span,
}

impl SplitGuard {
    pub(crate) fn restore(tables: &Tables<'_>) -> Self {
        let stored = tables.read_state(StateKey::RecoveryReports);
        let StoredClaims(claims) = stored.unwrap_or_default();
        let claims = claims.into_iter().map(|claim| (claim.report.reporter, claim)).collect();
        Self { claims, ..Self::default() }
    }

    pub(crate) const fn is_in_outage(&self) -> bool {
        self.outage.is_some()
    }

    pub(crate) fn begin_outage(&mut self, last_commit: CommitIndex) {
        self.outage = Some((Outage::Away, last_commit));
    }

    /// Advances the stage of an outage. Returns whether the stage has changed.
    pub(crate) fn advance(&mut self, input: &OutageInput<'_>) -> bool {
        let OutageInput { committee, own, has_quorum, last_commit, now, asking_time } = *input;
        let Some((stage, since)) = &self.outage else { return false };
        let has_committed = last_commit > *since;
        let is_complete = |answered: &BTreeSet<NodeId>| {
            committee.nodes().iter().all(|node| *node == own || answered.contains(node))
        };
        let next = match stage {
            Outage::Away if has_quorum || has_committed => {
                Some(Outage::Asking { answered: BTreeSet::new(), until: now + asking_time })
            }
            Outage::Asking { answered, until } if *until <= now || is_complete(answered) => {
                let settles_at = Some(now + SETTLING_TIME);
                Some(Outage::Asked { had_quorum: has_quorum, settles_at })
            }
            Outage::Asked { .. } if has_committed => None,
            // A recovery can happen while this validator is cut off again.
            Outage::Asked { had_quorum: true, .. } if !has_quorum => Some(Outage::Away),
            Outage::Asked { had_quorum, settles_at: Some(at) } if *at <= now => {
                Some(Outage::Asked { had_quorum: *had_quorum, settles_at: None })
            }
            _ => return false,
        };
        self.outage = next.map(|stage| (stage, last_commit));
        true
    }

    pub(crate) const fn is_asking(&self) -> bool {
        matches!(self.outage, Some((Outage::Asking { .. }, _)))
    }

    /// Whether a checkpoint that the asking has delayed can still decide a commit.
    pub(crate) const fn delays_checkpoints(&self) -> bool {
        self.is_asking()
            || matches!(self.outage, Some((Outage::Asked { settles_at: Some(_), .. }, _)))
    }

    /// Whether the validator waits for the report of the validator `peer`.
    pub(crate) fn awaits(&self, peer: &NodeId) -> bool {
        let Some((Outage::Asking { answered, .. }, _)) = &self.outage else { return false };
        !answered.contains(peer)
    }

    /// Notes that the validator `peer` has sent all handovers that it knows.
    pub(crate) fn note_answer(&mut self, peer: NodeId) {
        if let Some((Outage::Asking { answered, .. }, _)) = &mut self.outage {
            answered.insert(peer);
        }
    }

    /// Notes a handover without signatures from `peer`. A dismissed report stays dismissed until
    /// the peer names another file.
    pub(crate) fn note_report(&mut self, peer: NodeId, role: Reporter, handover: &Handover) {
        let file = handover.vote().id.0;
        let known = self.claims.get(&peer).copied();
        let is_stranger = role == Reporter::Stranger;
        let peers = self.claims.values().filter(|claim| claim.is_stranger == is_stranger).count();
        let has_room = match role {
            Reporter::Validator => true,
            Reporter::Configured => peers < STORED_MAX,
            Reporter::Stranger => peers < STRANGERS_MAX,
        };
        let awaits_operator = (self.is_in_outage() && !is_stranger)
            || known.is_some_and(|claim| claim.awaits_operator());
        let epoch = handover.config.number;
        let last = handover.last.index;
        let report = RecoveryReport { reporter: peer, epoch, last, file, awaits_operator };
        let is_news = known.map_or(has_room, |claim| {
            claim.report.file != file || (!claim.is_dismissed && claim.report != report)
        });
        if is_news {
            self.claims.insert(peer, Claim { report, is_dismissed: false, is_stranger });
            self.is_unwritten |= !is_stranger;
        }
    }

    pub(crate) fn handle_disconnect(&mut self, peer: &NodeId) {
        if self.claims.get(peer).is_some_and(|claim| claim.is_stranger) {
            self.claims.remove(peer);
        }
    }

    /// Marks the reports of these peers as false.
    pub(crate) fn dismiss(&mut self, reporters: &[NodeId]) {
        for claim in self.claims.values_mut() {
            claim.is_dismissed |= reporters.contains(&claim.report.reporter);
        }
        self.is_unwritten = true;
    }

    /// Forgets all reports, because the operator has applied a recovery file.
    pub(crate) fn clear(&mut self) {
        self.is_unwritten |= !core::mem::take(&mut self.claims).is_empty();
    }

    /// Writes changed reports. Returns whether it wrote.
    pub(crate) fn write(&mut self, tables: &mut Tables<'_>) -> bool {
        if !core::mem::take(&mut self.is_unwritten) {
            return false;
        }
        let stored = self.claims.values().filter(|claim| !claim.is_stranger).copied();
        match Vec::from_iter(stored) {
            claims if claims.is_empty() => tables.remove_state(StateKey::RecoveryReports),
            claims => tables.write_state(StateKey::RecoveryReports, &StoredClaims(claims)),
        }
        true
    }

    /// Whether a correct validator is among those whose reports await the operator.
    pub(crate) fn has_stopped(&self, committee: &Committee) -> bool {
        let awaiting = self.claims.values().filter(|claim| claim.awaits_operator());
        let authors = awaiting.filter_map(|claim| committee.author_of(&claim.report.reporter));
        committee.weigh(authors) > committee.faulty()
    }

    /// The reports that the operator has not dismissed.
    pub(crate) fn reports(&self) -> Vec<RecoveryReport> {
        self.claims.values().filter(|claim| !claim.is_dismissed).map(|claim| claim.report).collect()
    }
}

impl Claim {
    const fn awaits_operator(&self) -> bool {
        self.report.awaits_operator && !self.is_dismissed
    }
}

/// The stored form: `reporter 32 | epoch 4 | commit 8 | file 32 | awaits 1 | dismissed 1` for each.
#[derive(Default)]
struct StoredClaims(Vec<Claim>);

impl Encode for StoredClaims {
    fn encode(&self, out: &mut Vec<u8>) {
        for Claim { report, is_dismissed, .. } in &self.0 {
            report.reporter.encode(out);
            out.extend_from_slice(&report.epoch.to_le_bytes());
            out.extend_from_slice(&report.last.0.to_le_bytes());
            out.extend_from_slice(&report.file);
            out.extend_from_slice(&[report.awaits_operator.into(), (*is_dismissed).into()]);
        }
    }
}

impl Decode for StoredClaims {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut claims = Vec::new();
        while reader.remaining() > 0 {
            let report = RecoveryReport {
                reporter: NodeId::decode(reader)?,
                epoch: reader.u32()?,
                last: CommitIndex(reader.u64()?),
                file: reader.array()?,
                awaits_operator: reader.flag()?,
            };
            claims.push(Claim { report, is_dismissed: reader.flag()?, is_stranger: false });
        }
        Ok(Self(claims))
    }
}
