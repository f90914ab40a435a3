//! Effect of a proposal: the differences between two network configs, for people.

use std::fmt::Display;

use weft_core::{
    address::{Address, NetworkKind},
    committee::Committee,
    digest::NodeId,
    epoch::{Governors, NetworkConfig, NodePolicy},
};
use weft_text::labels::labelled;

use super::Sites;

/// One line per difference between two configs.
pub fn differences(
    old: &NetworkConfig,
    new: &NetworkConfig,
    kind: NetworkKind,
    sites: &Sites,
) -> Vec<String> {
    let mut lines = committee_differences(&old.committee, &new.committee, sites);
    for ((name, old), (_, new)) in settings(old, kind).into_iter().zip(settings(new, kind)) {
        if old != new {
            let verb = if matches!(name, "schemes" | "governors" | "members" | "nodes") {
                "change"
            } else {
                "changes"
            };
            lines.push(format!("{name} {verb} from {old} to {new}"));
        }
    }
    lines
}

fn committee_differences(old: &Committee, new: &Committee, sites: &Sites) -> Vec<String> {
    let running = sites.before_renewals(old, new);
    let mut lines = Vec::new();
    for (node, next) in running.nodes().iter().zip(new.nodes()).filter(|(node, next)| node != next)
    {
        let name = sites.name(node);
        lines.push(format!("{name} replaces its node key by {next}, and must keep running"));
    }
    let joining = running.nodes().iter().filter(|node| old.author_of(node).is_none());
    for node in old.nodes().iter().chain(joining) {
        let name = sites.name(node);
        lines.push(match (weight_of(node, old), weight_of(node, &running)) {
            (from, to) if from == to => continue,
            // The whole id, because a proposer can search for another key with the same prefix.
            (0, to) if sites.find(node).is_none() => format!("node {node} joins with weight {to}"),
            (0, to) => format!("node {name} joins with weight {to}, and has the id {node}"),
            (_, 0) => format!("node {name} leaves"),
            (from, to) => format!("weight of node {name} changes from {from} to {to}"),
        });
    }
    if !lines.is_empty() {
        lines.push(match old.faulty() {
            before if before == new.faulty() => format!("{}, as before", tolerance(new)),
            before => format!("{} instead of {before}", tolerance(new)),
        });
    }
    lines
}

/// The warnings for those who approve a change from `old` to `new`.
pub fn warnings(old: &NetworkConfig, new: &NetworkConfig, sites: &Sites) -> Vec<String> {
    let adds_bundles = !old.rules().bundles && new.rules().bundles;
    let verifiers = "released programs that verify bytes cannot read bundles, or agreements after \
                     a halt; upgrade them first. Other clients continue";
    let verifiers = adds_bundles.then(|| verifiers.to_owned());
    let outage = shared_outage(&old.committee, &new.committee);
    dominance(&old.committee, &new.committee, sites)
        .into_iter()
        .chain(outage)
        .chain(verifiers)
        .collect()
}

/// A warning if a committee grows to two or three validators, and needs one that joins.
fn shared_outage(old: &Committee, new: &Committee) -> Option<String> {
    let count = new.len();
    if count <= old.len() || count > 3 {
        return None;
    }
    let is_needed = |node: &&NodeId| new.total() - weight_of(node, new) < new.quorum();
    let joins = |node: &&NodeId| old.author_of(node).is_none();
    new.nodes().iter().filter(joins).find(is_needed)?;
    Some(format!(
        "with {count} validators, each outage of one stops the network for all, and only a \
         recovery removes a validator that stays away. A follower has all data and stops nobody: \
         keep the node as a follower until four are ready, and then add them in a row"
    ))
}

/// A warning if one validator of `new` can decide or halt alone, unless that held for `old`.
pub fn dominance(old: &Committee, new: &Committee, sites: &Sites) -> Option<String> {
    let heaviest = |committee: &Committee| {
        let weights = committee.nodes().iter().map(|node| (weight_of(node, committee), *node));
        let (weight, node) = weights.max()?;
        let quorum = committee.quorum();
        Some((node, weight >= quorum, committee.total() - weight < quorum))
    };
    let (_, decided, halted) = heaviest(old)?;
    let (node, decides, halts) = heaviest(new)?;
    let node = sites.name(&node);
    if decides && !decided {
        return Some(format!("node {node} then decides alone, and can certify anything"));
    }
    (halts && !halted).then(|| format!("one validator, such as {node}, can then halt the network"))
}

/// The weight of a node; zero outside the committee.
pub(super) fn weight_of(node: &NodeId, committee: &Committee) -> u64 {
    committee.author_of(node).map_or(0, |author| committee.weight(author))
}

/// Size, quorum and tolerated faults, such as `5 validators, 4 needed; tolerates 1`.
pub fn tolerance(committee: &Committee) -> String {
    let count = committee.len();
    let total = committee.total();
    let quorum = committee.quorum();
    let faulty = committee.faulty();
    let size = if count == 1 { "1 validator".to_owned() } else { format!("{count} validators") };
    if total == count as u64 {
        return format!("{size}, {quorum} needed; tolerates {faulty}");
    }
    format!("{size}, weight {quorum} of {total} needed; tolerates weight {faulty}")
}

