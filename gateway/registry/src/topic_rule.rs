//! Topic rules: MQTT filters with named levels, which select topics and map them to streams.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// MQTT topic filter in which `{name}` matches one level, like `+`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct TopicPattern(String);

/// `PATTERN` or `PATTERN=STREAM`. `STREAM` can repeat each `{name}` and the `#` of the pattern, and
/// consists of all of them by default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TopicRule {
    pattern: TopicPattern,
    stream: String,
}

/// Error of an invalid pattern or rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid topic rule: {0}; an example is application/+/device/{{name}}/event/up")]
pub struct TopicRuleError(&'static str);

impl TopicPattern {
    pub(crate) fn matches(&self, topic: &str) -> bool {
        self.capture(topic).is_some()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether this pattern matches each topic of `other`.
    fn covers(&self, other: &Self) -> bool {
        let mut levels = other.0.split('/');
        for wanted in self.0.split('/') {
            if wanted == "#" {
                return true;
            }
            let is_any = wanted == "+" || is_placeholder(wanted);
            if !levels.next().is_some_and(|level| level == wanted || (is_any && level != "#")) {
                return false;
            }
        }
        levels.next().is_none()
    }

    /// Returns each placeholder with its part of `topic`, if the pattern matches.
    fn capture<'a>(&'a self, topic: &'a str) -> Option<Vec<(&'a str, &'a str)>> {
        let mut captures = Vec::new();
        let mut rest = Some(topic);
        for wanted in self.0.split('/') {
            if wanted == "#" {
                captures.push((wanted, rest.take().unwrap_or_default()));
                break;
            }
            let mut parts = rest?.splitn(2, '/');
            let level = parts.next()?;
            rest = parts.next();
            if is_placeholder(wanted) {
                captures.push((wanted, level));
            } else if wanted != "+" && wanted != level {
                return None;
            }
        }
        rest.is_none().then_some(captures)
    }
}

impl TopicRule {
    /// Adds `new` to `rules`. The first matching rule applies, so a new rule goes before an earlier
    /// one that would hide it, and takes the place of one for the same topics.
    pub(crate) fn add_all(mut rules: Vec<Self>, new: &[Self]) -> Vec<Self> {
        for rule in new {
            if rules.contains(rule) {
                continue;
            }
            let hides = |old: &Self| !new.contains(old) && old.pattern.covers(&rule.pattern);
            let place = rules.iter().position(hides).unwrap_or(rules.len());
            match rules.get_mut(place) {
                Some(old) if rule.pattern.covers(&old.pattern) => old.clone_from(rule),
                _ => rules.insert(place, rule.clone()),
            }
        }
        rules
    }

    /// Whether `text` is this rule, or its pattern.
    pub(crate) fn is_named(&self, text: &str) -> bool {
        self.pattern.0 == text || text.parse::<Self>().is_ok_and(|rule| rule == *self)
    }

    /// Returns the stream of `topic`, if the rule matches and leaves a name.
    pub(crate) fn apply(&self, topic: &str) -> Option<String> {
        let stream = expand(&self.stream, &self.pattern.capture(topic)?)?;
        Some(stream.trim_end_matches('/').to_owned()).filter(|stream| !stream.is_empty())
    }
}

/// Replaces the placeholders of `template`. `None` if one of them has no value.
fn expand(mut template: &str, captures: &[(&str, &str)]) -> Option<String> {
    let mut stream = String::new();
    while let Some(at) = template.find(['{', '}', '#', '+']) {
        let (literal, rest) = template.split_at(at);
        let (value, rest) =
            captures.iter().find_map(|(name, value)| Some((*value, rest.strip_prefix(name)?)))?;
        stream.extend([literal, value]);
        template = rest;
    }
    Some(stream + template)
}

fn is_placeholder(level: &str) -> bool {
    let name = level.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    level == "#" || name.is_some_and(|name| !name.is_empty() && !name.contains(['{', '}']))
}

impl FromStr for TopicPattern {
    type Err = TopicRuleError;

    fn from_str(text: &str) -> Result<Self, TopicRuleError> {
        let is_valid = |level: &str| {
            level == "+" || is_placeholder(level) || !level.contains(['+', '#', '*', '{', '}'])
        };
        if text.is_empty() || text.contains("#/") || !text.split('/').all(is_valid) {
            return Err(TopicRuleError("a level is a text without *, a +, a {name} or a final #"));
        }
        if text.starts_with("up/") {
            return Err(TopicRuleError("write the topic without up/DEVICE/"));
        }
        Ok(Self(text.to_owned()))
    }
}

impl FromStr for TopicRule {
    type Err = TopicRuleError;

    fn from_str(text: &str) -> Result<Self, TopicRuleError> {
        let (filter, stream) = text.rsplit_once('=').unwrap_or((text, ""));
        let pattern = filter.parse()?;
        let names: Vec<_> = filter.split('/').filter(|level| is_placeholder(level)).collect();
        if names.iter().enumerate().any(|(at, name)| names.iter().take(at).any(|it| it == name)) {
            return Err(TopicRuleError("two levels have the same name"));
        }
        let stream = if stream.is_empty() { names.join("/") } else { stream.to_owned() };
        if stream.is_empty() {
            return Err(TopicRuleError("name a level with {name}, or append =STREAM"));
        }
        let captures: Vec<_> = names.iter().map(|name| (*name, "")).collect();
        expand(&stream, &captures)
            .ok_or(TopicRuleError("the stream can use only each {name} and # of the topic"))?;
        Ok(Self { pattern, stream })
    }
}

impl TryFrom<String> for TopicPattern {
    type Error = TopicRuleError;

    fn try_from(text: String) -> Result<Self, TopicRuleError> {
        text.parse()
    }
}

impl TryFrom<String> for TopicRule {
    type Error = TopicRuleError;

    fn try_from(text: String) -> Result<Self, TopicRuleError> {
        text.parse()
    }
}

impl From<TopicRule> for String {
    fn from(rule: TopicRule) -> Self {
        format!("{}={}", rule.pattern.0, rule.stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_of_common_senders_are_mapped() {
        for (rule, topic, stream) in [
            ("v3/+/devices/{name}/up", "v3/farm@ttn/devices/well/up", Some("well")),
            ("v3/+/devices/{name}/up", "v3/farm@ttn/devices/well/join", None),
            ("tele/{name}/SENSOR={name}/energy", "tele/plug_4F/SENSOR", Some("plug_4F/energy")),
            ("zigbee2mqtt/{name}", "zigbee2mqtt/Küche links", Some("Küche links")),
            ("zigbee2mqtt/{name}", "zigbee2mqtt/lamp/availability", None),
            ("N/+/#", "N/c0619ab1/battery/512/Soc", Some("battery/512/Soc")),
            ("shellies/{id}/#", "shellies/em3", Some("em3")),
            ("spBv1.0/+/DDATA/{node}/{id}={node}-{id}", "spBv1.0/g/DDATA/e/7", Some("e-7")),
            ("v1/devices/me/telemetry=data", "v1/devices/me/telemetry", Some("data")),
            ("$aws/things/{name}/shadow/+", "$aws/things/pump/shadow/update", Some("pump")),
            ("/{a}/{b}={b}/{a}", "/{b}/x", Some("x/{b}")),
            ("rtl_433/#", "rtl_433", None),
        ] {
            let rule: TopicRule = rule.parse().unwrap();
            assert_eq!(rule.apply(topic).as_deref(), stream, "{topic}");
            assert_eq!(String::from(rule.clone()).parse(), Ok(rule));
        }
    }

    #[test]
    fn an_added_rule_applies_to_its_topics_and_keeps_the_narrower_rules() {
        let parse = |rules: &str| -> Vec<TopicRule> {
            rules.split(' ').map(|rule| rule.parse().unwrap()).collect()
        };
        for (old, new, expected) in [
            ("a/b=x", "c/d=y", "a/b=x c/d=y"),
            ("a/b=x", "a/#=y", "a/b=x a/#=y"),
            ("c=z a/#=y", "a/b=x a=w", "c=z a/b=x a=w a/#=y"),
            ("a/+=x b=z", "a/{name}", "a/{name} b=z"),
            ("a/+=x", "a/#=y", "a/+=x a/#=y"),
            ("a/+=x", "a/b/c=y", "a/+=x a/b/c=y"),
        ] {
            let added = TopicRule::add_all(parse(old), &parse(new));
            assert_eq!(added, parse(expected), "{old} and {new}");
            assert_eq!(TopicRule::add_all(added, &parse(new)), parse(expected), "repeated {new}");
        }
    }

    #[test]
    fn rules_that_cannot_work_are_refused() {
        for rule in ["", "a/+", "a/#/b", "a/*=b", "a/x{n}", "{n}/{n}", "{n}={m}", "+=+", "up/a/#"] {
            assert!(rule.parse::<TopicRule>().is_err(), "{rule}");
        }
    }
}
