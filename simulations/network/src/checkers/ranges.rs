//! C20 for counted streams: each node proves all readings that it can have, and no others.
//!
//! The reference ledger of a node with the complete history gives the expected readings. Nodes that
//! have pruned, or began at a snapshot, must prove the same ones from their first provable time.

use std::error::Error;

use weft_core::{
    codec::{Decode as _, Encode as _},
    commit::Certificate,
    count::{CountedStream, RangeProof},
    epoch::{NetworkConfig, PROTOCOL_BUNDLES, Trust},
    halt::Halt,
    machine::{Archive, NoRange, RangeRequest},
    time::{Span, Time},
    tx::Data,
};

use super::{
    Rule, Violation,
    counts::{Count, Reading},
    durability::is_whole,
    ledger::ReferenceLedger,
};
use crate::world::{Node, Posting, World};

/// Time within which a busy network certifies its newest state root.
const PROOF_DELAY_MAX: Span = Span::from_secs(20);

const TICK: Span = Span::from_millis(1);

/// One count on one node.
struct Prover<'a> {
    node: &'a Node,
    certificate: &'a Certificate,
    stored: CountedStream,
    /// The first ledger time that the node can prove.
    since: Time,
}

impl World {
    /// Checks the range proofs of all nodes, after everything is final. Returns the events of
    /// protocol 8 in this run.
    pub(crate) fn check_ranges(&mut self) -> Result<Vec<&'static str>, Violation> {
        let is_upgraded = self.handovers().iter().any(|to| to.config.protocol >= PROTOCOL_BUNDLES);
        let Some(whole) = self.live().find(|node| is_upgraded && is_whole(node)) else {
            return Ok(Vec::new());
        };
        let replayed = ReferenceLedger::replay(whole, &self.genesis, &whole.events().commits);
        let ReferenceLedger { counts, halts, mut events, .. } =
            replayed.map_err(|broken| self.located(&broken))?;
        let mut nodes = self.honest_numbers();
        nodes.retain(|number| self.node(*number).is_live() && !counts.0.is_empty());
        if let Some(first) = nodes.first() {
            // With long idle rounds, each certificate can arrive after the next state root.
            self.add_poster(*first, Posting::default(), PROOF_DELAY_MAX);
        }
        let until = self.now + PROOF_DELAY_MAX;
        for number in nodes {
            let is_certified = |world: &Self, count| {
                Prover::new(world.node(number), count).is_some_and(|one| one.is_certified())
            };
            self.run_until(until, |world| counts.0.iter().all(|one| is_certified(world, one)))?;
            let node = self.node(number);
            for count in &counts.0 {
                let prover = Prover::new(node, count).ok_or("no count or no certificate".into());
                events.extend(prover.and_then(|one| one.check(count, &halts)).map_err(
                    |cause| {
                        let at = node.address();
                        let Count { issuer, stream, .. } = count;
                        let what = format!("{at} cannot prove {stream:?} of {issuer:?}: {cause}");
                        self.located(&Violation::new(Rule::C20Proofs, what))
                    },
                )?);
            }
        }
        Ok(events)
    }
}

impl<'a> Prover<'a> {
    fn new(node: &'a Node, count: &Count) -> Option<Self> {
        let archive = Archive::new(node.store());
        let stored = count.stored(archive)?;
        let certificate = node.events().certificates.values().next_back()?;
        Some(Self { node, certificate, since: archive.provable_since(&stored), stored })
    }

    fn is_certified(&self) -> bool {
        self.prove(None, None, 0).err() != Some(NoRange::NotCertified)
    }

    fn prove(
        &self,
        since: Option<Time>,
        until: Option<Time>,
        bytes_max: usize,
    ) -> Result<RangeProof, NoRange> {
        let request = RangeRequest::new(since, until, bytes_max);
        let part =
            Archive::new(self.node.store()).range_part(&self.stored, request, self.certificate);
        Ok(RangeProof::new(Vec::new(), part?))
    }

