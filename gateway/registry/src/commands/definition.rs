//! Definition of one command: its topic, its payload, and the values that a sender can choose.
//!
//! Invariant: a payload contains only text of the owner and canonical numbers. No allowed value has
//! a quote, a bracket or a separator, so a value cannot change the structure of a payload.

use serde::{Deserialize, Serialize, de::IgnoredAny};
use weft_api::commands::TEXT_BYTES_MAX;

use super::{CommandName, Decimal, ValueRange};
use crate::DeviceName;

/// The place of the value in a payload.
const PLACEHOLDER: &str = "{value}";

/// Maximum length of a topic, in bytes.
const TOPIC_BYTES_MAX: usize = 256;

/// Maximum length of a payload with its value, in bytes. It fits into one datagram of CoAP.
const PAYLOAD_BYTES_MAX: usize = 1_024;

/// Maximum number of values in a list.
const VALUES_MAX: usize = 256;

/// A command, as its owner defines it. The default sends the name to `dn/DEVICE/command/NAME`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CommandDefinition {
    /// The MQTT topic at which the device expects the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The payload, in which the value replaces `{value}`. The default is the value, or the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The words from which a sender chooses one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// The numbers from which a sender chooses one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub range: Option<ValueRange>,
    /// The distance between the numbers of the range, from its minimum on.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub step: Option<Decimal>,
    /// The topic at which the device answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// Whether the tenants of a lease may send the command.
    pub tenants: bool,
}

impl CommandDefinition {
    /// First levels of topics at which no device gets commands, apart from `dn/DEVICE/command`.
    pub const RESERVED_LEVELS: [&str; 6] = ["dn", "up", "ctl", "weft", "$SYS", "$share"];

    /// Returns the topic of the command `name`.
    pub fn topic(&self, device: &DeviceName, name: &CommandName) -> String {
        self.topic.clone().unwrap_or_else(|| format!("dn/{device}/command/{name}"))
    }

    /// Takes each part without a value from `old`. Words replace a range, and a range the words.
    #[must_use]
    pub fn or(self, old: Self) -> Self {
        let (values, range, step) = match (self.values.is_empty(), self.range) {
            (false, _) => (self.values, self.range, self.step),
            (true, Some(range)) => (self.values, Some(range), self.step.or(old.step)),
            (true, None) => (old.values, old.range, self.step.or(old.step)),
        };
        Self {
            topic: self.topic.or(old.topic),
            payload: self.payload.or(old.payload),
            values,
            range,
            step,
            answer: self.answer.or(old.answer),
            tenants: self.tenants,
        }
    }

    /// Describes the allowed values; `None` if the command takes no value.
    pub fn allowed(&self) -> Option<String> {
        let Some(range) = self.range else {
            return (!self.values.is_empty()).then(|| self.values.join(", "));
        };
        let step = self.step.map(|step| format!(" in steps of {step}")).unwrap_or_default();
        Some(format!("{} to {}{step}", range.text(range.min), range.text(range.max)))
    }

    /// Returns the canonical form of a sender's value. The error has cause and next step.
    pub fn value(&self, given: Option<&str>) -> Result<Option<String>, String> {
        match (given.map(str::trim).filter(|text| !text.is_empty()), self.allowed()) {
            (None, None) => Ok(None),
            (Some(text), None) => Err(format!("the command takes no value; omit {text:?}")),
            (None, Some(allowed)) => Err(format!("the command needs a value; choose {allowed}")),
            (Some(text), Some(allowed)) => match self.number(text).or_else(|| self.word(text)) {
                None => Err(format!("the value {text:?} is not allowed; choose {allowed}")),
                value => Ok(value),
            },
        }
    }

    /// Returns the payload of the command `name` for a result of [`Self::value`].
    pub fn payload(&self, name: &CommandName, value: Option<&str>) -> String {
        match &self.payload {
            Some(payload) => payload.replace(PLACEHOLDER, value.unwrap_or_default()),
            None => value.unwrap_or(name.as_str()).to_owned(),
        }
    }

    fn number(&self, text: &str) -> Option<String> {
        let range = self.range?;
        let number = range.parse_member(text)?;
        let is_on_step = self.step.is_none_or(|step| (number.0 - range.min.0) % step.0.max(1) == 0);
        is_on_step.then(|| range.text(number))
    }

    /// Ignores the case, unless two words differ only in it.
    fn word(&self, text: &str) -> Option<String> {
        let mut similar = self.values.iter().filter(|it| it.to_lowercase() == text.to_lowercase());
        let only = similar.next().filter(|_| similar.next().is_none());
        self.values.iter().find(|word| *word == text).or(only).cloned()
    }

    pub(super) fn check(&self, device: &DeviceName) -> Result<(), String> {
        for topic in self.topic.iter().chain(&self.answer) {
            let is_plain = !topic.contains(['+', '#']) && !topic.contains(char::is_control);
            if !(1..=TOPIC_BYTES_MAX).contains(&topic.len()) || !is_plain {
                let rule =
                    format!("use 1 to {TOPIC_BYTES_MAX} bytes without the wildcards + and #");
                return Err(format!("invalid topic {topic:?}; {rule}"));
            }
            if topic.contains(PLACEHOLDER) {
                return Err(format!("{PLACEHOLDER} stands only in a payload; define two commands"));
            }
        }
        if let Some(topic) = &self.topic
            && Self::RESERVED_LEVELS.contains(&topic.split('/').next().unwrap_or_default())
            && !format!("{topic}/").starts_with(&format!("dn/{device}/command/"))
        {
            return Err(format!("the gateway reserves the topic {topic:?}; select another one"));
        }
        self.check_values()?;
        self.check_payload()
    }

