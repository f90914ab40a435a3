//! Checkers of protocol 7: no right survives a settlement, and no refusal is undone.
//!
//! The reference ledger checks owners, sources, votes and the value of retired devices.

use std::collections::BTreeSet;

use weft_core::{agreement::Action, digest::BodyId, machine::Archive, outcome::Outcome, tx::Body};

use super::{Rule, Violation, expect};
use crate::world::Node;

/// C3: none of these agreements has a Grant after its settlement.
pub(crate) fn settlements_leave_no_grants(node: &Node, ids: &[BodyId]) -> Result<(), Violation> {
    let archive = Archive::new(node.store());
    for ended in ids.iter().filter_map(|id| archive.agreement(id)).filter(|one| one.has_ended()) {
        let last = archive.steps(&ended.id, ended.steps - 1, 1).pop();
        let is_settled =
            last.is_some_and(|(_, step)| matches!(step.action, Action::ExpiringVote { .. }));
        let ids = ended
            .spec
            .parties
            .iter()
            .flat_map(|to| archive.grants_to(&to.address, None, usize::MAX));
        let left =
            ids.filter_map(|id| archive.grant(&id)).find(|one| one.rights.terms == ended.id.0);
        expect(Rule::C3Conservation, !is_settled || left.is_none(), || {
            format!("{left:?} survives its settlement")
        })?;
    }
    Ok(())
}

/// The bodies that the ledger has refused for good.
#[derive(Default)]
pub(super) struct Refusals(BTreeSet<BodyId>);

impl Refusals {
    /// C9: a refused body never takes effect. Only a reading, and a body whose key comes into force
    /// later, can (docs/spec/devices.md).
    pub(super) fn note(&mut self, body: &Body, outcome: Outcome) -> Result<(), Violation> {
        let id = body.id();
        match outcome {
            Outcome::Applied => {
                return expect(Rule::C9Answers, !self.0.contains(&id), || {
                    format!("{id} takes effect after its refusal")
                });
            }
            Outcome::NotMember if body.payload.has_readings() => {}
            _ if outcome.is_void() || outcome == Outcome::BadKey => {}
            _ => drop(self.0.insert(id)),
        }
        Ok(())
    }
}
