//! C2: acknowledged and final transactions survive crashes.

use std::collections::BTreeSet;

use weft_core::{
    codec::Decode as _,
    commit::Leaf,
    digest::TxId,
    machine::{Archive, Place, Reads as _, Verdict},
    outcome::Outcome,
    tx::{Body, Payload, SealedBody},
};

use super::{Rule, Violation, expect};
use crate::world::{
    Node,
    events::{AcknowledgedBody, Commit},
};

/// C2: every reported commit is stored and found through every index, unless it is below the
/// retention floor.
pub fn commits_are_stored(node: &Node) -> Result<(), Violation> {
    let archive = Archive::new(node.store());
    let lowest = archive.lowest();
    for Commit { record, leaves, .. } in &node.events().commits {
        let index = record.index;
        if index < lowest {
            continue;
        }
        let kept = archive.record(index).as_ref() == Some(&**record)
            && archive.leaves(index).as_deref() == Some(leaves);
        expect(Rule::C2Durability, kept, || {
            format!("{} reported commit {index} and lost it", node.address())
        })?;
        for (number, leaf) in (0..).zip(&**leaves) {
            let verdict = Verdict { place: Place { index, number }, outcome: leaf.outcome };
            expect(Rule::C2Durability, is_found(node, leaf, verdict), || {
                format!(
                    "{} lacks an index entry of {leaf:?} at {:?}",
                    node.address(),
                    verdict.place
                )
            })?;
        }
    }
    Ok(())
}

/// Whether a leaf is found by its transaction, by issuer and sequence number, and by its
/// recipients.
fn is_found(node: &Node, leaf: &Leaf, verdict: Verdict) -> bool {
    let archive = Archive::new(node.store());
    let sealed = node.store().sealed_body(&leaf.body);
    let Some(body) = sealed.and_then(|bytes| SealedBody::from_bytes(&bytes).ok()) else {
        return false;
    };
    let SealedBody { body: Body { issuer, sequence, payload, .. }, .. } = body;
    let is_consumer = archive.consumer(&issuer, sequence) == Some(leaf.tx);
    let paid = match &payload {
        Payload::Transfer(transfer) if leaf.outcome == Outcome::Applied => transfer.outputs(),
        _ => &[],
    };
    let place = verdict.place;
    archive.verdict(&leaf.tx) == Some(verdict)
        && is_consumer == leaf.outcome.consumes_sequence()
        && paid.iter().all(|output| archive.received(&output.to, place, 1) == [(place, leaf.tx)])
}

/// C2: a node stores every transaction that it acknowledged. After pruning, it still stores the
/// body, unless the body has a settled outcome or the ledger has used its sequence.
pub fn acknowledged_kept(node: &Node) -> Result<(), Violation> {
    let archive = Archive::new(node.store());
    let settled: BTreeSet<_> = node.events().settled().map(|(body, _)| body).collect();
    let is_safe = |AcknowledgedBody { id, issuer, sequence }: &_| {
        settled.contains(id)
            || archive.kept_body(id).is_some()
            || archive.account(issuer).is_some_and(|account| !account.is_fresh(*sequence))
    };
    let may_be_pruned =
        |id: &TxId| !is_whole(node) && node.events().bodies.get(id).is_some_and(is_safe);
    let is_lost = |id: &&TxId| node.store().entry(id).is_none() && !may_be_pruned(id);
    let lost = node.events().acknowledged.iter().find(is_lost);
    expect(Rule::C2Durability, lost.is_none(), || {
        format!("{} acknowledged {lost:?} and lost it", node.address())
    })
}

/// Whether a node has the complete history.
pub(crate) fn is_whole(node: &Node) -> bool {
    Archive::new(node.store()).lowest().0 == 1
}
