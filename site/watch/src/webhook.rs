//! Webhook formats: the body of a message for a program, for Slack, for Discord and for ntfy.
//!
//! Invariant: the text of a reading stays text. It mentions nobody, and becomes no markup.

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use weft_api::{
    Authorities,
    webhook::{WebhookEndpoint, WebhookSecret},
};

/// Length above which a line for a chat loses its middle. Slack accepts 3,000 characters in a
/// block, after escapes that can make a text five times as long.
const TEXT_BYTES_MAX: usize = 580;

/// Maximum length of the reports in one message. Discord accepts 2,000 characters, which must also
/// hold the count of further reports and the link.
pub const CHAT_BYTES_MAX: usize = 1_300;

/// Flag of a Discord message that turns previews of links off.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

/// Priorities of ntfy.
const PRIORITY_DEFAULT: u8 = 3;
const PRIORITY_HIGH: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Standard Webhooks 1.0.
    Standard,
    Slack,
    Discord,
    Ntfy,
}

/// The content of one webhook.
pub struct Content {
    /// The type of the event, such as `watch.alarm`.
    pub kind: &'static str,
    pub time_ms: u64,
    /// A chat shows the members `event`, `rule` and `message`.
    pub data: Value,
}

/// A message for people.
pub struct ChatMessage {
    /// Only ntfy has a place for it.
    pub title: Option<String>,
    /// Without control characters, and each one shortened by [`shorten`].
    pub lines: Vec<String>,
    /// A URL of the sender, never a text of a reading.
    pub link: Option<String>,
    pub has_alarm: bool,
}

/// A URL with its format. Has no debug output, because the URL can contain a secret.
pub struct Target {
    pub endpoint: WebhookEndpoint,
    format: Format,
    /// Only for ntfy, which takes JSON at its root, with the topic as a member.
    topic: Option<String>,
}

impl Target {
    /// The error contains no secret part of the URL.
    pub fn new(
        url: &str,
        format: Format,
        authorities: Authorities,
        secret: Option<WebhookSecret>,
    ) -> Result<Self, String> {
        let endpoint = WebhookEndpoint::new(url, authorities, secret);
        let mut endpoint = endpoint.map_err(|error| error.to_string())?.with_quoted_answers();
        let mut topic = None;
        if format == Format::Ntfy {
            topic = Some(endpoint.pop_segment().ok_or("the URL does not end with a topic")?);
        }
        Ok(Self { endpoint, format, topic })
    }

    pub fn body(&self, content: &Content) -> String {
        if self.format != Format::Standard {
            let lines = vec![shorten(&content.text())];
            let has_alarm = content.member("event") == Some("alarm");
            return self.chat_body(&ChatMessage { title: None, lines, link: None, has_alarm });
        }
        let ms = i64::try_from(content.time_ms).unwrap_or(i64::MAX);
        let time = Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX).to_string();
        json!({ "type": content.kind, "timestamp": time, "data": content.data }).to_string()
    }

    /// A program gets the format of Slack, which many others copy.
    pub fn chat_body(&self, message: &ChatMessage) -> String {
        let body = match self.format {
            Format::Standard | Format::Slack => message.for_slack(),
            Format::Discord => message.for_discord(),
            Format::Ntfy => message.for_ntfy(self.topic.as_deref()),
        };
        body.to_string()
    }
}

impl ChatMessage {
    fn for_slack(&self) -> Value {
        let escape =
            |text: &str| text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        // Chats that copy the format of Slack read a bare `@channel` as a mention.
        let lines = self.lines.iter().map(|line| escape(line).replace('@', "@\u{200b}"));
        let mut lines = Vec::from_iter(lines);
        let plain = |line| json!({ "type": "plain_text", "text": line, "emoji": false });
        let mut texts = Vec::from_iter(lines.iter().map(plain));
        if let Some(link) = self.link.as_deref().map(escape) {
            texts.push(json!({ "type": "mrkdwn", "text": format!("<{link}>"), "verbatim": true }));
            lines.push(link);
        }
        let blocks = texts.iter().map(|text| json!({ "type": "section", "text": text }));
        json!({
            "text": lines.join("\n"), "blocks": Vec::from_iter(blocks),
            "mrkdwn": false, "unfurl_links": false, "unfurl_media": false,
        })
    }

