//! C9: a body has one outcome.

use std::collections::BTreeMap;

use weft_core::{digest::BodyId, machine::Archive};
use weft_storage::Store as _;

use super::{Rule, Violation, expect};
use crate::world::Node;

/// C9: a body consumes its sequence number once, however often it is attached, so a client never
/// sees a second outcome.
pub fn one_outcome(node: &Node) -> Result<(), Violation> {
    let mut consumers = BTreeMap::new();
    let leaves = node.events().commits.iter().flat_map(|commit| commit.leaves.iter());
    for leaf in leaves.filter(|leaf| leaf.outcome.consumes_sequence()) {
        let earlier = consumers.insert(leaf.body, leaf.tx);
        expect(Rule::C9Answers, earlier.is_none(), || {
            format!("{} has an outcome by {earlier:?}, and again by {}", leaf.body, leaf.tx)
        })?;
    }
    Ok(())
}

/// C9: a body that names another account uses no sequence, and no query takes it as authentic.
pub(super) fn foreign_bodies_count_for_nobody(
    node: &Node,
    foreign: &[BodyId],
) -> Result<(), Violation> {
    let store = node.store();
    let archive = Archive::new(node.store());
    for id in foreign {
        let Some(sealed) = archive.kept_body(id) else { continue };
        let is_authentic =
            |attachments: &[_]| archive.authenticate(&sealed.body, attachments).is_some();
        expect(
            Rule::C9Answers,
            !is_authentic(&[]) && !is_authentic(&store.attachments(id)),
            || format!("the foreign body {id} counts for its issuer on {}", node.address()),
        )?;
    }
    Ok(())
}
