//! Management topics of bridges: answers, logs, settings and PINs, which become no readings.
//!
//! A bridge such as Zigbee2MQTT takes its broker for private. It answers a request for a backup
//! with an archive of its keys, and its log repeats the messages of ignored topics. Masking cannot
//! see into such content, so the whole message is dropped. That holds for private devices too,
//! because their readings can be shared and sold.
//!
//! The base topic of a bridge is a setting, and a road bridge has a `bridge/log` too. So a topic
//! alone is not enough: its base must be known as a bridge's, or the message must have the form
//! that the bridge gives it. That form also protects the first message below a new base.

use serde_json::{Map, Value};
use weft_registry::InputSettings;

use super::secrets::{is_measured, mask_text, names_pin};
use crate::{
    device::{DeviceProblems, Mishap, Sighting},
    upload::Upload,
};

/// Members that prove the settings or the device list of Zigbee2MQTT.
const ZIGBEE_MEMBERS: [&str; 7] = [
    "\"permit_join\"",
    "\"network_key\"",
    "\"pan_id\"",
    "\"ext_pan_id\"",
    "\"base_topic\"",
    "\"ieee_address\"",
    "\"zigbee_herdsman\"",
];

/// First levels of the requests of Zigbee2MQTT, which its responses repeat.
const ZIGBEE_REQUESTS: [&str; 15] = [
    "action",
    "backup",
    "config",
    "converter",
    "coordinator_check",
    "device",
    "devices",
    "extension",
    "group",
    "health_check",
    "install_code",
    "networkmap",
    "options",
    "permit_join",
    "touchlink",
];

/// Beginnings of the types in the log of Zigbee2MQTT 1.
const ZIGBEE_LOG_TYPES: [&str; 5] = ["device", "group", "ota_", "pairing", "zigbee_"];

/// Decides whether a message is dropped, and tells the owner of the first one of its kind. A topic
/// rule for exactly this topic keeps the message; a wildcard does not, because its author has not
/// thought of each topic that it matches.
pub(super) fn withhold(
    upload: &Upload<'_>,
    input: Option<&InputSettings>,
    problems: &DeviceProblems,
) -> bool {
    let Upload { ref device, token, payload, .. } = *upload;
    let topic = &*mask_text(upload.topic, token);
    if let Some(root) = proven_root(topic, payload) {
        problems.remember(device, Sighting::Bridge, root);
    }
    let is_known = |root: &str| problems.sightings.contains(device, Sighting::Bridge, root);
    let Some(root) = withheld_root(topic, payload, is_known) else { return false };
    if input.is_some_and(|input| has_exact_rule(input, upload.topic)) {
        return false;
    }
    if problems.remember(device, Sighting::Dropped, root) {
        problems.note_at(device, topic, Mishap::Withheld);
    }
    true
}

/// Returns each level of `topic`, with the topic up to its end and the levels below it.
fn levels(topic: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    let ends = topic.match_indices('/').map(|(at, _)| at).chain([topic.len()]);
    ends.map(|end| {
        let (root, below) = topic.split_at(end);
        (root.rsplit('/').next().unwrap_or(root), root, below.strip_prefix('/').unwrap_or(below))
    })
}

/// Returns `BASE/bridge` if only Zigbee2MQTT sends such a message.
fn proven_root<'a>(topic: &'a str, payload: &[u8]) -> Option<&'a str> {
    let (root, last) = topic.rsplit_once('/')?;
    let is_proof = root.rsplit('/').next() == Some("bridge")
        && matches!(last, "info" | "config" | "devices" | "event")
        && ZIGBEE_MEMBERS.iter().any(|member| contains(payload, member));
    is_proof.then_some(root)
}

/// If the message is dropped, returns the part of its topic that it shares with similar ones.
fn withheld_root<'a>(
    topic: &'a str,
    payload: &[u8],
    is_known: impl Fn(&str) -> bool,
) -> Option<&'a str> {
    for (level, root, below) in levels(topic) {
        let mut below = below.split('/').filter(|level| !level.is_empty());
        let is_zwave = |client: &str| client.starts_with("ZWAVE_GATEWAY");
        let is_withheld = match (level, below.next(), below.next()) {
            // Zigbee2MQTT. Extensions and converters are the owner's source code.
            ("bridge", Some(kind @ ("response" | "request")), request @ Some(_))
            | (
                "bridge",
                Some(kind @ ("logging" | "log" | "info" | "config" | "extensions" | "converters")),
                request @ None,
            ) => {
                is_known(root)
                    || has_zigbee_base(root)
                    || has_zigbee_form(kind, request.unwrap_or_default(), payload)
            }
            // Z-Wave JS UI, and the entries at a Z-Wave keypad.
            ("_CLIENTS", Some(client), Some("api" | "multicast" | "broadcast"))
            | ("_EVENTS", Some(client), Some("node" | "controller" | "driver")) => is_zwave(client),
            ("entry_control", Some(next), _) => next.starts_with("endpoint_"),
            ("unknownClass_111", Some(_), _) => true,
            // Tasmota, which is also the firmware of Zigbee bridges. Its lines begin with a time.
            ("LOGGING", None, _) => {
                levels(root).any(|(level, ..)| level == "stat")
                    || matches!(payload, [_, _, b':', _, _, b':', ..])
            }
            // The list of codes of Nuki Hub.
            ("keypad", Some("json" | "codes"), _) => {
                root.to_ascii_lowercase().contains("nuki")
                    || ["\"codeId\"", "\"code\""].iter().any(|member| contains(payload, member))
            }
            _ => false,
        };
        if is_withheld {
            return Some(root);
        }
    }
    let without_user = topic.trim_end_matches(|it: char| !it.is_alphabetic());
    let has_pin = is_part_of_pin(topic) || (is_pin(topic) && !has_only_measurements(payload));
    has_pin.then_some(without_user)
}

