//! Guesses: the defaults for values that nobody has described, from the habits of common firmware.
//!
//! Invariant: no guess states a unit or a meaning, because a report would repeat a wrong one.

use weft_api::content::NamedValue;

use super::api::ValueKind;

/// Words in the names of the values that people look for, the most telling one first.
const PROMINENT: [&str; 14] = [
    "temperature",
    "temp",
    "leak",
    "smoke",
    "contact",
    "door",
    "occupancy",
    "state",
    "power",
    "apower",
    "co2",
    "level",
    "humidity",
    "hum",
];

/// Parts of the names of values about the sender itself, and of its settings.
const DIAGNOSTIC: [&str; 20] = [
    "battery",
    "linkquality",
    "rssi",
    "snr",
    "wifi",
    "heap",
    "uptime",
    "sleep",
    "loadavg",
    "mqtt",
    "version",
    "last_seen",
    "update",
    "device_temp",
    "color_temp",
    "calibration",
    "precision",
    "outage",
    "behavior",
    "tempunit",
];

/// Last words of the names of values about the message.
const BOOKKEEPING: [&str; 9] =
    ["id", "ts", "time", "timestamp", "seq", "cnt", "fcnt", "fport", "unit"];

/// Last words of the names of values that are true or false. A reading has those as 1 and 0.
const FLAGS: [&str; 12] = [
    "contact",
    "occupancy",
    "presence",
    "motion",
    "leak",
    "smoke",
    "tamper",
    "vibration",
    "door",
    "open",
    "ison",
    "low",
];

/// Levels of a topic that name the kind of a message, and no sensor.
const MESSAGE_LEVELS: [&str; 17] = [
    "tele",
    "stat",
    "cmnd",
    "state",
    "status",
    "sensor",
    "result",
    "lwt",
    "availability",
    "up",
    "event",
    "events",
    "data",
    "telemetry",
    "set",
    "get",
    ZIGBEE,
];

const ZIGBEE: &str = "zigbee2mqtt";

/// The charge at which Home shows a battery, in percent.
const LOW_BATTERY: f64 = 15.0;

/// The place of a value among those of its sensor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Prominent(usize),
    Number,
    Text,
    Diagnostic,
}

impl Rank {
    pub(super) fn of(value: &NamedValue) -> Self {
        let name = split_unit(&value.name).0.to_lowercase();
        let is_date = value.text.as_deref().is_some_and(|it| it.parse::<jiff::Timestamp>().is_ok());
        if is_date
            || DIAGNOSTIC.iter().any(|part| name.contains(part))
            || words(&name).last().is_some_and(|word| BOOKKEEPING.contains(&word))
        {
            return Self::Diagnostic;
        }
        // `POWER1` is the first of several relays.
        let is_word = |known: &str, word: &str| {
            word.strip_prefix(known).is_some_and(|rest| rest.chars().all(|it| it.is_ascii_digit()))
        };
        match PROMINENT.iter().position(|known| words(&name).any(|word| is_word(known, word))) {
            Some(place) => Self::Prominent(place),
            None if value.value.is_some() => Self::Number,
            None => Self::Text,
        }
    }

    /// A number with the same order.
    pub(super) const fn order(self) -> usize {
        match self {
            Self::Prominent(place) => place,
            Self::Number => 100,
            Self::Text => 101,
            Self::Diagnostic => 102,
        }
    }
}

fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty())
}

pub(super) fn is_flag(field: &str) -> bool {
    words(&field.to_lowercase()).last().is_some_and(|word| FLAGS.contains(&word))
}

pub(super) fn kind(field: &str, value: &NamedValue) -> ValueKind {
    let is_state = match value.value {
        Some(_) => is_flag(field) && ["0", "1"].contains(&value.to_string().as_str()),
        None => value.text.is_some(),
    };
    if is_state { ValueKind::State } else { ValueKind::Number }
}

pub(super) fn is_low_battery(value: &NamedValue) -> bool {
    match (value.name.as_str(), value.value) {
        // A fraction is a voltage.
        ("battery", Some(charge)) => charge <= LOW_BATTERY && charge.fract() == 0.0,
        ("battery_low", Some(flag)) => flag > 0.0,
        _ => false,
    }
}

/// Whether `field` is a payload without a name, which gets the last level of its stream.
pub(super) fn is_bare(stream: &str, field: &str) -> bool {
    stream.rsplit('/').next() == Some(split_unit(field).0)
}

/// The levels of a topic that can tell one sensor of a device from another.
pub(super) fn place<'a>((device, topic): (&str, &'a str), fields: &[&str]) -> Vec<&'a str> {
    let mut levels = Vec::from_iter(topic.split('/'));
    if matches!(fields, [field] if is_bare(topic, field)) {
        levels.pop();
    }
    let own_name = device.rsplit('/').next();
    levels.retain(|level| {
        let is_kind = MESSAGE_LEVELS.iter().any(|kind| level.eq_ignore_ascii_case(kind));
        !is_kind && !level.is_empty() && Some(*level) != own_name
    });
    levels
}

/// Whether a stream belongs to one of the sensors behind Zigbee2MQTT.
pub(super) fn is_behind_zigbee(stream: &str) -> bool {
    stream.contains("/zigbee2mqtt/") && !stream.contains("/zigbee2mqtt/bridge/")
}

/// Whether a stream has only the chatter of a bridge, which sends several such per sensor.
pub(crate) fn is_housekeeping(stream: &str) -> bool {
    let has_end = |ends: &[&str]| ends.iter().any(|end| stream.ends_with(end));
    stream.contains("/zigbee2mqtt/bridge/")
        || stream.contains("/tasmota/discovery/")
        || (stream.contains("/homeassistant/") && has_end(&["/config"]))
        || (is_behind_zigbee(stream) && has_end(&["/availability", "/set", "/get"]))
}

/// Splits the field of a SenML record, such as `t (Cel)`.
pub(super) fn split_unit(field: &str) -> (&str, Option<&str>) {
    match field.strip_suffix(')').and_then(|rest| rest.rsplit_once(" (")) {
        Some((name, unit)) => (name, Some(unit)),
        None => (field, None),
    }
}

/// The usual symbol for a unit of SenML.
pub(super) fn symbol(unit: &str) -> String {
    match unit {
        "Cel" => "°C",
        "%RH" => "%",
        other => other,
    }
    .to_owned()
}

/// Drops the digits that a 32-bit float has gained: 21.299999237 was 21.3.
pub(super) fn without_noise(number: f64) -> f64 {
    let short = format!("{number:.6e}");
    let was_short = short.parse::<f32>().is_ok_and(|it| f64::from(it).total_cmp(&number).is_eq());
    if was_short && number.fract() != 0.0 { short.parse().unwrap_or(number) } else { number }
}
