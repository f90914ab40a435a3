//! DAG excerpt of a simulated node, for the player of the report page.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    digest::{BodyId, TxId},
    machine::{LogEntry, Reads as _},
    time::Time,
    units::Position,
};
use weft_storage::Store as _;

use crate::{
    Node, World,
    report::dag::{Dag, Kind, Vertex, VertexStatus},
    scenario::observe::{BodyRecord, IssuerGroups},
    world::measure::Issuer,
};

/// Maximum numbers of transactions and commits of an excerpt.
const TRANSACTIONS_MAX: usize = 300;
const COMMITS_MAX: usize = 100;

/// Maximum number of rows of issuers; further issuers share the last row.
const POSTERS_MAX: usize = 10;

/// A transaction, or a commit with its transactions.
struct Entry {
    at: Time,
    tx: Option<TxId>,
    approves: Vec<TxId>,
    vertex: Vertex,
}

/// The first transactions after the warm-up, and the commits that order them.
pub(super) fn of(
    world: &World,
    records: &BTreeMap<BodyId, BodyRecord>,
    groups: &IssuerGroups,
    begin: Time,
    [from, until]: [Time; 2],
) -> Option<Dag> {
    let node = world.nodes().max_by_key(|node| node.store().next_position())?;
    let log = node.store().log(Position::ZERO, usize::MAX);
    let approved: BTreeSet<TxId> =
        log.iter().flat_map(|entry| entry.attachment.transactions()).collect();
    let known = |entry: &LogEntry| Some((entry.id, *records.get(&entry.body)?, entry.attachment));
    let shown = log.iter().filter_map(known);
    let shown = shown.filter(|(_, one, _)| one.made >= from && one.made < until);
    let shown: Vec<_> = shown.take(TRANSACTIONS_MAX).collect();
    let ms = |at: Time| at.since(begin).as_millis() as f64;
    let issuers: BTreeSet<Issuer> = shown.iter().map(|(_, one, _)| one.issuer).collect();
    let lanes = Lanes::new(groups, &issuers);
    let mut drawn: Vec<Entry> = Vec::new();
    for (tx, one, attachment) in shown {
        let status = match one.ended {
            Some(_) => VertexStatus::Committed,
            None if approved.contains(&tx) => VertexStatus::Approved,
            None => VertexStatus::Tip,
        };
        let spams = groups.spammers.contains(&one.issuer);
        let kind = if spams { Kind::Attacker } else { Kind::Tx };
        let lane = lanes.of(one.issuer);
        let committed = one.ended.map(ms);
        let vertex =
            Vertex { at: ms(one.made), lane, parents: Vec::new(), kind, status, committed };
        let approves = attachment.transactions().collect();
        drawn.push(Entry { at: one.made, tx: Some(tx), approves, vertex });
    }
    commits(node, &mut drawn, &ms);
    drawn.sort_by_key(|one| (one.at, one.tx.is_none()));
    Some(Dag { unit: "ms".into(), lanes: lanes.names, vertices: linked(drawn) })
}

/// Adds the commits that order transactions of the excerpt.
fn commits(node: &Node, drawn: &mut Vec<Entry>, ms: &dyn Fn(Time) -> f64) {
    let shown: BTreeSet<TxId> = drawn.iter().filter_map(|one| one.tx).collect();
    let last = drawn.iter().map(|one| one.at).max().unwrap_or_default();
    let mut count = 0;
    for commit in &node.events().commits {
        let leaves = commit.leaves.iter().map(|leaf| leaf.tx);
        let approves: Vec<TxId> = leaves.filter(|tx| shown.contains(tx)).collect();
        if approves.is_empty() || commit.at > last || count >= COMMITS_MAX {
            continue;
        }
        count += 1;
        let vertex = Vertex {
            at: ms(commit.at),
            lane: 0,
            parents: Vec::new(),
            kind: Kind::Validator,
            status: VertexStatus::Committed,
            committed: Some(ms(commit.at)),
        };
        drawn.push(Entry { at: commit.at, tx: None, approves, vertex });
    }
}

/// Converts parents from ids to indices.
fn linked(drawn: Vec<Entry>) -> Vec<Vertex> {
    let places: BTreeMap<TxId, usize> =
        drawn.iter().enumerate().filter_map(|(place, one)| Some((one.tx?, place))).collect();
    let fill = |(place, one): (usize, Entry)| {
        let known = one.approves.iter().filter_map(|tx| places.get(tx).copied());
        Vertex { parents: known.filter(|parent| *parent < place).collect(), ..one.vertex }
    };
    drawn.into_iter().enumerate().map(fill).collect()
}

/// Rows of the excerpt.
struct Lanes {
    names: Vec<String>,
    posters: BTreeMap<Issuer, usize>,
}

impl Lanes {
    fn new(groups: &IssuerGroups, issuers: &BTreeSet<Issuer>) -> Self {
        let mut names = vec!["commits".to_owned()];
        let mut posters = BTreeMap::new();
        for (number, issuer) in groups.honest.iter().enumerate() {
            if number < POSTERS_MAX {
                let others = if number + 1 == POSTERS_MAX && groups.honest.len() > POSTERS_MAX {
                    "+"
                } else {
                    ""
                };
                names.push(format!("sensor {number}{others}"));
            }
            posters.insert(*issuer, names.len() - 1);
        }
        if !groups.spammers.is_empty() {
            names.push("spam".to_owned());
        }
        posters.extend(groups.spammers.iter().map(|spammer| (*spammer, names.len() - 1)));
        if issuers.iter().any(|issuer| matches!(issuer, Issuer::Client(_))) {
            names.push("clients".to_owned());
        }
        Self { names, posters }
    }

    fn of(&self, issuer: Issuer) -> usize {
        self.posters.get(&issuer).copied().unwrap_or(self.names.len() - 1)
    }
}
