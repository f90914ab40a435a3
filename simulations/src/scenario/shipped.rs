//! Files shipped with the program: scenarios, round-trip tables and measured costs.
//!
//! Invariant: a file on disk takes precedence over a shipped file with the same name.

use std::path::Path;

/// Scenarios by name, in the order of `list`.
pub const SHIPPED: [(&str, &str); 23] = [
    ("first-look", include_str!("../../scenarios/first-look.toml")),
    ("throughput-nodes", include_str!("../../scenarios/throughput-nodes.toml")),
    ("throughput-load", include_str!("../../scenarios/throughput-load.toml")),
    ("throughput-size", include_str!("../../scenarios/throughput-size.toml")),
    ("wire", include_str!("../../scenarios/wire.toml")),
    ("real-machine", include_str!("../../scenarios/real-machine.toml")),
    ("fleet", include_str!("../../scenarios/fleet.toml")),
    ("fleet-bench", include_str!("../../scenarios/fleet-bench.toml")),
    ("latency-ten-regions", include_str!("../../scenarios/latency-ten-regions.toml")),
    ("spam", include_str!("../../scenarios/spam.toml")),
    ("spam-shares", include_str!("../../scenarios/spam-shares.toml")),
    ("overload", include_str!("../../scenarios/overload.toml")),
    ("conflicts", include_str!("../../scenarios/conflicts.toml")),
    ("eclipse", include_str!("../../scenarios/eclipse.toml")),
    ("partition", include_str!("../../scenarios/partition.toml")),
    ("iot-churn", include_str!("../../scenarios/iot-churn.toml")),
    ("signature-size", include_str!("../../scenarios/signature-size.toml")),
    ("check-cost", include_str!("../../scenarios/check-cost.toml")),
    ("growth", include_str!("../../scenarios/growth.toml")),
    ("tips", include_str!("../../scenarios/tips.toml")),
    ("orphans", include_str!("../../scenarios/orphans.toml")),
    ("double-spend", include_str!("../../scenarios/double-spend.toml")),
    ("cover", include_str!("../../scenarios/cover.toml")),
];

/// The measured costs of a node.
pub(super) const COSTS: &str = include_str!("../../scenarios/costs.toml");

/// Other files by name.
const FILES: [(&str, &str); 2] =
    [("costs.toml", COSTS), ("wan10.csv", include_str!("../../scenarios/wan10.csv"))];

/// The text of a shipped scenario.
pub(crate) fn text(name: &str) -> Option<&'static str> {
    SHIPPED.iter().find(|(shipped, _)| *shipped == name).map(|(_, text)| *text)
}

/// The text of a file that a scenario in `folder` refers to.
pub(crate) fn file(folder: &Path, name: &str) -> Result<String, String> {
    match std::fs::read_to_string(folder.join(name)) {
        Ok(text) => Ok(text),
        Err(error) => {
            let shipped = FILES.iter().find(|(shipped, _)| *shipped == name);
            shipped.map(|(_, text)| (*text).to_owned()).ok_or_else(|| format!("{name}: {error}"))
        }
    }
}

/// Whether a scenario with this name is shipped.
pub(crate) fn is_shipped(name: &str) -> bool {
    text(name).is_some()
}
