//! Switch states: the newest value that tells the effect of each command.
//!
//! Invariant: only a reading tells a state. A command that was sent tells nothing.

use std::collections::BTreeMap;

use serde::Serialize;
use weft_api::content::NamedValue;
use weft_registry::{CommandDefinition, CommandName};
use weft_watch::has_state;

use super::sensors::{NewestReading, Presentation};

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct SwitchState {
    text: String,
    /// The value of the command that leads to this state, if one does.
    pub(super) value: Option<String>,
    sensor: Option<String>,
    time: u64,
}

/// The place at which a kind of relay reports its state.
struct Feedback<'a> {
    /// A part of the name of the stream.
    levels: String,
    field: &'a str,
}

/// The state of each command that has one. `readings` are described.
pub(crate) fn states(
    commands: &BTreeMap<CommandName, CommandDefinition>,
    readings: &[NewestReading],
) -> BTreeMap<String, SwitchState> {
    let state = |(name, command): (&CommandName, _)| {
        Some((name.to_string(), state_of(name.as_str(), command, readings)?))
    };
    commands.iter().filter_map(state).collect()
}

fn state_of(
    name: &str,
    command: &CommandDefinition,
    readings: &[NewestReading],
) -> Option<SwitchState> {
    let newest = |is_wanted: &dyn Fn(&NewestReading, &NamedValue, &Presentation) -> bool| {
        let all = readings.iter().flat_map(|reading| {
            reading.values.iter().zip(&reading.shown).map(move |(it, shown)| (reading, it, shown))
        });
        let wanted = all.filter(|(reading, value, shown)| is_wanted(reading, value, shown));
        wanted.max_by_key(|(reading, ..)| reading.time)
    };
    let feedback = command.topic.as_deref().and_then(feedback_of);
    let is_feedback = |reading: &NewestReading, value: &NamedValue, _: &Presentation| {
        feedback.as_ref().is_some_and(|Feedback { levels, field }| {
            format!("{}/", reading.stream).contains(levels.as_str())
                && !super::is_housekeeping(&reading.stream)
                && value.name.eq_ignore_ascii_case(field)
        })
    };
    // Among several sensors, a name says nothing. And `power` can be a number of watts.
    let has_name = |reading: &NewestReading, value: &NamedValue, _: &Presentation| {
        let is_word = value.value.is_none() || super::guess::is_flag(&value.name);
        reading.sensor.is_none()
            && value.name.eq_ignore_ascii_case(name)
            && (is_word || command.range.is_some())
    };
    let (reading, value, shown) =
        newest(&|_, _, shown| shown.described.switch.as_deref() == Some(name))
            .or_else(|| newest(&is_feedback))
            .or_else(|| newest(&has_name))?;
    let word = command.values.iter().find(|word| has_state(value, word));
    // Without a description, a relay that reports 1 is "on".
    let is_plain_number = value.value.is_some() && shown.described.words.is_empty();
    let text = match word {
        Some(word) if is_plain_number => word.clone(),
        _ => shown.text.clone(),
    };
    let sensor = reading.sensor.clone();
    Some(SwitchState { text, value: word.cloned(), sensor, time: reading.time })
}

/// Knows Tasmota, both generations of Shelly, and Zigbee2MQTT.
fn feedback_of(topic: &str) -> Option<Feedback<'_>> {
    let levels = Vec::from_iter(topic.split('/'));
    let (place, field) = match levels.as_slice() {
        ["cmnd", relay, field] => ((*relay).to_owned(), *field),
        [relay @ .., "relay", number, "command"] => {
            (format!("{}/relay/{number}", relay.join("/")), *number)
        }
        [relay @ .., "command", switch] if switch.starts_with("switch:") => {
            (format!("{}/status/{switch}", relay.join("/")), "output")
        }
        [lamp @ .., "set"] if !lamp.is_empty() => (lamp.join("/"), "state"),
        _ => return None,
    };
    Some(Feedback { levels: format!("/{place}/"), field })
}
