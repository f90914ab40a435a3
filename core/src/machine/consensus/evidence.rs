//! Evidence: proof that a validator signed two contradicting statements.
//!
//! Invariant: the store keeps the first proof of each kind per validator and epoch, so a faulty
//! validator cannot fill the disk.
//!
//! Left out on purpose: references. The engine leaves convicted authors out if a quorum remains.

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

use super::Consensus;
use crate::{
    checkpoint::CheckpointRef,
    codec::Decode as _,
    commit::{Evidence, Offence, Signer},
    committee::Author,
    machine::interface::{Context, Event, Reads, Table, scan},
    time::Time,
};

impl Consensus {
    /// Keeps evidence against a validator that signed two checkpoints of one round.
    pub(super) fn handle_equivocation(&mut self, pair: [CheckpointRef; 2], cx: &mut Context<'_>) {
        let CheckpointRef { round, author, .. } = pair[1];
        let signer = |reference| {
            let found = self.engine.checkpoint(&reference)?;
            Some(Signer::from(found.checkpoint()))
        };
        if let [Some(first), Some(second)] = pair.map(signer) {
            self.keep_evidence(Evidence::new(first, second), cx);
        }
        cx.out.events.push(Event::Equivocated { author, round });
    }

    /// Keeps evidence against a validator that voted for two commits of one index.
    pub(crate) fn handle_double_vote(&mut self, votes: [Arc<Signer>; 2], cx: &mut Context<'_>) {
        let [first, second] = votes.map(Arc::unwrap_or_clone);
        let author = second.core.author;
        let round = second.core.round;
        self.keep_evidence(Evidence::new(first, second), cx);
        cx.out.events.push(Event::Equivocated { author, round });
    }

    fn keep_evidence(&mut self, evidence: Option<Evidence>, cx: &mut Context<'_>) {
        let Some(evidence) = evidence else { return };
        let kind = match evidence.offence() {
            Offence::TwoCheckpoints(_) => 0,
            Offence::TwoVotes(_) => 1,
        };
        convict(&evidence, &mut self.convicted);
        let [high, low] = evidence.author().0.to_be_bytes();
        let mut key = Vec::from([high, low, kind]);
        if evidence.epoch() > 0 {
            key.extend(evidence.epoch().to_be_bytes());
        }
        let mut tables = cx.tables();
        if tables.bytes(Table::Evidence, &key).is_none() {
            tables.write(Table::Evidence, &key, &evidence);
        }
    }
}

/// The stored evidence.
pub(crate) fn stored_evidence(reads: &dyn Reads) -> Vec<Evidence> {
    let all = scan(Table::Evidence, Vec::new(), reads);
    let decode = |(_, bytes): (_, bytes::Bytes)| Evidence::from_bytes(&bytes);
    all.map(|record| decode(record).expect("a stored evidence record decodes")).collect()
}

/// Validators of `epoch` against which the store has evidence.
pub(super) fn convicted(epoch: u32, reads: &dyn Reads) -> BTreeMap<Author, Time> {
    let mut convicted = BTreeMap::new();
    for evidence in stored_evidence(reads).iter().filter(|one| one.epoch() == epoch) {
        convict(evidence, &mut convicted);
    }
    convicted
}

fn convict(evidence: &Evidence, convicted: &mut BTreeMap<Author, Time>) {
    let time = convicted.entry(evidence.author()).or_default();
    *time = evidence.time().max(*time);
}