    fn check_values(&self) -> Result<(), String> {
        if self.range.is_some() && !self.values.is_empty() {
            return Err("a command takes one value; give a list or a range".to_owned());
        }
        if self.step.is_some_and(|step| step.0 <= 0 || self.range.is_none()) {
            return Err("a step must be above 0, and needs a range".to_owned());
        }
        if self.values.len() > VALUES_MAX {
            return Err(format!("the list has more than {VALUES_MAX} values; use a range"));
        }
        let is_word = |word: &&String| {
            (1..=TEXT_BYTES_MAX).contains(&word.len())
                && word.trim() == *word
                && word.chars().all(|one| one.is_alphanumeric() || " ._:+-/#%".contains(one))
        };
        self.values.iter().find(|word| !is_word(word)).map_or(Ok(()), |word| {
            let rule =
                format!("use 1 to {TEXT_BYTES_MAX} letters, digits or characters of `._:+-/#%`");
            Err(format!("invalid value {word:?}; {rule}"))
        })
    }

    fn check_payload(&self) -> Result<(), String> {
        let Some(template) = &self.payload else { return Ok(()) };
        match (template.contains(PLACEHOLDER), self.allowed()) {
            (true, None) => return Err(format!("the payload has {PLACEHOLDER}; add its values")),
            (false, Some(_)) => return Err(format!("the payload lacks {PLACEHOLDER}; add it")),
            _ => {}
        }
        let longest = template.replace(PLACEHOLDER, &"0".repeat(TEXT_BYTES_MAX));
        if longest.len() > PAYLOAD_BYTES_MAX {
            return Err(format!("the payload can exceed {PAYLOAD_BYTES_MAX} bytes; shorten it"));
        }
        let start = template.trim_start();
        let is_json = start.starts_with(['{', '[']) && !start.starts_with(PLACEHOLDER);
        let ends =
            self.range.iter().flat_map(|range| [range.min, range.max].map(|it| range.text(it)));
        let mut payloads =
            ends.chain(self.values.clone()).map(|it| template.replace(PLACEHOLDER, &it));
        match payloads
            .find(|payload| is_json && serde_json::from_str::<IgnoredAny>(payload).is_err())
        {
            Some(payload) => Err(format!(
                "{payload} is not JSON; a word needs quotes, as in {{\"mode\":\"{PLACEHOLDER}\"}}"
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn define(definition: Value) -> Result<CommandDefinition, String> {
        let definition: CommandDefinition = serde_json::from_value(definition).unwrap();
        definition.check(&"valve".parse().unwrap()).map(|()| definition)
    }

    #[test]
    fn a_sender_gets_an_allowed_value_into_the_payload_and_nothing_else() {
        let name = "set".parse().unwrap();
        let heat = json!({"payload": r#"{"t":{value}}"#, "range": "16..24", "step": "0.5"});
        let mode = json!({"payload": r#"{"t":"{value}"}"#, "values": ["heat", "off"]});
        let hostile =
            ["32", "15.5", "21.3", "", "2e1", r#"21,"pin":1"#, r#"off","pin":"1"#, "{value}"];
        for (definition, given, expected) in
            [(heat, " 21.50\n", json!({"t": 21.5})), (mode, "OFF", json!({"t": "off"}))]
        {
            let definition = define(definition).unwrap();
            let payload =
                definition.payload(&name, definition.value(Some(given)).unwrap().as_deref());
            assert_eq!(serde_json::from_str::<Value>(&payload).unwrap(), expected);
            for text in hostile {
                assert!(definition.value(Some(text)).is_err(), "{text}");
            }
        }
        assert!(CommandDefinition::default().value(Some("OFF")).is_err());
    }

    #[test]
    fn a_definition_that_cannot_work_is_refused_with_its_cause() {
        for (definition, cause) in [
            (json!({"topic": "cmnd/#"}), "wildcards"),
            (json!({"topic": "dn/valve/rcpt"}), "reserves"),
            (json!({"topic": "dn/other/command/on"}), "reserves"),
            (json!({"topic": "a/{value}", "range": "1..2"}), "only in a payload"),
            (json!({"payload": "{value}"}), "add its values"),
            (json!({"payload": "ON", "values": ["a"]}), "lacks"),
            (json!({"payload": r#"{"a":{value}}"#, "values": ["on"]}), "needs quotes"),
            (json!({"payload": r#"{"a":{value}}"#, "range": "00..99"}), "needs quotes"),
            (json!({"values": ["a\""]}), "invalid value"),
            (json!({"values": ["on;reset 1"]}), "invalid value"),
            (json!({"step": "1"}), "needs a range"),
        ] {
            assert!(define(definition).unwrap_err().contains(cause), "{cause}");
        }
    }
}