    /// Proves the longest span, and its middle in parts of one commit. Returns the kind of proof.
    fn check(&self, count: &Count, halts: &[Halt]) -> Result<Option<&'static str>, Box<dyn Error>> {
        let first = count.start + TICK;
        self.check_first_time(first)?;
        if count.end.is_some_and(|end| end < self.since) {
            return Ok(None);
        }
        let mut longest = self.prove(None, None, usize::MAX)?;
        let (since, until) = longest.claimed_span();
        let times = self.compare(&longest, count, halts)?;
        if since != self.since || count.end.is_some_and(|end| end != until) {
            return Err(format!("the longest span is {since:?} to {until:?}").into());
        }
        let Some((from, to)) = times.get(times.len() / 3).zip(times.get(times.len() * 2 / 3))
        else {
            return Ok(Some("range proofs without readings"));
        };
        let end = *to + TICK;
        let mut middle = self.prove(Some(*from), Some(end), 1)?;
        while middle.claimed_span().1 < end {
            middle.append(self.prove(Some(middle.claimed_span().1), Some(end), 1)?);
        }
        self.compare(&middle, count, halts)?;
        longest.readings_mut().take(1).for_each(|reading| reading.time = reading.time + TICK);
        if longest.verify(&self.trust(), &self.node.verifier()).is_ok() {
            return Err("a proof with an altered reading is valid".into());
        }
        Ok(Some(match (since > first, self.node.events().is_whole()) {
            (false, _) => "range proofs",
            (true, true) => "range proofs after pruning",
            (true, false) => "range proofs after a snapshot",
        }))
    }

    /// A node that executed all commits proves each stored one, and no node proves an earlier time.
    fn check_first_time(&self, first: Time) -> Result<(), String> {
        let archive = Archive::new(self.node.store());
        let oldest = archive.record(archive.lowest()).map_or(first, |one| one.time.max(first));
        if self.node.events().is_whole() && !self.node.forgot && self.since > oldest {
            return Err(format!("proofs begin at {:?}, and commits at {oldest:?}", self.since));
        }
        let earlier = self.prove(Some(self.since.before(TICK)), None, 0).err();
        match earlier {
            Some(NoRange::BeforeStart(at) | NoRange::Pruned(at)) if at == self.since => Ok(()),
            _ => Err(format!("a span before {:?} gives {earlier:?}", self.since)),
        }
    }

    /// Verifies the file of `proof`, and compares its statement with the model. Returns the commit
    /// times of its readings.
    fn compare(
        &self,
        proof: &RangeProof,
        count: &Count,
        halts: &[Halt],
    ) -> Result<Vec<Time>, Box<dyn Error>> {
        let proof = RangeProof::from_bytes(&proof.to_bytes())?;
        let proven = proof.verify(&self.trust(), &self.node.verifier())?;
        let readings = Vec::from_iter(proven.readings.iter().map(|one| {
            let stream = proven.stream.clone();
            let data = Data { stream, content_type: one.content_type, bytes: one.bytes.clone() };
            Reading { committed: one.committed, time: one.time, data }
        }));
        let between = |since: Time, until: Time| {
            count.readings.iter().filter(move |one| (since..until).contains(&one.committed))
        };
        let later = between(proven.until, proven.time + TICK).count() as u64;
        let halts = halts.iter().filter(|halt| halt.from < proven.until && halt.to > proven.since);
        let is_same = proven.issuer == count.issuer
            && between(proven.since, proven.until).eq(&readings)
            && proven.later == later
            && halts.eq(&proven.halts);
        if !is_same {
            return Err(format!("{proven:?} differs from {:?}", count.readings).into());
        }
        Ok(readings.iter().map(|one| one.committed).collect())
    }

    /// Trust in the committee that signed the certificate. Another check follows handovers.
    fn trust(&self) -> Trust {
        let mut trust = Trust::from(&self.node.genesis);
        if let Some(epoch) = self.node.epochs.epoch(self.certificate.epoch()) {
            trust.config = NetworkConfig::clone(&epoch.config);
        }
        trust
    }
}