/// Whether the level above `bridge` is the default base, or a usual variant of it.
fn has_zigbee_base(root: &str) -> bool {
    let base = root.rsplit('/').nth(1).unwrap_or_default().to_ascii_lowercase();
    base.contains("zigbee") || base.contains("z2m")
}

/// Whether a message at `bridge/KIND/REQUEST` has the form that Zigbee2MQTT gives it.
fn has_zigbee_form(kind: &str, request: &str, payload: &[u8]) -> bool {
    let members = object(payload).unwrap_or_default();
    let has_only = |names: [&str; 3]| members.keys().all(|name| names.contains(&name.as_str()));
    let text = |name: &str| members.get(name).and_then(Value::as_str).unwrap_or_default();
    match kind {
        "response" | "request" => {
            (ZIGBEE_REQUESTS.contains(&request) && !has_only_measurements(payload))
                || (members.contains_key("data") && matches!(text("status"), "ok" | "error"))
        }
        "logging" => members.contains_key("message") && has_only(["level", "message", "namespace"]),
        "log" => {
            ZIGBEE_LOG_TYPES.iter().any(|start| text("type").starts_with(start))
                && members.contains_key("message")
                && has_only(["type", "message", "meta"])
        }
        "info" | "config" => members.get("coordinator").is_some_and(Value::is_object),
        _ => payload.trim_ascii_start().starts_with(b"[") && contains(payload, "\"code\""),
    }
}

/// A bridge can publish each value at a topic of its own, where no name in the payload marks it.
fn is_pin(topic: &str) -> bool {
    let topic = topic.trim_end_matches("/set");
    let mut last_levels = topic.rsplit('/');
    let last_level = last_levels.next().unwrap_or(topic);
    names_pin(topic.as_bytes())
        || (last_level == "code" && last_levels.take(3).any(|level| level == "keypad"))
        || ["/set/code", "/set/state/code", "/set/state-code"].iter().any(|it| topic.ends_with(it))
}

/// Zigbee2MQTT joins nested names with dashes, and can publish each digit of a PIN by itself.
fn is_part_of_pin(topic: &str) -> bool {
    let last_level = topic.trim_end_matches("/set").rsplit('/').next().unwrap_or(topic);
    last_level.starts_with("pin_code-") || last_level.contains("-pin_code-")
}

/// Whether the payload is a number that cannot be a PIN, or an object of such numbers.
fn has_only_measurements(payload: &[u8]) -> bool {
    let Some(members) = object(payload) else { return is_measured(payload) };
    // A buffer of JavaScript can have each byte in a member with its index.
    let is_measurement = |(name, value): (&String, &Value)| {
        name.parse::<usize>().is_err() && is_measured(value.to_string().as_bytes())
    };
    !members.is_empty() && members.iter().all(is_measurement)
}

fn object(payload: &[u8]) -> Option<Map<String, Value>> {
    serde_json::from_slice(payload).ok()
}

fn contains(payload: &[u8], text: &str) -> bool {
    payload.windows(text.len()).any(|window| window == text.as_bytes())
}

