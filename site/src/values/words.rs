//! Words in rules: turns the shown word of a state into the state that the sensors send.
//!
//! Invariant: a word is replaced only if it then means the same for each selected series, and if
//! no sensor can send that word itself.

use std::collections::{BTreeMap, BTreeSet};

use weft_client::host::content::NamedValue;
use weft_sdk::Error;
use weft_watch::has_state;

/// One series that a rule selects.
pub(crate) struct Selected {
    field: String,
    words: BTreeMap<String, String>,
    /// Whether the newest value is a text, so that the sensor can send any word itself.
    sends_text: bool,
}

impl Selected {
    pub(crate) fn new(shown: super::ShownValue, newest: Option<&NamedValue>) -> Self {
        let sends_text = newest.is_some_and(|it| it.value.is_none() && it.text.is_some());
        Self { field: shown.field, words: shown.words, sends_text }
    }

    /// The states that are shown as `word`, unless that is the name of a state itself.
    fn states_of(&self, word: &str) -> Vec<&str> {
        let is_word = |text: &String| is_same(text, word);
        if self.words.keys().any(is_word) {
            return Vec::new();
        }
        let shown = self.words.iter().filter(|(_, shown)| is_word(shown));
        shown.map(|(state, _)| state.as_str()).collect()
    }
}

pub(super) fn is_same(word: &str, other: &str) -> bool {
    word.trim().to_lowercase() == other.trim().to_lowercase()
}

/// Whether a state is a number, or a truth value such as `on`.
fn is_number(state: &str) -> bool {
    let value = NamedValue { text: Some(state.to_owned()), ..NamedValue::default() };
    state.trim().parse::<f64>().is_ok() || has_state(&value, "0") || has_state(&value, "1")
}

/// `states` as the sensors send them. `option` names them in an error.
pub(crate) fn sent_states(
    option: &str,
    states: &[String],
    selected: &[Selected],
) -> Result<Vec<String>, Error> {
    let mut sent = Vec::new();
    for word in states {
        let meanings = selected.iter().map(|it| (it.field.as_str(), it.states_of(word)));
        let meanings = BTreeSet::from_iter(meanings.filter(|(_, states)| !states.is_empty()));
        let as_sent = NamedValue { text: Some(word.clone()), ..NamedValue::default() };
        let mut all = meanings.iter().flat_map(|(_, states)| states);
        let differing = all.find(|state| !has_state(&as_sent, state));
        let (Some(state), Some((field, meant))) = (differing, meanings.first()) else {
            sent.push(word.clone());
            continue;
        };
        let agrees = |it: &Selected| match it.words.is_empty() {
            true => it.field == *field && !it.sends_text,
            false => it.states_of(word) == *meant,
        };
        if !selected.iter().all(agrees) {
            let cause = format!(
                "{word:?} is the shown word for a state of {field}, but does not mean the same for \
                 all values that the rule selects"
            );
            return Err(Error::usage(cause).next(format!(
                "name the state that the sensors send, as in `--field {field} {option} {state}`, \
                 with one rule for each kind of sensor"
            )));
        }
        // With tilted=open, a window still sends "open", which the replaced rule would miss.
        if let Some(text) = meant.iter().find(|state| !is_number(state)) {
            let cause = format!(
                "{word:?} is the shown word for the state {text:?} of {field}, and a sensor that \
                 sends texts can also send {word:?} itself"
            );
            return Err(Error::usage(cause).next(format!(
                "name the state that the sensor sends, as in `{option} {text}`; if it also sends \
                 {word:?}, add {word}={word} to the words of the value, and name both states"
            )));
        }
        sent.extend(meant.iter().map(|state| (*state).to_owned()));
    }
    Ok(sent)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(field: &str, words: &[(&str, &str)], sends_text: bool) -> Selected {
        let words = words.iter().map(|(state, word)| ((*state).to_owned(), (*word).to_owned()));
        Selected { field: field.to_owned(), words: words.collect(), sends_text }
    }

    #[test]
    fn a_word_becomes_its_state_unless_it_has_several_meanings() {
        let door = || series("contact", &[("false", "open"), ("true", "closed")], false);
        let window = |words| vec![series("window", words, true)];
        for (word, selected, expected) in [
            ("Open", vec![door(), series("contact", &[], false)], Some("false")),
            ("false", vec![door(), series("battery", &[], false)], Some("false")),
            ("open", vec![series("contact", &[], true)], Some("open")),
            ("on", vec![series("a", &[("1", "on")], false), series("b", &[], true)], Some("on")),
            ("bad", vec![series("code", &[("1", "bad"), ("2", "bad")], false)], Some("1 2")),
            ("open", vec![door(), series("battery_low", &[], false)], None),
            ("open", vec![door(), series("contact", &[], true)], None),
            ("open", vec![door(), series("contact", &[("true", "open")], false)], None),
            ("open", window(&[("ON", "open"), ("OFF", "closed")]), Some("ON")),
            ("open", window(&[("tilted", "open")]), None),
            ("open", window(&[("tilted", "open"), ("open", "open")]), Some("open")),
            ("tilted", window(&[("tilted", "open")]), Some("tilted")),
        ] {
            let sent = sent_states("--is", &[word.to_owned()], &selected);
            assert_eq!(sent.ok().map(|it| it.join(" ")).as_deref(), expected, "{word}");
        }
    }
}
