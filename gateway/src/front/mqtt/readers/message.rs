//! Reading messages: topics and payloads of readings, and the streams that a topic filter selects.
//!
//! Invariant: each stream name has its own valid topic. Clients disconnect at an invalid topic, so
//! one stream name could otherwise disconnect all readers.

use bytes::Bytes;
use data_encoding::HEXUPPER;
use weft_api::{
    Reading, StreamOrigin, StreamPattern,
    content::{CommitClock, Decoded, decode_final},
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{
    time::Time,
    tx::{ContentType, Data, StreamName},
};
use weft_formats::{
    series::Tags,
    signed::{MessageCopy, SeenReadings},
};
use weft_registry::parse_address;

use crate::{front::mqtt::topics, queue::reader_payload, upload::MessageId};

/// First level of the topics of readings, with its separator.
pub(super) const PREFIX: &str = "weft/";

/// Level between a stream and the tags of a series. No stream has it, because `%` is encoded.
const TAGS_LEVEL: &str = "/%tags";

/// Maximum length of the tags in a topic, in bytes. A series with longer tags has no topic.
const TAGS_BYTES_MAX: usize = 4_096;

/// One of the topics of a reading: `weft/[OWNER/]STREAM[/%tags/NAME=VALUE..]`. Only a filter of the
/// same form selects it, so a wildcard repeats no reading.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TopicForm {
    pub(super) owner: Option<String>,
    pub(super) has_tags: bool,
}

impl TopicForm {
    /// Returns the form of a topic or filter.
    pub(super) fn of(topic: &str) -> Self {
        let owner = split_owner(topic).map(|(owner, ..)| owner.to_owned());
        Self { owner, has_tags: without_tags(topic) != topic }
    }
}

/// Decoded reading, ready for PUBLISH.
#[derive(Clone, Debug)]
pub(in crate::front::mqtt) struct ReadingMessage {
    pub(in crate::front::mqtt) topic: String,
    pub(in crate::front::mqtt) payload: Bytes,
    /// User properties of MQTT 5.
    pub(in crate::front::mqtt) properties: Vec<(&'static str, String)>,
    /// Time of the reading, in ms.
    pub(super) time: u64,
    pub(super) stream: String,
    pub(super) issuer: String,
    /// The message of a live private reading.
    pub(super) private_id: Option<MessageId>,
    pub(super) origin: StreamOrigin,
}

impl ReadingMessage {
    pub(super) fn new(stream: &str, issuer: &str, decoded: Decoded) -> Self {
        let time = decoded.time;
        let date = time_text::format(Time::from_millis(time), &TimeZone::UTC);
        let properties = vec![("issuer", issuer.to_owned()), ("time", date)];
        Self {
            topic: topic(stream),
            payload: reader_payload(decoded).into(),
            properties,
            time,
            stream: stream.to_owned(),
            issuer: issuer.to_owned(),
            private_id: None,
            origin: StreamOrigin::Own,
        }
    }

    /// The same message under the topic `weft/OWNER/STREAM`.
    fn below(self, owner: &str) -> Self {
        Self { topic: topic_below(owner, &self.topic), ..self }
    }

    /// Returns the messages of one reading, under its topics of these `forms`.
    pub(super) fn all_of(
        stream: &str,
        issuer: &str,
        row: Decoded,
        forms: &[TopicForm],
    ) -> Vec<Self> {
        let has_tags = forms.iter().any(|form| form.has_tags);
        let tags = has_tags.then(|| tag_levels(&row.series().tags));
        let tags = tags.filter(|levels| levels.len() <= TAGS_BYTES_MAX);
        let plain = Self::new(stream, issuer, row);
        let message = |form: &TopicForm| {
            let mut message = form.owner.as_deref().into_iter().fold(plain.clone(), Self::below);
            if form.has_tags {
                message.topic += tags.as_deref()?;
            }
            Some(message)
        };
        forms.iter().filter_map(message).collect()
    }
}

/// Returns those messages of `row` that the other copy of a disclosed reading has not brought. Each
/// topic counts by itself, because the two copies can have different topics.
pub(super) fn unseen(
    seen: &SeenReadings,
    copy: Option<MessageCopy>,
    row: Decoded,
    convert: impl FnOnce(Decoded) -> Vec<ReadingMessage>,
) -> Vec<ReadingMessage> {
    if copy.is_none() {
        return convert(row);
    }
    let mut messages = convert(row.clone());
    messages.retain(|message| seen.admit(copy, &message.topic, &row));
    messages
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

/// Returns the topic of a stream.
pub(super) fn topic(stream: &str) -> String {
    let mut topic = PREFIX.to_owned();
    push_encoded(stream, &[], &mut topic);
    topic
}

/// Returns the levels of a series after its stream: one for each tag, sorted by name.
fn tag_levels(tags: &Tags) -> String {
    let mut levels = TAGS_LEVEL.to_owned();
    for (name, value) in tags.iter() {
        levels.push('/');
        push_encoded(name, &['/', '='], &mut levels);
        levels.push('=');
        push_encoded(value, &['/'], &mut levels);
    }
    levels
}

/// Percent-encodes `separators`, wildcards, `%`, and the code points of MQTT 5.0 section 1.5.4.
fn push_encoded(text: &str, separators: &[char], topic: &mut String) {
    for character in text.chars() {
        let is_reserved = matches!(character, '+' | '#' | '%' | '\u{fdd0}'..='\u{fdef}')
            || separators.contains(&character);
        if is_reserved || character.is_control() || u32::from(character) & 0xfffe == 0xfffe {
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                topic.push('%');
                HEXUPPER.encode_append(&[byte], topic);
            }
        } else {
            topic.push(character);
        }
    }
}

/// Returns the part of a topic or filter that names streams.
pub(super) fn without_tags(topic: &str) -> &str {
    let split = topic.split_once(TAGS_LEVEL);
    split.filter(|(_, tags)| tags.is_empty() || tags.starts_with('/')).map_or(topic, |it| it.0)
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
    let filter = topics::is_filter(filter).then(|| without_tags(filter))?;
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
    fn each_series_has_a_valid_topic_that_selects_its_stream() {
        let long = format!("m,a={} v=1", "x".repeat(TAGS_BYTES_MAX));
        for (text, expected) in [
            ("m,room=a/b#,id\\=x=7 v=1", Some("weft/%25tags/m/%tags/id%3Dx=7/room=a%2Fb%23")),
            ("21", Some("weft/%25tags/m/%tags")),
            (&long, None),
        ] {
            let row =
                weft_formats::decode("%tags/m", ContentType::TEXT, text.as_bytes(), 0).remove(0);
            let form = TopicForm { owner: None, has_tags: true };
            let message = ReadingMessage::all_of("%tags/m", "issuer", row, &[form]).pop();
            assert_eq!(message.as_ref().map(|it| it.topic.as_str()), expected);
            assert!(expected.is_none_or(|it| pattern(it).unwrap().matches("%tags/m")));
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
