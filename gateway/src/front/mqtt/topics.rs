//! MQTT topics: permissions of devices, and matching of filters (MQTT 5.0 section 4.7).

use weft_registry::{CommandDefinition, DeviceName};

/// Returns `topic` without `up/{device}/`, if `device` may publish readings there. Fixed topics of
/// other systems are allowed, because each stream begins with the name of its device anyway.
pub(super) fn stream<'a>(device: &DeviceName, topic: &'a str) -> Option<&'a str> {
    let rest = match topic.split_once('/') {
        Some((root @ "up", rest)) => match rest.strip_prefix(device.as_str())? {
            "" | "/" => root,
            rest => rest.strip_prefix('/')?,
        },
        Some(("dn" | "ctl" | "$SYS", _)) => return None,
        _ => topic,
    };
    let is_plain = !rest.is_empty() && !rest.contains(['+', '#', '\0']);
    is_plain.then_some(rest)
}

/// Whether `topic` carries Protobuf of Sparkplug B, which can resemble text. STATE carries JSON.
pub(super) fn is_sparkplug(topic: &str) -> bool {
    topic.strip_prefix("spBv1.0/").is_some_and(|rest| !rest.starts_with("STATE/"))
}

/// Returns the target after `ctl/{device}/`, if `topic` is a control topic of `device`.
pub(super) fn control<'a>(device: &DeviceName, topic: &'a str) -> Option<&'a str> {
    topic.strip_prefix("ctl/")?.strip_prefix(device.as_str())?.strip_prefix('/')
}

/// Whether `device` may subscribe to `filter`: only below `dn/{device}/`, without a wildcard in the
/// prefix.
pub(super) fn may_subscribe(device: &DeviceName, filter: &str) -> bool {
    let rest = filter.strip_prefix("dn/").and_then(|rest| rest.strip_prefix(device.as_str()));
    let Some(rest) = rest.and_then(|rest| rest.strip_prefix('/')) else { return false };
    is_filter(rest)
}

/// Whether a device may subscribe to `filter` for its commands. Devices have fixed filters,
/// such as the topic of a group. Each filter selects only among the commands of its own device.
/// A device without a claim has no commands, but Zigbee2MQTT exits if its filter is refused.
pub(super) fn is_for_commands(device: &DeviceName, filter: &str) -> bool {
    let is_own = format!("{filter}/").starts_with(&format!("dn/{device}/command/"));
    let first = filter.split('/').next().unwrap_or_default();
    is_filter(filter) && (is_own || !CommandDefinition::RESERVED_LEVELS.contains(&first))
}

/// Whether each wildcard occupies a whole level, and `#` the last one.
pub(super) fn is_filter(filter: &str) -> bool {
    let count = filter.split('/').count();
    !filter.is_empty()
        && filter.split('/').enumerate().all(|(at, level)| match level {
            "#" => at + 1 == count,
            "+" => true,
            other => !other.contains(['+', '#', '\0']),
        })
}

/// Whether `filter` matches `topic`.
pub(super) fn matches(filter: &str, topic: &str) -> bool {
    let mut filter = filter.split('/');
    let mut topic = topic.split('/');
    loop {
        match (filter.next(), topic.next()) {
            (Some("#"), _) | (None, None) => return true,
            (Some("+"), Some(_)) => {}
            (Some(wanted), Some(level)) if wanted == level => {}
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_publishes_to_any_topic_that_is_not_reserved() {
        let device: DeviceName = "thermo-1".parse().unwrap();
        assert_eq!(stream(&device, "up/thermo-1/temp"), Some("temp"));
        assert_eq!(stream(&device, "up/thermo-1/a/b"), Some("a/b"));
        assert_eq!(stream(&device, "up/thermo-1"), Some("up"));
        for fixed in ["tele/plug/SENSOR", "/v1.6/devices/a", "$aws/things/a/shadow/update", "t"] {
            assert_eq!(stream(&device, fixed), Some(fixed));
        }
        for topic in [
            "",
            "up/thermo-10/temp",
            "up/thermo-2/temp",
            "dn/thermo-1/temp",
            "up/+/temp",
            "up/thermo-1/#",
            "ctl/thermo-2/claim",
            "$SYS/broker/connection/a/state",
        ] {
            assert_eq!(stream(&device, topic), None, "{topic}");
        }
    }

    #[test]
    fn a_device_subscribes_only_below_its_own_name() {
        let device: DeviceName = "a".parse().unwrap();
        for filter in ["dn/a/#", "dn/a/rcpt", "dn/a/+", "dn/a/+/x"] {
            assert!(may_subscribe(&device, filter), "{filter}");
        }
        for filter in [
            "#",
            "dn/#",
            "dn/+/rcpt",
            "+/a/rcpt",
            "dn/b/rcpt",
            "dn/ab/#",
            "dn/a",
            "dn/a/",
            "dn/a/#/x",
            "dn/a/x#",
            "up/a/#",
            "$SYS/#",
            "$share/g/dn/a/rcpt",
        ] {
            assert!(!may_subscribe(&device, filter), "{filter}");
        }
    }

    #[test]
    fn filters_match_as_specified() {
        for (filter, topic, expected) in [
            ("dn/a/#", "dn/a/rcpt", true),
            ("dn/a/#", "dn/a", true),
            ("dn/a/+", "dn/a/rcpt", true),
            ("dn/a/+", "dn/a/b/c", false),
            ("dn/a/rcpt", "dn/a/rcpt", true),
            ("dn/a/rcpt", "dn/a/cfg", false),
            ("dn/a/rcpt/x", "dn/a/rcpt", false),
        ] {
            assert_eq!(matches(filter, topic), expected, "{filter} {topic}");
        }
    }
}