fn has_exact_rule(input: &InputSettings, topic: &str) -> bool {
    let mut rules = input.topics.iter().cloned().map(String::from);
    rules.any(|rule| rule.rsplit_once('=').is_some_and(|(pattern, _)| pattern == topic))
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, sample::select};

    use super::*;

    const MANAGEMENT: &[(&str, &str)] = &[
        ("bridge/response/backup", r#"{"data":{"zip":"UEsDBA=="},"status":"ok"}"#),
        ("bridge/response/backup", ""),
        ("bridge/response/device/options", r#"{"data":{"id":"door"},"status":"ok"}"#),
        ("bridge/response/later", r#"{"data":{},"status":"error","error":"key"}"#),
        ("bridge/request/install_code/add", "ZB10SG0D831018234800400000000000000000009035"),
        ("bridge/logging", r#"{"level":"info","message":"MQTT publish","namespace":"z2m"}"#),
        ("bridge/log", r#"{"type":"zigbee_publish_error","message":"1234","meta":{}}"#),
        ("bridge/info", r#"{"config":{"advanced":{"network_key":[1,3,5]}}}"#),
        ("bridge/info", r#"{"version":"2.1.0","coordinator":{"type":"zStack3x0"}}"#),
        ("bridge/config", r#"{"log_level":"info","permit_join":false}"#),
        ("bridge/extensions", r#"[{"name":"a.js","code":"const key = 1"}]"#),
        ("zigbee2mqtt/bridge/log", "any text"),
        ("_CLIENTS/ZWAVE_GATEWAY-hall/api/backupNVMRaw", "{}"),
        ("_CLIENTS/ZWAVE_GATEWAY-hall/multicast", "{}"),
        ("_EVENTS/ZWAVE_GATEWAY-hall/node/node_value_updated", "{}"),
        ("door/users-0-pin_code", "1234"),
        ("door/users-0-pin_code", r#"{"0":49,"1":50,"2":51,"3":52}"#),
        ("door/users-0-pin_code-data", "49,50,51,52"),
        ("door/users-0-pin_code-0", "49"),
        ("door/set/code", "0012"),
        ("keypad/action_code", "\"1234\""),
        ("door/99/0/userCode/12/set", r#"{"value":1234}"#),
        ("keypad/unknownClass_111/endpoint_0/3/2", "1"),
        ("keypad/entry_control/endpoint_0/2/2", "1234"),
        ("lock/keypad/json", r#"[{"codeId":1,"code":123456}]"#),
        ("lock/keypad/code_0/code", "123456"),
        ("lock/keypad/codes/0/code", "123456"),
        ("stat/zbbridge/LOGGING", "any text"),
        ("zbbridge/LOGGING", "12:00:01.250 CMD: Password1 abc"),
    ];

    const READINGS: &[(&str, &str)] = &[
        ("door", "1234"),
        ("bridge/state", r#"{"state":"online"}"#),
        ("bridge/health", "{}"),
        ("bridge/response", "1"),
        ("bridge/log", "joint 4 inspected"),
        ("bridge/log", r#"{"type":"inspection","message":"ok"}"#),
        ("bridge/logging", r#"{"level":"high","message":"flood","gauge":4.2}"#),
        ("bridge/info", r#"{"name":"North","version":"1.2","coordinator":"Ann"}"#),
        ("bridge/config", r#"{"interval":60}"#),
        ("bridge/response/modal", r#"{"data":[1.5,2.5]}"#),
        ("till/transaction_code", "1234"),
        ("pump/error/code", "1234"),
        ("press/action_code", "17"),
        ("washer/spin_code-last", "1200"),
        ("pin-code-keypad", "1234"),
        ("gate/entry_control/count", "1234"),
        ("door/user_code/endpoint_0/userIdStatus/1", "1"),
        ("_CLIENTS/ZWAVE_GATEWAY-hall/status", "true"),
        ("_EVENTS/line-1/controller", "stopped"),
    ];

    const BASE: &str = "((home|bridge|Küche 2|)/){0,4}";

    /// Decides as [`withhold`] does for the first message of a device.
    fn is_withheld(topic: &str, payload: &str) -> bool {
        let proven = proven_root(topic, payload.as_bytes());
        withheld_root(topic, payload.as_bytes(), |root| proven == Some(root)).is_some()
    }

    proptest! {
        #[test]
        fn the_first_message_below_any_base_is_withheld_only_if_a_bridge_sent_it(
            base in BASE,
            (management, secret) in select(MANAGEMENT),
            (reading, value) in select(READINGS),
        ) {
            prop_assert!(is_withheld(&(base.clone() + management), secret));
            prop_assert!(!is_withheld(&(base + reading), value));
        }

        #[test]
        fn a_measurement_is_withheld_only_below_a_known_base(
            base in BASE,
            topic in "bridge/(log|logging|info|config|extensions|re(sponse|quest)/(device|modal))",
        ) {
            let topic = format!("{base}{topic}");
            let root = format!("{base}bridge");
            let payload = br#"{"strain":412.5}"#;
            prop_assert_eq!(withheld_root(&topic, payload, |it| it == "other/bridge"), None);
            prop_assert_eq!(withheld_root(&topic, payload, |it| it == root), Some(root.as_str()));
        }
    }

    #[test]
    fn only_a_rule_without_wildcards_names_a_topic() {
        for (rule, is_exact) in [("a/bridge/log=kept", true), ("a/#", false), ("a/+/log=b", false)]
        {
            let mut input = InputSettings::default();
            input.topics.push(rule.parse().unwrap());
            assert_eq!(has_exact_rule(&input, "a/bridge/log"), is_exact, "{rule}");
        }
    }
}