    fn for_discord(&self) -> Value {
        let lines = self.lines.iter().map(|line| format!("`{}`", line.replace('`', "'")));
        let link = self.link.iter().map(|link| format!("<{link}>"));
        json!({
            "content": Vec::from_iter(lines.chain(link)).join("\n"),
            "allowed_mentions": { "parse": [] },
            "flags": SUPPRESS_EMBEDS,
        })
    }

    fn for_ntfy(&self, topic: Option<&str>) -> Value {
        let priority = if self.has_alarm { PRIORITY_HIGH } else { PRIORITY_DEFAULT };
        let mut body = Map::new();
        body.insert("topic".into(), topic.into());
        body.insert("message".into(), self.lines.join("\n").into());
        body.insert("priority".into(), priority.into());
        body.extend(self.title.as_deref().map(|title| ("title".into(), title.into())));
        body.extend(self.link.as_deref().map(|link| ("click".into(), link.into())));
        body.into()
    }
}

impl Content {
    /// Adds a member to `data`.
    pub fn insert(&mut self, name: &str, value: impl Into<Value>) {
        if let Some(data) = self.data.as_object_mut() {
            data.insert(name.to_owned(), value.into());
        }
    }

    /// The event with the name of its rule.
    fn title(&self) -> String {
        let event = self.member("event").unwrap_or(self.kind).to_uppercase();
        match self.member("rule") {
            Some(rule) => format!("{event} {rule}"),
            None => event,
        }
    }

    /// One line for people, with the time, because a delivery can be hours late.
    fn text(&self) -> String {
        let message = self.member("message").unwrap_or_default();
        format!("{}: {message} ({})", self.title(), weft_text::format::date(self.time_ms))
    }

    fn member(&self, name: &str) -> Option<&str> {
        self.data.get(name)?.as_str()
    }
}

/// Keeps the start with the sensor, and the end with the value.
pub fn shorten(text: &str) -> String {
    if text.len() <= TEXT_BYTES_MAX {
        return text.to_owned();
    }
    let (start, _) = text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX / 2));
    let (_, end) = text.split_at(text.ceil_char_boundary(text.len() - TEXT_BYTES_MAX / 2));
    format!("{start}…{end}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn target(path: &str, format: Format) -> Result<Target, String> {
        Target::new(&format!("http://127.0.0.1:9{path}"), format, Authorities::default(), None)
    }

    fn body(format: Format, message: &str) -> Value {
        let data = json!({ "event": "alarm", "rule": "thaw", "message": message });
        let content = Content { kind: "watch.alarm", time_ms: 0, data };
        serde_json::from_str(&target("/cold/?auth=x", format).unwrap().body(&content)).unwrap()
    }

    #[test]
    fn ntfy_gets_the_topic_of_its_url() {
        let message = "ALARM thaw: t=3 (1970-01-01 00:00:00.000 UTC)";
        let expected = json!({ "topic": "cold", "message": message, "priority": 4 });
        assert_eq!(body(Format::Ntfy, "t=3"), expected);
        assert!(target("/", Format::Ntfy).is_err());
    }

    proptest! {
        #[test]
        fn each_text_fits_and_stays_text(text in "(<!here>|@all|`|&{1,900}|ü){0,9}") {
            let slack = body(Format::Slack, &text);
            let slack = slack["text"].as_str().unwrap();
            prop_assert!(!slack.contains(['<', '>']) && !slack.contains("@all"));
            prop_assert!(slack.chars().count() <= 3_000);
            let discord = body(Format::Discord, &text);
            let parts = Vec::from_iter(discord["content"].as_str().unwrap().split('`'));
            prop_assert!(matches!(*parts, ["", code, ""] if code.len() < 1_998));
        }
    }
}
