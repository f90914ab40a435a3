//! Retention status of a node in words, for `weft status` and `weft doctor`.

use serde::Deserialize;
use weft_api::Status;
use weft_node::config::{ByteSize, Retention};
use weft_text::format::date;

/// The field `retention` of `/v1/status`.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct RetentionStatus {
    archive: bool,
    max_age_ms: Option<u64>,
    disk_max_bytes: Option<u64>,
    used_bytes: u64,
    limit_bytes: u64,
    free_bytes: u64,
    bytes_per_reading: Option<u64>,
    days_until_full: Option<f64>,
    pruned_before: Option<u64>,
    state: String,
}

impl RetentionStatus {
    /// `None` if the status lacks the field, or has it in an unknown form.
    pub(crate) fn of(status: &Status) -> Option<Self> {
        Self::deserialize(status.more.get("retention")?).ok()
    }

    /// The readings that the node keeps.
    pub(crate) fn policy(&self) -> String {
        let age =
            self.max_age_ms.and_then(|ms| format!("{}s", ms / 1_000).parse::<Retention>().ok());
        let policy = match (self.state.as_str(), age) {
            ("refusing", _) => "limit reached: refuses new public readings".to_owned(),
            ("pruning", _) => "limit reached: deletes the oldest readings".to_owned(),
            _ if self.archive => {
                "archive: deletes nothing, refuses readings at the limit".to_owned()
            }
            (_, Some(age)) => format!("keeps readings for {age}, up to the limit"),
            (_, None) => "keeps all readings up to the limit".to_owned(),
        };
        match self.pruned_before {
            Some(time) => format!("{policy}, pruned before {}", date(time)),
            None => policy,
        }
    }

    /// Size, limit, bytes per reading, and the time until the limit is reached.
    pub(crate) fn usage(&self) -> String {
        let size = |bytes| ByteSize(bytes).rounded();
        let [used, limit, free] = [self.used_bytes, self.limit_bytes, self.free_bytes].map(size);
        let origin =
            if self.is_limit_chosen() { "node.disk_max".into() } else { format!("{free} free") };
        let each = self.bytes_per_reading.map_or_else(
            || "too few readings for an average".to_owned(),
            |bytes| format!("{} per reading or batch", size(bytes)),
        );
        let full = match self.days_until_full {
            _ if self.state != "keeping" => "full".to_owned(),
            None if self.max_age_ms.is_some() => "no sign of filling up".to_owned(),
            None => "growth not known yet".to_owned(),
            Some(days) if days < 0.08 => "full within 2 hours".to_owned(),
            Some(days) if days < 2.0 => format!("full in about {:.0} hours", days * 24.0),
            Some(days) if days > 3_653.0 => "room for more than 10 years".to_owned(),
            Some(days) => format!("full in about {days:.0} days"),
        };
        format!("{used} used, limit {limit} ({origin}), {each}, {full}")
    }

    /// The next step if the operator has to act. Pruning at `node.disk_max` is intended.
    pub(crate) fn next_step(&self) -> Option<&'static str> {
        match (self.state.as_str(), self.is_limit_chosen()) {
            ("refusing", true) if self.archive => Some("raise node.disk_max and restart the node"),
            ("refusing", _) => Some("free disk space or enlarge the disk; the node then continues"),
            _ => None,
        }
    }

    fn is_limit_chosen(&self) -> bool {
        self.disk_max_bytes == Some(self.limit_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_the_limit_and_asks_for_action_unless_pruning_is_intended() {
        let node = |state: &str, disk_max_bytes| RetentionStatus {
            disk_max_bytes,
            max_age_ms: Some(90 * 86_400_000),
            used_bytes: 1_500_000_000,
            limit_bytes: 20_000_000_000,
            free_bytes: 30_000_000_000,
            bytes_per_reading: Some(3_100),
            days_until_full: Some(69.2),
            state: state.to_owned(),
            ..RetentionStatus::default()
        };
        assert_eq!(node("keeping", None).policy(), "keeps readings for 90d, up to the limit");
        assert_eq!(
            node("keeping", None).usage(),
            "1.5 GB used, limit 20.0 GB (30.0 GB free), 3.1 kB per reading or batch, full in about \
             69 days"
        );
        let idle = RetentionStatus { days_until_full: Some(90_000.0), ..node("keeping", None) };
        assert!(idle.usage().ends_with("room for more than 10 years"));
        let acts =
            |state| [None, Some(20_000_000_000)].map(|max| node(state, max).next_step().is_some());
        assert_eq!(
            ["keeping", "pruning", "refusing"].map(acts),
            [[false; 2], [false; 2], [true; 2]]
        );
    }
}
