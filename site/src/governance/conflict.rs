//! Conflicts: an open proposal that would undo a change which was approved after it.
//!
//! A proposal holds new values, not differences, and one about a parameter holds all parameters.
//! The ledger does not note for which config it was made, so this module infers that config.

use std::collections::{BTreeMap, BTreeSet};

use weft_api::{
    NodeClient,
    network::{EpochInfo, NetworkInfo, ProposalInfo},
};
use weft_core::{
    address::NetworkKind,
    epoch::{ConfigChange, Governors, NetworkConfig, NodePolicy, PROPOSAL_LIFETIME},
    params::RoundTime,
};
use weft_sdk::{Error, ErrorKind};
use weft_text::ids::short;

use super::effect::{list, settings};

/// Epochs that one search reads at most.
const EPOCHS_MAX: usize = 256;

/// The later changes that a proposal would undo.
pub(super) struct Conflict {
    /// Each value, such as `work_bits from 6 to 4`.
    pub(super) undone: String,
    /// The commands that propose the intended change for the present config.
    pub(super) commands: String,
}

impl Conflict {
    pub(super) async fn find(
        open: &ProposalInfo,
        node: &NodeClient,
        info: &NetworkInfo,
        kind: NetworkKind,
    ) -> Result<Option<Self>, Error> {
        let proposed = open.expiry.saturating_sub(PROPOSAL_LIFETIME.as_millis());
        let mut configs = earlier_epochs(node, info, |epoch| epoch.since >= proposed).await?;
        configs.reverse();
        configs.extend(info.pending.as_ref().map(|pending| pending.config.decoded().clone()));
        let mut found =
            Self::among(&configs, info.pending.is_some(), &open.decoded().changes, kind);
        if let Some((found, pending)) = found.as_mut().zip(info.pending.as_ref()) {
            found.commands += &format!(", once config {} is in force", pending.config.epoch);
        }
        Ok(found)
    }

    /// `configs` begin with the one that was in force at the proposal, and end with the newest.
    fn among(
        configs: &[NetworkConfig],
        is_last_pending: bool,
        changes: &[ConfigChange],
        kind: NetworkKind,
    ) -> Option<Self> {
        let changed = |config: &NetworkConfig| config.changed(None, changes).ok();
        let distance =
            |config| changed(config).map_or(usize::MAX, |it| differing(config, &it, kind).len());
        let configs = match configs {
            // The proposal cancels the pending config.
            [in_force, _] if is_last_pending && distance(in_force) == 0 => return None,
            // The second config was pending at the proposal, which was made for it.
            [first, second, ..] if distance(second) < distance(first) => configs.get(1..)?,
            all => all,
        };
        let origin = configs.first()?;
        let base = configs.last()?;
        let since = configs.iter().flat_map(|config| differing(origin, config, kind));
        let since = BTreeSet::from_iter(since.map(|(name, ..)| name));
        let mut undone = differing(base, &changed(base)?, kind);
        undone.retain(|(name, ..)| since.contains(name));
        let commands = changes.iter().flat_map(|change| commands(change, origin, kind));
        (!undone.is_empty()).then(|| Self {
            undone: list(
                undone.iter().map(|(name, old, new)| format!("{name} from {old} to {new}")),
            ),
            commands: list(commands.map(|command| format!("`weft {command}`"))),
        })
    }

    pub(super) fn refusal(&self, open: &ProposalInfo) -> Error {
        let id = short(open.id);
        let Self { undone, commands } = self;
        let cause = format!("proposal {id} would undo a later change: it sets {undone}");
        Error::new(ErrorKind::Refused, cause).next(format!("propose it anew with {commands}"))
    }
}

/// The configs of this epoch and those before, newest first. The last one is the first for which
/// `goes_on` fails, or the oldest that the node has.
pub(super) async fn earlier_epochs(
    node: &NodeClient,
    info: &NetworkInfo,
    goes_on: impl Fn(&EpochInfo) -> bool,
) -> Result<Vec<NetworkConfig>, Error> {
    let mut configs = Vec::new();
    let mut number = Some(info.epoch);
    while let Some(current) = number.filter(|_| configs.len() < EPOCHS_MAX) {
        let epoch = match node.network_config(current).await {
            Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => break,
            epoch => epoch?,
        };
        number = epoch.previous.filter(|_| goes_on(&epoch));
        configs.push(epoch.config.decoded().clone());
    }
    Ok(configs)
}

/// Name, old and new value of each field that differs. An upgrade is never undone, so the protocol
/// is no field.
fn differing(
    old: &NetworkConfig,
    new: &NetworkConfig,
    kind: NetworkKind,
) -> Vec<(String, String, String)> {
    let fields = |config: &NetworkConfig| {
        let named = settings(config, kind).into_iter().map(|(name, value)| (name.into(), value));
        let mut fields = BTreeMap::<String, _>::from_iter(named);
        fields.remove("protocol");
        fields.insert("round_ms".to_owned(), round_ms(config.fixed_round_time));
        let validators = config.committee.validators().iter();
        fields.extend(validators.map(|one| {
            (format!("the weight of node {}", short(one.key.id())), one.weight.to_string())
        }));
        fields
    };
    let old = fields(old);
    let new = fields(new);
    let value =
        |fields: &BTreeMap<_, String>, name| fields.get(name).cloned().unwrap_or("0".into());
    let names = BTreeSet::from_iter(old.keys().chain(new.keys())).into_iter();
    let all = names.map(|name| (name.clone(), value(&old, name), value(&new, name)));
    all.filter(|(_, old, new)| old != new).collect()
}

