//! Sender: the members of JSON, CBOR and forms that identify the sensor of a reading.
//!
//! A member that counts messages would make each reading a series of its own. So a doubtful name
//! counts only with a value that is neither a number nor a UUID.

use crate::NamedValue;

/// Maximum length of a value, in bytes. A longer text is a remark.
const VALUE_BYTES_MAX: usize = 64;

/// Names that identify a sender with any value, at any depth outside of lists.
const IDS: [&str; 11] = [
    "assetid",
    "deveui",
    "deviceid",
    "devicename",
    "entityid",
    "esp8266id",
    "meterid",
    "nodeid",
    "sensorid",
    "stationid",
    "vehicleid",
];

/// Names that identify a sender with any value. In an inner object, they can mean another device.
const OUTER_IDS: [&str; 7] = ["imei", "mac", "macaddress", "serial", "serialnumber", "sn", "vin"];

/// Names that identify a sender with a text. With a number, they can be a measurement.
const NOUNS: [&str; 11] = [
    "device",
    "host",
    "hostname",
    "meter",
    "model",
    "node",
    "room",
    "sensor",
    "sensorname",
    "src",
    "station",
];

/// Names that identify a sender beside its model, as the receivers of radio sensors write them.
const NUMBERS: [&str; 2] = ["id", "channel"];

/// Whether the member names the model of the sender.
pub(super) fn is_model(value: &NamedValue) -> bool {
    is_one_of(&value.name, &["model", "meter"]) && is_word(value)
}

/// Whether the member identifies the sender. `has_model`: whether any member [is one](is_model).
pub(super) fn identifies(value: &NamedValue, has_model: bool) -> bool {
    let is_short = |text: &String| (1..=VALUE_BYTES_MAX).contains(&text.len());
    let is_whole = value.value.is_some_and(|number| number.fract() == 0.0);
    if !value.text.as_ref().map_or(is_whole, is_short) {
        return false;
    }
    let name = value.name.as_str();
    if let Some((path, last)) = name.rsplit_once('.') {
        let is_in_list = path.split('.').any(super::records::is_position);
        return path == "tags" || (is_one_of(last, &IDS) && !is_in_list);
    }
    is_one_of(name, &IDS)
        || is_one_of(name, &OUTER_IDS)
        || (is_one_of(name, &NOUNS) && is_word(value))
        || (is_one_of(name, &NUMBERS) && has_model)
        || (is_one_of(name, &["id"]) && is_word(value) && !is_uuid(value))
}

/// Compares without case, `_` and `-`.
pub(super) fn is_one_of(name: &str, names: &[&str]) -> bool {
    let letters = || {
        name.bytes().filter(|byte| !matches!(byte, b'_' | b'-')).map(|it| it.to_ascii_lowercase())
    };
    names.iter().any(|known| known.len() <= name.len() && letters().eq(known.bytes()))
}

/// Whether the value is a text that is no number.
pub(super) const fn is_word(value: &NamedValue) -> bool {
    value.value.is_none() && value.text.is_some()
}

fn is_uuid(value: &NamedValue) -> bool {
    let digits = value.text.iter().flat_map(|text| text.bytes()).filter(|byte| *byte != b'-');
    digits.clone().count() == 32 && digits.clone().all(|byte| byte.is_ascii_hexdigit())
}
