//! Measurements: each submission until it is final, and traffic, queues and steps of each node.
//!
//! A body counts once: from its first submission, by the client's clock, until the observed node
//! reports a commit with any of its attachments. All values are integers (shares in parts per
//! million, rates per thousand seconds), so that results do not depend on the order of additions.
//!
//! Left out on purpose: formatting.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use weft_core::{
    digest::{BodyId, TxId},
    machine::SubmitRefusal,
    outcome::Outcome,
    time::{Span, Time},
    tx::Transaction,
};

use super::{World, WorldEvent, ingest_queues::QueueLengths, life, traffic::Traffic};
use crate::world::device::bytes_of;

/// Issuer of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Issuer {
    /// A client with an account, by number.
    Client(usize),
    /// A closed-loop poster, by number.
    Poster(usize),
    /// An open-loop issuer, by number.
    Stream(usize),
    /// An issuer that ignores results.
    Nobody,
}

/// A submitted transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submission {
    /// Issuer.
    pub issuer: Issuer,
    /// Body of the transaction.
    pub body: BodyId,
    /// Number of the receiving node.
    pub node: usize,
    /// Size, in bytes.
    pub bytes: u64,
    /// Time of its creation, before the proof of work.
    pub submitted: Time,
    /// Time at which the node acknowledged the attachment.
    pub attached: Option<Time>,
    /// Whether the issuer got the result.
    pub(crate) answered: bool,
}

/// Times of a body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BodyTiming {
    /// Issuer.
    pub issuer: Issuer,
    /// Submission of the first attachment.
    pub submitted: Time,
    /// First acknowledgement.
    pub attached: Option<Time>,
    /// Report of the final outcome by the observed node, with the outcome.
    pub committed: Option<(Time, Outcome)>,
}

impl BodyTiming {
    /// Time from submission to the final outcome.
    pub fn latency(&self) -> Option<Span> {
        self.committed.map(|(at, _)| at.since(self.submitted))
    }
}

/// Measurements of one node, over all its restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeMetrics {
    /// Received traffic, by message type.
    pub received: Traffic,
    /// Sent traffic, by message type.
    pub sent: Traffic,
    /// Current queue lengths.
    pub queues: QueueLengths,
    /// Maximum queue lengths.
    pub queues_peak: QueueLengths,
    /// Bytes held for a missing key, for the peer with the highest number.
    pub held_bytes: usize,
    /// Bytes of transactions with missing parents.
    pub waiting_bytes: u64,
    /// Number of machine steps, and of those caused by a deadline alone.
    pub steps: [u64; 2],
    /// Number of commits to the store, and of syncs among them.
    pub disk_commits: [u64; 2],
    /// Number of starts.
    pub lives: u64,
}

/// Results within a time span, as observed at one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Number of submitted bodies.
    pub submitted: u64,
    /// Number of these that are final.
    pub finals: u64,
    /// Final bodies by issuer.
    pub by_issuer: BTreeMap<Issuer, u64>,
    /// Times until final in milliseconds, ascending.
    pub latencies_ms: Vec<u64>,
    /// Length of the time span.
    pub span: Span,
    /// Bytes sent by all nodes during the whole run, per final body.
    pub bytes_per_final: u64,
}

/// One million.
const WHOLE: u128 = 1_000_000;

impl Summary {
    /// Final bodies per thousand seconds.
    pub const fn per_1000_s(&self) -> u64 {
        let ms = self.span.as_millis();
        self.finals.saturating_mul(1_000_000) / if ms == 0 { 1 } else { ms }
    }

    /// Percentile of the time until final, in milliseconds.
    pub fn percentile_ms(&self, percent: usize) -> Option<u64> {
        let last = self.latencies_ms.len().checked_sub(1)?;
        self.latencies_ms.get(last * percent.min(100) / 100).copied()
    }

    /// Share of `issuers` in all final bodies, in parts per million.
    pub fn share_ppm(&self, issuers: &BTreeSet<Issuer>) -> u64 {
        let own = self.by_issuer.iter().filter(|(issuer, _)| issuers.contains(issuer));
        let own: u64 = own.map(|(_, count)| count).sum();
        let share = (u128::from(own) * WHOLE).checked_div(self.finals.into());
        u64::try_from(share.unwrap_or_default()).unwrap_or(u64::MAX)
    }
}

impl World {
    /// Submits a transaction to a node after its proof of work.
    pub(crate) fn submit_as(&mut self, issuer: Issuer, at: usize, tx: &Transaction) {
        let id = tx.id();
        let bytes = bytes_of(tx);
        self.finals.submitted.insert(id, (self.now, at));
        let submission = Submission {
            issuer,
            body: tx.body_id(),
            node: at,
            bytes: bytes.len() as u64,
            submitted: self.now,
            attached: None,
            answered: false,
        };
        self.submissions.entry(id).or_insert(submission);
        match self.settings.costs.work_us {
            0 => self.deliver_submission(issuer, at, id, bytes),
            mean => {
                // Tries are independent, so the search time is exponentially distributed.
                let wait = Span::from_millis(self.works.exponential(mean) / 1_000);
                self.put(self.now + wait, WorldEvent::Submission { issuer, at, id, bytes });
            }
        }
    }

