//! Facts of the alarm rules, which the journal compares.

use serde_json::{Value, json};
use weft_text::format::span;

use super::{receiver::Receiver, rule::Rule};
use crate::{
    journal::{Fact, Facts, digest, of_stream},
    site::Site,
};

pub(crate) fn facts(site: &Site) -> Facts {
    let state = site.alarms.state();
    state.rules().iter().map(|rule| (rule.definition.name.clone(), fact(rule))).collect()
}

fn fact(rule: &Rule) -> Fact {
    let definition = &rule.definition;
    let reminded = rule.reminders.as_ref().map_or(&[][..], |reminders| &reminders.receivers);
    let mut value = json!({
        "stream": definition.stream,
        "fields": definition.fields,
        "tags": Vec::from_iter(definition.tags.iter().map(|(name, _)| name)),
        "#tag_values": digest(&definition.tags),
        "receivers": labels(&rule.receivers),
        "#receiver_details": digest(&(&rule.receivers, reminded)),
        "remind_every": rule.reminders.as_ref().map(|reminders| span(reminders.every_ms)),
        "reminded": labels(reminded),
        "paused_until": rule.incidents.paused_until,
    });
    if let Value::Object(members) = &mut value
        && let Value::Object(when) = json!(definition.when)
    {
        members.extend(when);
    }
    of_stream(Fact::new(&definition.name, value), &definition.stream)
}

/// The name of each receiver, or else its kind. Even the host of a URL can be its secret.
fn labels(receivers: &[Receiver]) -> Vec<Value> {
    let label = |stored: Value| stored.get("name").or(stored.get("kind")).cloned();
    receivers.iter().filter_map(|receiver| label(json!(receiver))).collect()
}
