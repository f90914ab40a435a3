//! Violations of C18 to C20.

use std::sync::Arc;

use weft_core::time::Span;

use super::{Rule, assert_detected};
use crate::{
    checkers::governance::Governance,
    world::{
        Posting, Settings, World,
        faults::Fault,
        operators::{Change, Proposal},
    },
};

/// A network whose only validator was replaced.
fn changed_world() -> World {
    let mut world = World::new(Settings { validators: 1, ..Settings::new(4) });
    world.mesh(2);
    let changes = vec![Change::Replace(0, 1)];
    world.fault(&Fault::Propose(Proposal { changes, ..Proposal::default() }));
    world.run_until_changed(Span::from_secs(10)).unwrap();
    world.add_poster(0, Posting::default(), Span::from_secs(1));
    world.run(Span::from_secs(1)).unwrap();
    world.finish_and_check(Span::from_secs(5)).unwrap();
    world
}

#[test]
fn certified_commit_after_a_handover_is_detected() {
    assert_detected(&mut changed_world(), Rule::C18Handover, |node| {
        let later = node.events.certificates[&1].clone();
        node.events.certificates.insert(0, later);
    });
}

#[test]
fn config_without_approval_is_detected() {
    let world = changed_world();
    let entered = Governance::new(world.genesis()).enter(world.handovers().remove(0));
    assert_eq!(entered.unwrap_err().rule, Rule::C18Handover);
}

#[test]
fn node_in_an_earlier_epoch_is_detected() {
    let mut world = changed_world();
    world.add_node();
    assert_eq!(world.run_until_switched().unwrap_err().rule, Rule::C19Switch);
}

#[test]
fn proof_with_foreign_signatures_is_detected() {
    assert_detected(&mut changed_world(), Rule::C20Proofs, |node| {
        let signers = node.events.certificates[&0].signers.clone();
        Arc::make_mut(node.events.certificates.get_mut(&1).unwrap()).signers = signers;
    });
}