/// Names and values of all fields of a config except number and committee.
pub fn settings(config: &NetworkConfig, kind: NetworkKind) -> Vec<(&'static str, String)> {
    let params = &config.params;
    let members = config.members.map_or("every account".to_owned(), |organisation| {
        format!("the members of {}", labelled(&organisation.text(kind)))
    });
    let nodes = match config.nodes {
        NodePolicy::All => "every node",
        NodePolicy::Members => "members only",
    };
    vec![
        ("protocol", config.protocol.to_string()),
        ("work_bits", params.work_bits.to_string()),
        ("schemes", list(params.schemes.iter().map(|scheme| scheme.name()))),
        ("dust", params.dust.to_string()),
        ("snapshot_every", params.snapshot_every.to_string()),
        ("round_ms", config.round_time().as_millis().to_string()),
        ("governors", governors(&config.governors, kind)),
        ("members", members),
        ("nodes", nodes.to_owned()),
    ]
}

pub fn governors(governors: &Governors, kind: NetworkKind) -> String {
    match governors {
        Governors::Validators => "a quorum of the validators".to_owned(),
        Governors::Accounts { required, accounts } => {
            format!("{required} of {}", list(accounts.iter().map(|one| labelled(&one.text(kind)))))
        }
    }
}

/// The name of a governor: the name of a validator, or else the address.
pub(super) fn governor(
    account: &Address,
    config: &NetworkConfig,
    kind: NetworkKind,
    sites: &Sites,
) -> String {
    match config.committee.author_of(&account.first_key().into()) {
        Some(_) => sites.name(&account.first_key().into()),
        None => labelled(&account.text(kind)),
    }
}

/// Joins items with commas.
pub fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
pub(super) mod tests {
    use weft_api::FixedPeer;
    use weft_core::{
        committee::Validator,
        keys::{HostKey, Scheme, Sign as _},
    };

    use super::*;
    use crate::governance::SiteNode;

    pub(in crate::governance) fn committee(weights: &[u32]) -> Committee {
        let validator = |(seed, weight): (u8, &u32)| {
            let key = HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap();
            Validator { key: key.public_key().clone(), weight: *weight }
        };
        Committee::new((0..).zip(weights).map(validator).collect()).unwrap()
    }

    #[test]
    fn only_the_card_of_a_site_makes_a_replacement_its_renewal() {
        let all = committee(&[1; 6]);
        let of = |places: [usize; 4]| {
            Committee::new(places.map(|place| all.validators()[place].clone()).to_vec()).unwrap()
        };
        let old = of([0, 1, 2, 3]);
        let new = of([4, 1, 2, 3]);
        // The place of the site, and that of the key in its card.
        let cases =
            [(0, Some(4), true), (0, None, false), (0, Some(5), false), (1, Some(4), false)];
        for (place, next, is_renewal) in cases {
            let sites = Sites(vec![SiteNode {
                name: "acme".to_owned(),
                node: FixedPeer { id: all.nodes()[place], host: "acme".to_owned(), port: 4810 },
                node_key: String::new(),
                next_node: next.map(|next: usize| all.nodes()[next].to_string()),
            }]);
            let text = committee_differences(&old, &new, &sites).join("; ");
            assert_eq!(text.starts_with("acme replaces its node key"), is_renewal, "{text}");
            assert_eq!(text.contains("leaves") && text.contains("joins"), !is_renewal, "{text}");
            assert_eq!(sites.before_renewals(&old, &new) == old, is_renewal);
            assert_eq!(sites.is_renewed_in(&old.nodes()[0], &new), is_renewal);
        }
    }

    #[test]
    fn a_second_or_third_validator_gets_a_warning() {
        let cases: [(&[u32], &[u32], bool); 5] = [
            (&[1], &[1, 1], true),
            (&[1, 1], &[1, 1, 1], true),
            (&[1, 1, 1], &[1, 1, 1, 1], false),
            (&[1, 1, 1], &[1, 1], false),
            (&[9], &[9, 1], false),
        ];
        for (old, new, is_warned) in cases {
            let warning = shared_outage(&committee(old), &committee(new));
            assert_eq!(warning.is_some(), is_warned, "{old:?} to {new:?}");
        }
    }

    #[test]
    fn only_new_power_of_one_validator_gets_a_warning() {
        let cases: [(&[u32], &[u32], Option<&str>); 7] = [
            (&[1, 1, 1, 1], &[11, 1, 1, 1], Some("decides alone")),
            (&[1, 1], &[1], Some("decides alone")),
            (&[1, 1, 1, 1], &[1, 1, 1], Some("halt")),
            (&[1, 1, 1, 1], &[2, 1, 1, 1], Some("halt")),
            (&[1], &[1, 1], None),
            (&[1, 1], &[1, 1, 1], None),
            (&[1, 1, 1, 1], &[1, 1, 1, 1, 1], None),
        ];
        for (old, new, part) in cases {
            let warning = dominance(&committee(old), &committee(new), &Sites::default());
            assert_eq!(warning.is_some(), part.is_some(), "{old:?} to {new:?}: {warning:?}");
            assert!(warning.unwrap_or_default().contains(part.unwrap_or_default()));
        }
    }
}