fn round_ms(time: Option<RoundTime>) -> String {
    time.map_or("auto".to_owned(), |time| time.as_millis().to_string())
}

/// The commands, without `weft`, that propose what `change` has changed in `origin`.
fn commands(change: &ConfigChange, origin: &NetworkConfig, kind: NetworkKind) -> Vec<String> {
    let set = |name: &str, value: &str| format!("network set {name} {value}");
    vec![match change {
        ConfigChange::Params(params) => {
            let pairs = origin.params.values().into_iter().zip(params.values());
            let changed = pairs.filter(|(old, new)| old != new);
            return changed.map(|(_, (name, value))| set(name, &value)).collect();
        }
        ConfigChange::Add(new) => format!("committee add NODE.pub --weight {}", new.weight),
        ConfigChange::Weight { node, weight: 0 } => format!("committee remove {}", short(node)),
        ConfigChange::Weight { node, weight } => {
            format!("committee weight {} {weight}", short(node))
        }
        ConfigChange::Replace { node, .. } => format!("committee replace {} NODE.pub", short(node)),
        ConfigChange::Governors(Governors::Validators) => set("governors", "validators"),
        ConfigChange::Governors(Governors::Accounts { required, accounts }) => {
            let accounts = Vec::from_iter(accounts.iter().map(|one| one.text(kind))).join(",");
            set("governors", &format!("{accounts} --required {required}"))
        }
        ConfigChange::RoundTime(time) => set("round_ms", &round_ms(*time)),
        ConfigChange::Members(of) => set("members", &of.map_or("all".into(), |one| one.text(kind))),
        ConfigChange::Nodes(NodePolicy::All) => set("nodes", "all"),
        ConfigChange::Nodes(NodePolicy::Members) => set("nodes", "members"),
        _ => "network upgrade".to_owned(),
    }]
}

#[cfg(test)]
mod tests {
    use weft_core::{genesis::Genesis, params::Params, units::Amount};

    use super::*;

    fn first() -> NetworkConfig {
        let params = Params { work_bits: 4, dust: Amount(1_000), ..Params::dev() };
        NetworkConfig::genesis(&Genesis::without_finality("test", params)).successor(1)
    }

    /// The change that `weft network set` proposes for `base`.
    fn set(base: &NetworkConfig, name: &str, value: u8) -> [ConfigChange; 1] {
        let mut params = base.params.clone();
        match name {
            "work_bits" => params.work_bits = value,
            _ => params.dust = Amount(value.into()),
        }
        [ConfigChange::Params(params)]
    }

    fn after(base: &NetworkConfig, name: &str, value: u8) -> NetworkConfig {
        base.changed(None, &set(base, name, value)).unwrap()
    }

    fn conflict(
        configs: &[&NetworkConfig],
        is_last_pending: bool,
        changes: &[ConfigChange],
    ) -> Option<(String, String)> {
        let configs = Vec::from_iter(configs.iter().copied().cloned());
        let found = Conflict::among(&configs, is_last_pending, changes, NetworkKind::Test)?;
        Some((found.undone, found.commands))
    }

    #[test]
    fn a_proposal_for_an_earlier_config_conflicts_with_each_later_value() {
        let first = first();
        let second = after(&first, "work_bits", 6);
        for is_pending in [false, true] {
            let found = conflict(&[&first, &second], is_pending, &set(&first, "dust", 20));
            let expected = ("work_bits from 6 to 4".into(), "`weft network set dust 20`".into());
            assert_eq!(found, Some(expected));
        }
        for is_pending in [false, true] {
            let found = conflict(&[&first, &second], is_pending, &set(&first, "work_bits", 8));
            assert_eq!(found.unwrap().0, "work_bits from 6 to 8");
        }
    }

    #[test]
    fn a_proposal_for_the_newest_values_has_no_conflict() {
        let first = first();
        let second = after(&first, "work_bits", 6);
        let reverted = after(&second, "work_bits", 4);
        assert_eq!(conflict(&[&first], false, &set(&first, "dust", 20)), None);
        assert_eq!(conflict(&[&first, &second, &reverted], false, &set(&first, "dust", 20)), None);
        for is_pending in [false, true] {
            assert_eq!(conflict(&[&first, &second], is_pending, &set(&second, "dust", 20)), None);
        }
        // This cancels a pending config.
        assert_eq!(conflict(&[&first, &second], true, &set(&second, "work_bits", 4)), None);
    }

    #[test]
    fn a_weight_conflicts_only_with_a_later_weight_of_that_node() {
        let first = first();
        let node = *first.committee.nodes().first().unwrap();
        let weight = |weight| [ConfigChange::Weight { node, weight }];
        assert_eq!(conflict(&[&first, &after(&first, "dust", 20)], false, &weight(3)), None);
        let second = first.changed(None, &weight(2)).unwrap();
        let (undone, command) = conflict(&[&first, &second], false, &weight(3)).unwrap();
        assert!(undone.ends_with("from 2 to 3") && command.ends_with(" 3`"), "{undone} {command}");
    }
}
