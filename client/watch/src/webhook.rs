//! Webhook formats: the body of a message for a program, for Slack, for Discord and for ntfy.
//!
//! Invariant: the text of a reading stays text. It mentions nobody, and becomes no markup.

use jiff::Timestamp;
use serde_json::{Value, json};
use weft_client::host::{
    Authorities,
    webhook::{WebhookEndpoint, WebhookSecret},
};

/// Length above which the text for a chat loses its middle. Discord accepts 2,000 characters, and
/// Slack 3,000 after escapes that can make a text five times as long.
const TEXT_BYTES_MAX: usize = 580;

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
        let text = shorten(&content.text());
        let body = match self.format {
            Format::Standard => {
                let ms = i64::try_from(content.time_ms).unwrap_or(i64::MAX);
                let time = Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX).to_string();
                json!({ "type": content.kind, "timestamp": time, "data": content.data })
            }
            Format::Slack => {
                let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                // Chats that copy the format of Slack read a bare `@channel` as a mention.
                let text = text.replace('@', "@\u{200b}");
                let plain = json!({ "type": "plain_text", "text": text, "emoji": false });
                json!({
                    "text": text, "blocks": [{ "type": "section", "text": plain }],
                    "mrkdwn": false, "unfurl_links": false, "unfurl_media": false,
                })
            }
            Format::Discord => json!({
                "content": format!("`{}`", text.replace('`', "'")),
                "allowed_mentions": { "parse": [] },
                "flags": SUPPRESS_EMBEDS,
            }),
            Format::Ntfy => {
                let is_alarm = content.member("event") == Some("alarm");
                let priority = if is_alarm { PRIORITY_HIGH } else { PRIORITY_DEFAULT };
                json!({ "topic": self.topic, "message": text, "priority": priority })
            }
        };
        body.to_string()
    }
}

impl Content {
    /// The event with the name of its rule. Contains no text of a reading.
    pub fn title(&self) -> String {
        let event = self.member("event").unwrap_or(self.kind).to_uppercase();
        match self.member("rule") {
            Some(rule) => format!("{event} {rule}"),
            None => event,
        }
    }

    /// One line for people, with the time, because a delivery can be hours late.
    pub fn text(&self) -> String {
        let message = self.member("message").unwrap_or_default();
        format!("{}: {message} ({})", self.title(), weft_text::format::date(self.time_ms))
    }

    fn member(&self, name: &str) -> Option<&str> {
        self.data.get(name)?.as_str()
    }
}

/// Keeps the start with the sensor, and the end with the value.
fn shorten(text: &str) -> String {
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
