//! DAG excerpt of a run, for the player of the report page.
//!
//! The excerpt begins after the warm-up, or shortly before the first fault. With a fault it shows
//! both sides: the affected nodes and the others, each with the commits of one of its nodes.

use std::collections::{BTreeMap, BTreeSet};

use weft_core::{
    digest::{BodyId, TxId},
    machine::{LogEntry, Reads as _},
    time::Time,
    units::Position,
};
use weft_sim_network::{Node, World, world::measure::Issuer};
use weft_storage::Store as _;

use crate::{
    report::dag::{Dag, Kind, Vertex, VertexStatus},
    scenario::{
        observe::{BodyRecord, IssuerGroups},
        on_node::Parts,
        setting::{self, Nodes},
    },
};

/// Maximum numbers of transactions and commits of an excerpt.
const TRANSACTIONS_MAX: usize = 300;
const COMMITS_MAX: usize = 100;

/// Transactions of an excerpt before the first fault.
const BEFORE_FAULT: usize = 40;

/// Maximum number of rows of nodes on each side of a fault; further nodes share the last row.
const SIDE_ROWS_MAX: usize = 5;

/// Maximum number of rows of issuers; further issuers share the last row.
const POSTERS_MAX: usize = 10;

/// A transaction, or a commit with its transactions.
struct Entry {
    at: Time,
    tx: Option<TxId>,
    approves: Vec<TxId>,
    vertex: Vertex,
}

/// Consecutive transactions of the measured time, and the commits that order them.
pub(super) fn of(
    world: &World,
    parts: &Parts<'_>,
    records: &BTreeMap<BodyId, BodyRecord>,
    groups: &IssuerGroups,
    begin: Time,
    [from, until]: [Time; 2],
) -> Option<Dag> {
    let fault = parts.faults.iter().min_by_key(|fault| fault.at);
    let hit =
        fault.and_then(|it| setting::numbers(parts.nodes, &it.nodes).ok()).unwrap_or_default();
    let count = usize::try_from(parts.nodes.validators + parts.nodes.followers).ok()?;
    let sides: [Vec<usize>; 2] = (0..count).partition(|node| !hit.contains(node)).into();
    let length = |node: &usize| world.node(*node).store().next_position();
    let fullest = |side: &Vec<usize>| side.iter().copied().rev().max_by_key(length);
    let witnesses = Vec::from_iter(sides.iter().filter_map(fullest));
    let log_of = |node: &usize| world.node(*node).store().log(Position::ZERO, usize::MAX);
    let mut seen = BTreeSet::new();
    let log = Vec::from_iter(witnesses.iter().flat_map(log_of).filter(|it| seen.insert(it.id)));
    let approved: BTreeSet<TxId> =
        log.iter().flat_map(|entry| entry.attachment.transactions()).collect();
    let known = |entry: &LogEntry| Some((entry.id, *records.get(&entry.body)?, entry.attachment));
    let shown = log.iter().filter_map(known);
    let shown = shown.filter(|(_, one, _)| one.made >= from && one.made < until);
    let mut shown = Vec::from_iter(shown);
    shown.sort_by_key(|(_, one, _)| one.made);
    if let Some(fault) = fault {
        let before = shown.partition_point(|(_, one, _)| one.made < begin + fault.at.span());
        shown.drain(..before.saturating_sub(BEFORE_FAULT));
    }
    shown.truncate(TRANSACTIONS_MAX);
    let ms = |at: Time| at.since(begin).as_millis() as f64;
    let issuers: BTreeSet<Issuer> = shown.iter().map(|(_, one, _)| one.issuer).collect();
    let lanes = match fault {
        Some(_) => Lanes::by_node(parts.nodes, &sides, &witnesses),
        None => Lanes::by_issuer(groups, &issuers),
    };
    let mut drawn: Vec<Entry> = Vec::new();
    for (tx, one, attachment) in shown {
        let status = match one.ended {
            Some(_) => VertexStatus::Committed,
            None if approved.contains(&tx) => VertexStatus::Approved,
            None => VertexStatus::Tip,
        };
        let spams = groups.spammers.contains(&one.issuer);
        let kind = if spams { Kind::Attacker } else { Kind::Tx };
        let lane = lanes.of(&one);
        let committed = one.ended.map(ms);
        let vertex =
            Vertex { at: ms(one.made), lane, parents: Vec::new(), kind, status, committed };
        let approves = attachment.transactions().collect();
        drawn.push(Entry { at: one.made, tx: Some(tx), approves, vertex });
    }
    let commits_of = |node: &usize| commits(world.node(*node), &drawn);
    let rows = Vec::from_iter(witnesses.iter().map(commits_of));
    // Consecutive commits share a vertex if there are too many, so that no row ends early.
    let total: usize = rows.iter().map(Vec::len).sum();
    let merged = total.div_ceil(COMMITS_MAX - rows.len()).max(1);
    for (lane, row) in rows.iter().enumerate() {
        for group in row.chunks(merged) {
            let (at, _) = *group.last()?;
            let vertex = Vertex {
                at: ms(at),
                lane,
                parents: Vec::new(),
                kind: Kind::Validator,
                status: VertexStatus::Committed,
                committed: Some(ms(at)),
            };
            let approves = group.iter().flat_map(|(_, ordered)| ordered).copied().collect();
            drawn.push(Entry { at, tx: None, approves, vertex });
        }
    }
    drawn.sort_by_key(|one| (one.at, one.tx.is_none()));
    Some(Dag { unit: "ms".into(), lanes: lanes.names, vertices: linked(drawn) })
}

/// The commits of `node` during the excerpt, with the drawn transactions that they order.
fn commits(node: &Node, drawn: &[Entry]) -> Vec<(Time, Vec<TxId>)> {
    let shown: BTreeSet<TxId> = drawn.iter().filter_map(|one| one.tx).collect();
    let last = drawn.iter().map(|one| one.at).max().unwrap_or_default();
    let during = node.events().commits.iter().filter(|commit| commit.at <= last);
    let commits = during.map(|commit| {
        let leaves = commit.leaves.iter().map(|leaf| leaf.tx);
        (commit.at, Vec::from_iter(leaves.filter(|tx| shown.contains(tx))))
    });
    commits.filter(|(_, ordered)| !ordered.is_empty()).collect()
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
    nodes: BTreeMap<usize, usize>,
}

impl Lanes {
    fn by_node(all: &Nodes, sides: &[Vec<usize>; 2], witnesses: &[usize]) -> Self {
        let mut names =
            Vec::from_iter(witnesses.iter().map(|it| format!("commits {}", all.name(*it))));
        let mut nodes = BTreeMap::new();
        for (side, mark) in sides.iter().zip(["", ", fault"]) {
            for (row, node) in side.iter().enumerate() {
                if row < SIDE_ROWS_MAX {
                    let is_shared = row + 1 == SIDE_ROWS_MAX && side.len() > SIDE_ROWS_MAX;
                    let others = if is_shared { "+" } else { "" };
                    names.push(format!("at {}{others}{mark}", all.name(*node)));
                }
                nodes.insert(*node, names.len() - 1);
            }
        }
        Self { names, posters: BTreeMap::new(), nodes }
    }

    fn by_issuer(groups: &IssuerGroups, issuers: &BTreeSet<Issuer>) -> Self {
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
        Self { names, posters, nodes: BTreeMap::new() }
    }

    fn of(&self, body: &BodyRecord) -> usize {
        let lane = self.nodes.get(&body.node).or(self.posters.get(&body.issuer));
        lane.copied().unwrap_or(self.names.len() - 1)
    }
}
