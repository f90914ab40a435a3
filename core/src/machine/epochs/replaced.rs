//! Replaced validators on a network for members: each one can fetch a report, and nothing else.
//!
//! Without that report, their machines would continue the old chain unwarned. Their keys can be
//! stolen, so they get no data.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::iter;

use crate::{
    digest::NodeId,
    genesis::Genesis,
    machine::interface::Tables,
    time::{Span, Time},
};

/// Time after which the connection of a replaced validator is closed.
const VISIT_TIME: Span = Span::from_secs(3);

/// The validators that a recovery file has replaced, and their open connections.
#[derive(Debug, Default)]
pub(crate) struct ReplacedValidators {
    nodes: BTreeSet<NodeId>,
    /// The end of each connection, and whether the peer has got its report.
    visits: BTreeMap<NodeId, (Time, bool)>,
}

impl ReplacedValidators {
    /// Reads the committees that the stored recovery files have ended.
    pub(crate) fn load(&mut self, genesis: &Genesis, tables: &Tables<'_>) {
        let after = |epoch| tables.handover_after(epoch);
        let mut before = genesis.committee.clone();
        for handover in iter::successors(after(0), |last| after(last.config.number)) {
            if handover.signers.is_empty() {
                self.nodes.extend(before.nodes());
            }
            before = handover.config.committee;
        }
    }

    /// Keeps the connection of `peer` open if that is a replaced validator.
    pub(crate) fn begin_visit(&mut self, peer: NodeId, now: Time) -> bool {
        let is_replaced = self.nodes.contains(&peer);
        if is_replaced {
            self.visits.entry(peer).or_insert((now + VISIT_TIME, false));
        }
        is_replaced
    }

    pub(crate) fn is_visiting(&self, peer: &NodeId) -> bool {
        self.visits.contains_key(peer)
    }

    /// Whether `peer` may get a report now. A visit has one.
    pub(crate) fn take_report(&mut self, peer: &NodeId) -> bool {
        self.visits.get_mut(peer).is_some_and(|(_, has_got)| !core::mem::replace(has_got, true))
    }

    /// The peers whose time is over.
    pub(crate) fn overdue(&self, now: Time) -> Vec<NodeId> {
        self.visits.iter().filter(|(_, (end, _))| *end <= now).map(|(peer, _)| *peer).collect()
    }

    pub(crate) fn end_visit(&mut self, peer: &NodeId) {
        self.visits.remove(peer);
    }
}
