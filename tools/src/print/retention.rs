//! Retention status of a node in words, for `weft status` and `weft doctor`.

use weft_api::status::RetentionStatus;
use weft_node::config::{ByteSize, Retention};
use weft_text::format::date;

/// The readings that the node keeps.
pub(crate) fn policy(status: &RetentionStatus) -> String {
    let age = status.max_age_ms.and_then(|ms| format!("{}s", ms / 1_000).parse::<Retention>().ok());
    let policy = match (status.state.as_str(), age) {
        ("refusing", _) => "limit reached: refuses new public readings".to_owned(),
        ("pruning", _) => "limit reached: deletes the oldest readings".to_owned(),
        _ if status.archive => "archive: deletes nothing, refuses readings at the limit".to_owned(),
        (_, Some(age)) => format!("keeps readings for {age}, up to the limit"),
        (_, None) => "keeps all readings up to the limit".to_owned(),
    };
    match status.pruned_before {
        Some(time) => format!("{policy}, pruned before {}", date(time)),
        None => policy,
    }
}

/// Size, limit, bytes per reading, and the time until the limit is reached.
pub(crate) fn usage(status: &RetentionStatus) -> String {
    let size = |bytes| ByteSize(bytes).rounded();
    let [used, limit, free] = [status.used_bytes, status.limit_bytes, status.free_bytes].map(size);
    let origin =
        if is_limit_chosen(status) { "node.disk_max".into() } else { format!("{free} free") };
    let each = status.bytes_per_reading.map_or_else(
        || "too few readings for an average".to_owned(),
        |bytes| format!("{} per reading or batch", size(bytes)),
    );
    let full = match status.days_until_full {
        _ if status.state != "keeping" => "full".to_owned(),
        None if status.max_age_ms.is_some() => "no sign of filling up".to_owned(),
        None => "growth not known yet".to_owned(),
        Some(days) if days < 0.08 => "full within 2 hours".to_owned(),
        Some(days) if days < 2.0 => format!("full in about {:.0} hours", days * 24.0),
        Some(days) if days > 3_653.0 => "room for more than 10 years".to_owned(),
        Some(days) => format!("full in about {days:.0} days"),
    };
    format!("{used} used, limit {limit} ({origin}), {each}, {full}")
}

/// The next step if the operator has to act. Pruning at `node.disk_max` is intended.
pub(crate) fn next_step(status: &RetentionStatus) -> Option<&'static str> {
    match (status.state.as_str(), is_limit_chosen(status)) {
        ("refusing", true) if status.archive => Some("raise node.disk_max and restart the node"),
        ("refusing", _) => Some("free disk space or enlarge the disk; the node then continues"),
        _ => None,
    }
}

fn is_limit_chosen(status: &RetentionStatus) -> bool {
    status.disk_max_bytes == Some(status.limit_bytes)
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
        assert_eq!(policy(&node("keeping", None)), "keeps readings for 90d, up to the limit");
        assert_eq!(
            usage(&node("keeping", None)),
            "1.5 GB used, limit 20.0 GB (30.0 GB free), 3.1 kB per reading or batch, full in about \
             69 days"
        );
        let idle = RetentionStatus { days_until_full: Some(90_000.0), ..node("keeping", None) };
        assert!(usage(&idle).ends_with("room for more than 10 years"));
        let acts =
            |state| [None, Some(20_000_000_000)].map(|max| next_step(&node(state, max)).is_some());
        assert_eq!(
            ["keeping", "pruning", "refusing"].map(acts),
            [[false; 2], [false; 2], [true; 2]]
        );
    }
}
