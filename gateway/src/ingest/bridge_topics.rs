//! Management topics of bridges: answers, logs, settings and PINs, which become no readings.
//!
//! A bridge such as Zigbee2MQTT takes its broker for private. It answers a request for a backup
//! with an archive of its keys, and its log repeats the messages of ignored topics. Masking cannot
//! see into such content, so the whole message is dropped. That holds for private devices too,
//! because their readings can be shared and sold.

use super::secrets::names_pin;
use crate::device::InputSettings;

/// Whether the messages of `topic` are dropped. A topic rule for exactly this topic keeps them; a
/// wildcard does not, because its author has not thought of each topic that it matches.
pub(super) fn is_withheld(topic: &str, input: Option<&InputSettings>) -> bool {
    (is_management(topic) || is_pin(topic))
        && !input.is_some_and(|input| has_exact_rule(input, topic))
}

/// The base topic of a bridge is a setting, and can have any number of levels.
fn is_management(topic: &str) -> bool {
    let mut levels = topic.split('/');
    while let Some(level) = levels.next() {
        let mut below = levels.clone();
        match (level, below.next(), below.next()) {
            // Zigbee2MQTT. Extensions and converters are the owner's source code.
            ("bridge", Some("response" | "request"), Some(_))
            | ("bridge", Some("logging" | "log" | "info" | "config"), None)
            | ("bridge", Some("extensions" | "converters"), None)
            // Z-Wave JS UI.
            | ("_CLIENTS", Some(_), Some("api" | "multicast" | "broadcast"))
            | ("_EVENTS", Some(_), Some("node" | "controller" | "driver"))
            // Tasmota, which is also the firmware of Zigbee bridges.
            | ("LOGGING", None, _) => return true,
            // The entries at a Z-Wave keypad, and the list of codes of Nuki Hub.
            ("entry_control" | "unknownClass_111", Some(_), _)
            | ("keypad", Some("json" | "codes"), _)
            | ("keypad", Some(_), Some("code")) => return true,
            _ => {}
        }
    }
    false
}

/// A bridge can publish each value at a topic of its own, where no name in the payload marks it.
fn is_pin(topic: &str) -> bool {
    let topic = topic.trim_end_matches("/set");
    // Zigbee2MQTT joins nested names with dashes, so these are the parts of a PIN.
    let last_level = topic.rsplit('/').next().unwrap_or(topic);
    names_pin(topic.as_bytes())
        || last_level.starts_with("pin_code-")
        || last_level.contains("-pin_code-")
        || ["/set/code", "/set/state/code", "/set/state-code"].iter().any(|it| topic.ends_with(it))
}

fn has_exact_rule(input: &InputSettings, topic: &str) -> bool {
    let mut rules = input.topics.iter().cloned().map(String::from);
    rules.any(|rule| rule.rsplit_once('=').is_some_and(|(pattern, _)| pattern == topic))
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, sample::select};

    use super::*;

    const MANAGEMENT: &[&str] = &[
        "bridge/response/backup",
        "bridge/response/device/options",
        "bridge/request/install_code/add",
        "bridge/logging",
        "bridge/log",
        "bridge/info",
        "bridge/extensions",
        "_CLIENTS/ZWAVE_GATEWAY-hall/api/backupNVMRaw",
        "_CLIENTS/ZWAVE_GATEWAY-hall/multicast",
        "_EVENTS/ZWAVE_GATEWAY-hall/node/node_value_updated",
        "door/users-0-pin_code",
        "door/users-0-pin_code-data",
        "door/set/code",
        "keypad/action_code",
        "door/99/0/userCode/12/set",
        "keypad/unknownClass_111/endpoint_0/3/2",
        "lock/keypad/json",
        "lock/keypad/code_0/code",
        "stat/zbbridge/LOGGING",
    ];

    const READINGS: &[&str] = &[
        "door",
        "bridge/state",
        "bridge/health",
        "bridge/strain/3",
        "bridge/response",
        "keypad/battery",
        "till/transaction_code",
        "pump/error/code",
        "washer/spin_code-last",
        "pin-code-keypad",
        "door/user_code/endpoint_0/userIdStatus/1",
        "cambridge/log",
        "_CLIENTS/ZWAVE_GATEWAY-hall/status",
    ];

    fn with_rule(rule: &str) -> InputSettings {
        let mut input = InputSettings::default();
        input.topics.push(rule.parse().unwrap());
        input
    }

    proptest! {
        #[test]
        fn only_management_topics_are_withheld_under_any_base_topic(
            base in "((zigbee2mqtt|bridge|Küche 2|)/){0,4}",
            management in select(MANAGEMENT),
            reading in select(READINGS),
        ) {
            let topic = base.clone() + management;
            let wildcard = with_rule(&format!("{base}#"));
            let exact = with_rule(&format!("{topic}=kept"));
            prop_assert!(is_withheld(&topic, None));
            prop_assert!(is_withheld(&topic, Some(&wildcard)));
            prop_assert!(!is_withheld(&topic, Some(&exact)));
            prop_assert!(!is_withheld(&(base + reading), None));
        }
    }
}
