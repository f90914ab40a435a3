//! Descriptions of config changes for people, shared by node, commands and verifier.

use alloc::{
    format,
    string::{String, ToString as _},
    vec::Vec,
};

use super::{ConfigChange, Governors, NetworkConfig, NodePolicy};
use crate::{address::NetworkKind, committee::Validator, params::Params};

impl ConfigChange {
    /// As [`Self::describe`]. A change of the parameters names only the values that differ from
    /// `base`, each with its present value.
    pub fn describe_against(&self, base: &NetworkConfig, kind: NetworkKind) -> String {
        let Self::Params(params) = self else { return self.describe(kind) };
        let pairs = base.params.values().into_iter().zip(params.values());
        let changed = pairs.filter(|(old, new)| old != new);
        let parts = changed.map(|((name, old), (_, new))| format!("{name} from {old} to {new}"));
        match Vec::from_iter(parts).join(", ") {
            parts if parts.is_empty() => "keep all parameters as they are".into(),
            parts => format!("change {parts}"),
        }
    }

    /// One line with all values of the change. `kind` selects the prefix of addresses.
    pub fn describe(&self, kind: NetworkKind) -> String {
        match self {
            Self::Add(Validator { key, weight }) => {
                format!("add validator {} with weight {weight}", key.id())
            }
            Self::Weight { node, weight: 0 } => format!("remove validator {node}"),
            Self::Weight { node, weight } => format!("set weight {weight} for validator {node}"),
            Self::Replace { node, key } => format!("replace validator {node} by {}", key.id()),
            Self::Params(Params { work_bits, schemes, dust, snapshot_every }) => {
                let schemes = Vec::from_iter(schemes.iter().map(|scheme| scheme.name())).join(" ");
                format!(
                    "set work_bits {work_bits}, dust {dust}, snapshot_every {snapshot_every}, \
                     schemes {schemes}"
                )
            }
            Self::Protocol(protocol) => format!("set protocol {protocol}"),
            Self::RoundTime(None) => "set round_ms: the default for the committee".into(),
            Self::RoundTime(Some(time)) => format!("set round_ms {}", time.as_millis()),
            Self::Members(None) => "set members: every account".into(),
            Self::Members(Some(organisation)) => {
                format!("set members: those of organisation {}", organisation.text(kind))
            }
            Self::Nodes(NodePolicy::All) => "set nodes: every node".into(),
            Self::Nodes(NodePolicy::Members) => "set nodes: members only".into(),
            Self::Governors(Governors::Validators) => "set governors: the validators".into(),
            Self::Governors(Governors::Accounts { required, accounts }) => {
                let accounts = Vec::from_iter(accounts.iter().map(|account| account.text(kind)));
                format!("set governors: {required} of {}", accounts.join(", "))
            }
        }
    }
}

impl Params {
    /// Name and value of each parameter, as `weft network set` takes them.
    pub fn values(&self) -> [(&'static str, String); 4] {
        let Self { work_bits, schemes, dust, snapshot_every } = self;
        [
            ("work_bits", work_bits.to_string()),
            ("schemes", Vec::from_iter(schemes.iter().map(|scheme| scheme.name())).join(",")),
            ("dust", dust.to_string()),
            ("snapshot_every", snapshot_every.to_string()),
        ]
    }
}
