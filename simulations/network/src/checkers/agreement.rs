//! C1 and C13: all honest nodes report one history of final transactions, in order and without
//! repetition.

use weft_core::{checkpoint::CheckpointRef, machine::Archive};

use super::{Rule, Violation, expect};
use crate::world::{Node, events::Commit};

/// The longest chain that a node reported from the first commit on.
pub fn longest<'a>(nodes: impl Iterator<Item = &'a Node>) -> &'a [Commit] {
    let whole = nodes.filter(|node| node.events().is_whole());
    let chains = whole.map(|node| node.events().commits.as_slice());
    chains.max_by_key(|chain| chain.len()).unwrap_or_default()
}

/// C1: the commits of all nodes are equal, including their leaves.
pub fn agreement<'a>(nodes: impl Iterator<Item = &'a Node> + Clone) -> Result<(), Violation> {
    let longest = longest(nodes.clone());
    for node in nodes {
        for own in &node.events().commits {
            let place = usize::try_from(own.record.index.0 - 1).unwrap_or(usize::MAX);
            let Some(other) = longest.get(place) else { continue };
            let same = own.record == other.record && own.leaves == other.leaves;
            expect(Rule::C1Agreement, same, || {
                format!("{} reports {}, another node {}", node.address(), named(own), named(other))
            })?;
        }
    }
    Ok(())
}

fn named(commit: &Commit) -> String {
    let record = &commit.record;
    let CheckpointRef { round, author, .. } = record.leader;
    let index = record.index;
    let id = record.id();
    let count = commit.leaves.len();
    format!("commit {index} {id} of validator {} in round {round}, {count} leaves", author.0)
}

/// C13: no commit is reported twice or skipped, except below the snapshot that a node started from.
/// Commit times ascend, whatever the clocks show.
pub fn commits_in_order(node: &Node) -> Result<(), Violation> {
    let lowest = Archive::new(node.store()).lowest();
    let mut last = 0;
    for commit in &node.events().commits {
        let index = commit.record.index;
        let follows = index.0 == last + 1 || (index.0 > last && index <= lowest);
        expect(Rule::C13Monotonicity, follows, || format!("commit {index} after {last}"))?;
        last = index.0;
    }
    let ascends = |pair: &[Commit]| pair.is_sorted_by(|a, b| a.record.time < b.record.time);
    let back = node.events().commits.windows(2).find(|pair| !ascends(pair));
    expect(Rule::C13Monotonicity, back.is_none(), || {
        format!("commit times do not ascend: {back:?}")
    })
}
