//! Sender: the members of JSON, CBOR and forms that identify the sensor of a reading.
//!
//! A member that counts messages would make each reading a series of its own. So a doubtful name
//! counts only with a value that is neither a number nor the id of a message.

use super::records::is_in_list;
use crate::NamedValue;

/// Maximum length of a value, in bytes. A longer text is a remark.
const VALUE_BYTES_MAX: usize = 64;

/// Length from which letters and digits without a separator name a message, as a ULID does.
const MESSAGE_ID_BYTES_MIN: usize = 21;

/// Names that identify a sender with any value, at any depth outside of lists.
pub(super) const IDS: [&str; 12] = [
    "assetid",
    "deveui",
    "deviceid",
    "devicename",
    "entityid",
    "esp8266id",
    "ieeeaddr",
    "meterid",
    "nodeid",
    "sensorid",
    "stationid",
    "vehicleid",
];

/// Names that identify a sender with any value. In an inner object, they can mean another device.
const OUTER_IDS: [&str; 5] = ["imei", "mac", "macaddress", "serialnumber", "vin"];

/// Names that identify a sender with a text. With a number, they can be a measurement.
const NOUNS: [&str; 12] = [
    "device",
    "host",
    "hostname",
    "meter",
    "model",
    "name",
    "node",
    "room",
    "sensor",
    "sensorname",
    "src",
    "station",
];

/// Names that tell which quantity the member `value` is.
const QUANTITIES: [&str; 7] =
    ["measurement", "metric", "obis", "parameter", "type", "valuetype", "variable"];

/// The members of a reading that decide what other members mean.
pub(super) struct Sender {
    has_model: bool,
    has_meter: bool,
    has_mac: bool,
    has_value: bool,
}

impl Sender {
    pub(super) fn of(values: &[NamedValue]) -> Self {
        let named = |names| values.iter().filter(move |value| is_one_of(&value.name, names));
        Self {
            has_model: named(&["model"]).any(is_word),
            has_meter: named(&["meter"]).any(is_word),
            has_mac: named(&["mac"]).any(is_word),
            has_value: named(&["v", "value"]).next().is_some(),
        }
    }

    /// Whether the member is a tag.
    pub(super) fn is_identified_by(&self, value: &NamedValue) -> bool {
        if !is_short(value) {
            return false;
        }
        let name = value.name.as_str();
        let is = |names: &[&str]| is_one_of(name, names);
        let is_quoted = value.text.is_some();
        match name.rsplit_once('.') {
            // The `tags` of a programmable controller are its measurements.
            Some(("tags", _)) => is_quoted,
            Some((path, last)) => {
                let object = path.rsplit_once('.').map_or(0, |(outer, _)| outer.len() + 1);
                let is_id = |name: &str| is_one_of(name, &IDS);
                (is_id(last) || name.get(object..).is_some_and(is_id)) && !is_in_list(name)
            }
            // wmbusmeters names the receiver, and several receivers can hear one meter.
            None if self.has_meter && is(&["device"]) => false,
            // A Shelly counts its changes in `serial`, and `sn` can be a sequence number.
            None if is(&["serial"]) => is_quoted || !self.has_mac,
            None if is(&["sn"]) => is_quoted,
            // The receivers of radio sensors write numbers beside the model.
            None if is(&["channel"]) => self.has_model || self.has_meter,
            None if is(&["id"]) => {
                (self.has_model || self.has_meter || is_word(value)) && !is_message_id(value)
            }
            None if is(&NOUNS) => is_word(value),
            None if is(&QUANTITIES) => is_word(value) && self.has_value,
            None => is(&IDS) || is(&OUTER_IDS),
        }
    }
}

/// Compares without case, `_`, `-` and `.`.
pub(super) fn is_one_of(name: &str, names: &[&str]) -> bool {
    let letters = || {
        let letters = name.bytes().filter(|byte| !matches!(byte, b'_' | b'-' | b'.'));
        letters.map(|letter| letter.to_ascii_lowercase())
    };
    names.iter().any(|known| known.len() <= name.len() && letters().eq(known.bytes()))
}

/// Whether the value is a whole number, or a text that is short enough for a name.
pub(super) fn is_short(value: &NamedValue) -> bool {
    match (&value.text, value.value) {
        (Some(text), None) => (1..=VALUE_BYTES_MAX).contains(&text.len()),
        (Some(digits), Some(_)) => digits.len() <= VALUE_BYTES_MAX && !digits.contains('.'),
        (None, number) => number.is_some_and(|number| number.fract() == 0.0),
    }
}

/// Whether the value is a text that is no number.
pub(super) const fn is_word(value: &NamedValue) -> bool {
    value.value.is_none() && value.text.is_some()
}

/// Whether the value is a UUID, or a long run of letters and digits.
pub(super) fn is_message_id(value: &NamedValue) -> bool {
    let text = value.text.as_deref().unwrap_or_default();
    let digits = || text.bytes().filter(|byte| *byte != b'-');
    (digits().count() == 32 && digits().all(|byte| byte.is_ascii_hexdigit()))
        || (text.len() >= MESSAGE_ID_BYTES_MIN
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && text.bytes().any(|byte| byte.is_ascii_digit()))
}
