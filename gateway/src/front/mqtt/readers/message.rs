//! Reading messages: topics and payloads of readings, and the streams that a topic filter selects.
//!
//! Invariant: each stream name has its own valid topic. Clients disconnect at an invalid topic, so
//! one stream name could otherwise disconnect all readers.

use bytes::Bytes;
use data_encoding::{HEXLOWER, HEXUPPER};
use weft_client::host::{
    Reading, StreamPattern,
    content::{CommitClock, Decoded, decode_final},
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{
    time::Time,
    tx::{ContentType, Data, StreamName},
};

use super::issuers::Origin;
use crate::{device::parse_address, front::mqtt::topics};

/// First level of the topics of readings, with its separator.
const PREFIX: &str = "weft/";

/// Decoded reading, ready for PUBLISH.
#[derive(Clone, Debug)]
pub(in crate::front::mqtt) struct ReadingMessage {
    pub(in crate::front::mqtt) topic: String,
    pub(in crate::front::mqtt) payload: Bytes,
    /// User properties of MQTT 5.
    pub(in crate::front::mqtt) properties: [(&'static str, String); 2],
}

impl ReadingMessage {
    pub(super) fn new(stream: &str, issuer: &str, decoded: Decoded) -> Self {
        let Decoded { time, text, data, .. } = decoded;
        let binary = || HEXLOWER.decode(data?.as_bytes()).ok();
        let payload = text.map(String::into_bytes).or_else(binary).unwrap_or_default();
        let time = time_text::format(Time::from_millis(time), &TimeZone::UTC);
        let properties = [("issuer", issuer.to_owned()), ("time", time)];
        Self { topic: topic(stream), payload: payload.into(), properties }
    }

    /// The same message under the topic `weft/OWNER/STREAM`.
    pub(super) fn below(self, owner: &str) -> Self {
        Self { topic: topic_below(owner, &self.topic), ..self }
    }

    /// Returns the messages of one reading: below each of `owners`, where `None` is no owner.
    pub(super) fn all_of(origin: Origin<'_>, row: Decoded, owners: &[Option<String>]) -> Vec<Self> {
        let message = Self::new(origin.stream, origin.issuer, row);
        owners
            .iter()
            .map(|owner| owner.as_deref().into_iter().fold(message.clone(), Self::below))
            .collect()
    }
}

/// Returns one reading per member of a batch and per time of a SenML pack.
pub(super) fn decode_rows(
    Reading { content, time, .. }: &Reading,
    committed: Time,
) -> Option<Vec<Decoded>> {
    let data = Data {
        stream: StreamName::parse(&content.stream).ok()?,
        content_type: ContentType(content.content_type),
        bytes: content.bytes()?.into(),
    };
    // The commit is recent, so its confirmation time is about the present time.
    let clock = CommitClock { committed, confirmed: &|| Some(machine_time()) };
    decode_final(&data, Time::from_millis(*time), clock)
}

/// Returns the topic of a stream. Wildcards, `%`, and the code points of MQTT 5.0 section 1.5.4 are
/// percent-encoded.
pub(super) fn topic(stream: &str) -> String {
    let mut topic = PREFIX.to_owned();
    for character in stream.chars() {
        let is_reserved = matches!(character, '+' | '#' | '%' | '\u{fdd0}'..='\u{fdef}');
        if is_reserved || character.is_control() || u32::from(character) & 0xfffe == 0xfffe {
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                topic.push('%');
                HEXUPPER.encode_append(&[byte], &mut topic);
            }
        } else {
            topic.push(character);
        }
    }
    topic
}

/// Puts the address `owner` in front of the stream in `topic`.
pub(super) fn topic_below(owner: &str, topic: &str) -> String {
    topic.replacen(PREFIX, &format!("{PREFIX}{owner}/"), 1)
}

/// Splits a topic or filter `weft/OWNER/DEVICE/..` into the owner, the device and all after the
/// owner. An address and a device are too long for a stream name, so both forms never collide.
pub(super) fn split_owner(topic: &str) -> Option<(&str, &str, &str)> {
    let (owner, stream) = topic.strip_prefix(PREFIX)?.split_once('/')?;
    let (device, _) = stream.split_once('/')?;
    parse_address(owner).is_ok().then_some((owner, device, stream))
}

/// Returns a pattern that matches at least the streams of a filter; `None` if the filter is invalid
/// or selects no readings.
pub(super) fn pattern(filter: &str) -> Option<StreamPattern> {
    let levels = split_owner(filter).map(|(.., stream)| stream).or(filter.strip_prefix(PREFIX));
    let levels = levels.or_else(|| filter.strip_prefix("+/"));
    let levels = levels.or((filter == "#").then_some(filter)).filter(|it| topics::is_filter(it))?;
    let level = |level: &str| match level.split_once(['+', '#', '%']) {
        Some((start, _)) => format!("{start}*"),
        None => level.to_owned(),
    };
    // `hall/#` also matches `hall`.
    let whole = Vec::from_iter(levels.replace("/#", "#").split('/').map(level)).join("/");
    // A name of the maximum length leaves no room for `*`.
    let prefix = whole.split('*').next().unwrap_or_default();
    whole.parse().ok().or_else(|| {
        format!("{prefix}*").parse().or_else(|_| prefix.parse()).ok().filter(|_| prefix != whole)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stream_has_a_valid_topic_that_selects_the_stream() {
        for (stream, expected) in [
            ("hall/Küche *", "weft/hall/Küche *"),
            ("a+b/#1", "weft/a%2Bb/%231"),
            ("a%2Bb", "weft/a%252Bb"),
            ("\u{ffff}\u{fdd0}", "weft/%EF%BF%BF%EF%B7%90"),
        ] {
            assert_eq!(topic(stream), expected);
            assert!(pattern(expected).unwrap().matches(stream), "{stream}");
        }
    }

    #[test]
    fn only_valid_filters_of_readings_have_a_pattern() {
        for (filter, expected) in [
            ("#", "*"),
            ("+/a", "a"),
            ("weft/a/#", "a*"),
            ("weft/+/t", "*/t"),
            ("weft/a/+/b%23/c/#", "a/*/b*/c*"),
        ] {
            assert_eq!(pattern(filter).unwrap().to_string(), expected);
        }
        for filter in ["", "weft", "weft/", "weft/#/a", "weft/a+", "dn/a/#", "$share/g/weft/#"] {
            assert_eq!(pattern(filter), None, "{filter}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_pattern_matches_each_stream_of_its_filter(
            stream in "[a%/]{1,6}",
            filter in r"weft(/(a|aa|%25|\+|)){1,3}(/#)?",
        ) {
            if topics::matches(&filter, &topic(&stream)) {
                assert!(pattern(&filter).unwrap().matches(&stream));
            }
        }
    }
}
