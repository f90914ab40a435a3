//! Stream names: `DEVICE/TOPIC`, or a short form if the ledger does not allow that name.
//!
//! The gateway names streams in this way, and a query finds a long measurement in the same way.
//!
//! Invariant: a short form depends only on device and topic. Readers rely on it, so it is frozen.

use std::borrow::Cow;

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use weft_series::STREAM_BYTES_MAX;

/// Hexadecimal digits of the topic's hash in a short form.
const HASH_DIGITS: usize = 12;

/// Maximum length of a device's name in a short form.
pub const DEVICE_BYTES_MAX: usize = STREAM_BYTES_MAX - "/~/".len() - HASH_DIGITS;

/// Maximum levels of a topic that a short form keeps apart. The last one stands for all further.
const LEVELS_MAX: usize = 10;

/// Start of the level that names a retention policy.
const POLICY_MARK: &str = "rp.";

/// Whether a name of a retention policy means the default. InfluxDB 0.13 called that one `default`.
pub fn is_default_policy(policy: &str) -> bool {
    matches!(policy, "" | "autogen" | "default")
}

/// Returns the topic of a measurement. Each further retention policy has a level of its own, so
/// that its points replace none of another policy.
pub fn policy_topic<'a>(policy: &str, measurement: &'a str) -> Cow<'a, str> {
    if is_default_policy(policy) {
        return measurement.into();
    }
    format!("{POLICY_MARK}{policy}/{measurement}").into()
}

/// Splits a topic into retention policy and measurement. The default policy is empty.
pub fn split_policy(topic: &str) -> (&str, &str) {
    let split = topic.strip_prefix(POLICY_MARK).and_then(|rest| rest.split_once('/'));
    split.filter(|(policy, _)| !is_default_policy(policy)).unwrap_or(("", topic))
}

/// The names under which a gateway can have stored a topic.
pub(crate) fn candidates(device: &str, topic: &str) -> Vec<String> {
    match whole(device, topic) {
        Some(name) => vec![name],
        None if device.len() > DEVICE_BYTES_MAX => Vec::new(),
        None => vec![short_with_levels(device, topic), short_with_end(device, topic)],
    }
}

/// Returns `DEVICE/TOPIC`, if that is a valid stream name.
pub fn whole(device: &str, topic: &str) -> Option<String> {
    let name = [device, "/", topic].concat();
    (name.len() <= STREAM_BYTES_MAX && !topic.contains(char::is_control)).then_some(name)
}

/// Returns the short form in which each level keeps its place, so that `+` and `#` still match.
/// Each level that fits stays whole: the first, the last, and then the others from the left.
/// The first that does not fit becomes `START~HASH`, and each further one `~`.
pub fn short_with_levels(device: &str, topic: &str) -> String {
    const LEVEL_BYTES_MIN: usize = "/~".len();
    let mut room = STREAM_BYTES_MAX - device.len() - HASH_DIGITS;
    // Most patterns name the first level, so that level matters more than the number of levels.
    let first_bytes = "/".len() + topic.find('/').unwrap_or(topic.len()).max(1);
    let count = 1 + room.saturating_sub(first_bytes) / LEVEL_BYTES_MIN;
    let mut levels = Vec::from_iter(topic.splitn(count.min(LEVELS_MAX), '/').map(str::to_owned));
    room -= LEVEL_BYTES_MIN * levels.len();
    let mut first_cut = None;
    let mut by_importance = Vec::from_iter(&mut levels);
    if let [_, rest @ ..] = by_importance.as_mut_slice()
        && !rest.is_empty()
    {
        rest.rotate_right(1);
    }
    for level in by_importance {
        match (room + "~".len()).checked_sub(level.len()) {
            Some(left) if !level.contains(char::is_control) => room = left,
            _ if first_cut.is_none() => first_cut = Some(level),
            _ => "~".clone_into(level),
        }
    }
    if let Some(level) = first_cut {
        level.retain(|character| !character.is_control());
        while level.len() > room {
            level.pop();
        }
        level.push_str(&hash_mark(topic));
    }
    format!("{device}/{}", levels.join("/"))
}

/// Returns the short form `DEVICE/~HASH/END`. The end of a topic names sensor and quantity.
pub fn short_with_end(device: &str, topic: &str) -> String {
    let start = format!("{device}/{}/", hash_mark(topic));
    let topic = format!("/{}", topic.replace(char::is_control, ""));
    let ends = topic.char_indices().map(|(at, _)| topic.split_at(at));
    let mut ends = ends.filter(|(_, end)| start.len() + end.len() <= STREAM_BYTES_MAX);
    let whole_levels = ends.clone().find(|(before, _)| before.ends_with('/'));
    let (_, end) = whole_levels.or_else(|| ends.next()).unwrap_or_default();
    start + end
}

fn hash_mark(topic: &str) -> String {
    let hash = HEXLOWER.encode(digest(&SHA256, topic.as_bytes()).as_ref());
    format!("~{hash:.HASH_DIGITS$}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::tx::StreamName;

    use super::*;

    #[test]
    fn the_short_forms_are_frozen() {
        let topic = "homeassistant/sensor/0x00158d0004a1b2c3/temperature_calibration/state";
        let name = short_with_end("home", topic);
        assert_eq!(name, "home/~f0c513d3a111/temperature_calibration/state");
        let name = short_with_levels("home", topic);
        assert_eq!(name, "home/homeassistant/sensor/0x00158d0004a1b2c3/~f0c513d3a111/state");
    }

    proptest! {
        #[test]
        fn each_topic_has_a_valid_stream_of_its_own(
            device in "[a-z]{1,48}",
            topic in "([a-zä温\r ]{0,30}/?){1,5}",
        ) {
            let plain = format!("{device}/{topic}");
            for shorten in [short_with_end, short_with_levels] {
                let name_of = |it: &str| whole(&device, it).unwrap_or_else(|| shorten(&device, it));
                let other = format!("x{topic}");
                let name = name_of(&topic);
                prop_assert!(StreamName::parse(&name).is_ok());
                prop_assert_eq!(name.split('/').next(), Some(device.as_str()));
                prop_assert_eq!(name == plain, StreamName::parse(&plain).is_ok());
                prop_assert_ne!(name, name_of(&other));
            }
        }

        #[test]
        fn a_topic_shows_its_policy_and_measurement(
            policy in "[a-z_.]{0,5}",
            measurement in "[a-z/ ]{1,9}",
        ) {
            let topic = policy_topic(&policy, &measurement);
            prop_assert_eq!(split_policy(&topic), (policy.as_str(), measurement.as_str()));
        }

        #[test]
        fn the_last_level_stays_whole(topic in "[a-z]{1,13}(/[a-z]{0,40}){1,7}/[a-z]{1,16}") {
            let name = short_with_levels("home", &topic);
            prop_assert_eq!(name.rsplit('/').next(), topic.rsplit('/').next());
        }

        #[test]
        fn a_long_topic_keeps_its_first_level_and_the_place_of_each_level(
            device in "[a-z]{1,16}",
            topic in "[a-z]{0,16}(/[a-zä ]{0,40}){1,9}",
        ) {
            let name = short_with_levels(&device, &topic);
            let levels = Vec::from_iter(name.split('/').skip(1));
            prop_assert_eq!(levels.first().copied(), topic.split('/').next());
            prop_assert_eq!(levels.len(), topic.split('/').count());
            for (short, level) in levels.into_iter().zip(topic.split('/')) {
                let is_cut = short.split_once('~').is_some_and(|it| level.starts_with(it.0));
                prop_assert!(short == level || is_cut);
            }
        }
    }
}