    /// Delivers a submission to its node.
    pub(crate) fn deliver_submission(&mut self, issuer: Issuer, at: usize, id: TxId, bytes: Bytes) {
        let now = self.now;
        let result = self.node_mut(at).and_then(|node| node.submit(now, bytes).err());
        if let Some(outcome) = result {
            self.answer(issuer, &id, &outcome);
        }
        self.plan(at);
    }

    /// Passes the result of a submission to its issuer.
    pub(crate) fn answer(&mut self, issuer: Issuer, id: &TxId, outcome: &life::Outcome) {
        let now = self.now;
        let Some(submission) = self.submissions.get_mut(id) else { return };
        let is_first = !std::mem::replace(&mut submission.answered, true);
        if let life::Outcome::Refused(SubmitRefusal::UnknownKey { key }) = outcome {
            let at = submission.node;
            self.handle_unknown_key(issuer, at, *key);
        }
        match issuer {
            Issuer::Poster(number) if is_first => self.handle_poster_outcome(number, outcome),
            Issuer::Client(number) => {
                if let Some(client) = self.clients.get_mut(number) {
                    client.handle_outcome(now, id, outcome);
                }
            }
            Issuer::Stream(number) => self.handle_stream_outcome(number, outcome),
            Issuer::Nobody => {
                let valid = !matches!(
                    outcome,
                    life::Outcome::Refused(
                        SubmitRefusal::Refused(_) | SubmitRefusal::UnknownKey { .. }
                    )
                );
                assert!(valid, "{id}: {outcome:?}");
            }
            Issuer::Poster(_) => {}
        }
    }

    /// All submitted transactions.
    pub const fn submissions(&self) -> &BTreeMap<TxId, Submission> {
        &self.submissions
    }

    /// Times of all submitted bodies, as observed at node `watch`.
    ///
    /// # Panics
    /// `watch` is not a node.
    pub fn timings(&self, watch: usize) -> BTreeMap<BodyId, BodyTiming> {
        let mut timings: BTreeMap<BodyId, BodyTiming> = BTreeMap::new();
        for submission in self.submissions.values() {
            let timing = timings.entry(submission.body).or_insert_with(|| BodyTiming {
                issuer: submission.issuer,
                submitted: submission.submitted,
                attached: None,
                committed: None,
            });
            timing.submitted = timing.submitted.min(submission.submitted);
            let acknowledged = [timing.attached, submission.attached].into_iter().flatten();
            timing.attached = acknowledged.min();
        }
        for commit in &self.node(watch).events().commits {
            for leaf in &*commit.leaves {
                let is_end = !leaf.outcome.is_void();
                if let Some(timing) = timings.get_mut(&leaf.body).filter(|_| is_end) {
                    timing.committed.get_or_insert((commit.at, leaf.outcome));
                }
            }
        }
        timings
    }

    /// Results of the bodies submitted in `from..to`, as observed at node `watch`.
    ///
    /// # Panics
    /// `watch` is not a node.
    pub fn summary(&self, watch: usize, from: Time, to: Time) -> Summary {
        let timings = self.timings(watch);
        let all_final = timings.values().filter(|timing| timing.committed.is_some()).count();
        let sent: u64 = self.sent.iter().map(|sent| sent.total().bytes).sum();
        let mut summary = Summary {
            span: to.since(from),
            bytes_per_final: sent / (all_final as u64).max(1),
            ..Summary::default()
        };
        let within = |timing: &&BodyTiming| (from..to).contains(&timing.submitted);
        for timing in timings.values().filter(within) {
            summary.submitted += 1;
            if let Some(latency) = timing.latency() {
                summary.finals += 1;
                *summary.by_issuer.entry(timing.issuer).or_default() += 1;
                summary.latencies_ms.push(latency.as_millis());
            }
        }
        summary.latencies_ms.sort_unstable();
        summary
    }

    /// Measurements of one node.
    ///
    /// # Panics
    /// `number` is not a node.
    pub fn node_metrics(&self, number: usize) -> NodeMetrics {
        let node = self.node(number);
        let (queues, queues_peak) = node.queues();
        NodeMetrics {
            received: self.traffic(number).clone(),
            sent: self.sent(number).clone(),
            queues,
            queues_peak,
            held_bytes: node.held_bytes(),
            waiting_bytes: node.status().map_or(0, |status| status.waiting_bytes),
            steps: [node.step_stats().steps, node.step_stats().ticks],
            disk_commits: node.disk_commits(),
            lives: node.lives(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_is_relative_to_all_final_bodies() {
        let issuers: BTreeSet<Issuer> = (0..4).map(Issuer::Poster).collect();
        let of = |counts: [u64; 4]| Summary {
            finals: counts.iter().sum(),
            by_issuer: issuers.iter().copied().zip(counts).collect(),
            ..Summary::default()
        };
        let two = [Issuer::Poster(0), Issuer::Poster(1)].into();
        assert_eq!(of([1, 2, 3, 4]).share_ppm(&two), 300_000);
        assert_eq!(Summary::default().share_ppm(&two), 0, "no final bodies");
    }
}
