//! Stream names: `DEVICE/TOPIC`, or a short form if the ledger does not allow that name.
//!
//! Invariant: the short form depends only on device and topic. Readers rely on it, so it is frozen.

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use weft_core::params::STREAM_BYTES_MAX;

use crate::device::{DeviceName, NAME_BYTES_MAX};

/// Hexadecimal digits of the topic's hash in a short form.
const HASH_DIGITS: usize = 12;
const _: () = assert!(NAME_BYTES_MAX + "/~/".len() + HASH_DIGITS <= STREAM_BYTES_MAX);

/// Returns a valid stream name. The short form is `DEVICE/~HASH/END`, because the end of a topic
/// names the sensor and the quantity.
pub(super) fn stream_name(device: &DeviceName, topic: &str) -> String {
    let name = [device.as_str(), "/", topic].concat();
    if name.len() <= STREAM_BYTES_MAX && !topic.contains(char::is_control) {
        return name;
    }
    let hash = HEXLOWER.encode(digest(&SHA256, topic.as_bytes()).as_ref());
    let start = format!("{device}/~{hash:.HASH_DIGITS$}/");
    let topic = format!("/{}", topic.replace(char::is_control, ""));
    let ends = topic.char_indices().map(|(at, _)| topic.split_at(at));
    let mut ends = ends.filter(|(_, end)| start.len() + end.len() <= STREAM_BYTES_MAX);
    let whole_levels = ends.clone().find(|(before, _)| before.ends_with('/'));
    let (_, end) = whole_levels.or_else(|| ends.next()).unwrap_or_default();
    start + end
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_core::tx::StreamName;

    use super::*;

    #[test]
    fn the_short_form_has_a_hash_and_the_last_levels() {
        let topic = "homeassistant/sensor/0x00158d0004a1b2c3/temperature_calibration/state";
        let name = stream_name(&"home".parse().unwrap(), topic);
        assert_eq!(name, "home/~f0c513d3a111/temperature_calibration/state");
    }

    proptest! {
        #[test]
        fn each_topic_has_a_valid_stream_of_its_own(
            device in "[a-z]{1,48}",
            topic in "([a-zä温\r ]{0,30}/?){1,5}",
        ) {
            let plain = format!("{device}/{topic}");
            let device = device.parse().unwrap();
            let name = stream_name(&device, &topic);
            prop_assert!(StreamName::parse(&name).is_ok());
            prop_assert_eq!(name.split('/').next(), Some(device.as_str()));
            prop_assert_eq!(name == plain, StreamName::parse(&plain).is_ok());
            let other = format!("x{topic}");
            prop_assert_ne!(name, stream_name(&device, &other));
        }
    }
}
