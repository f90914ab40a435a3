//! Words in rules: turns the shown word of a state into the states that the sensors send.
//!
//! Invariants: a word stands for each state that is now shown as that word, and only if it means
//! the same for each selected series. A word that is no longer shown keeps its last meaning.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_api::content::NamedValue;
use weft_sdk::Error;
use weft_watch::has_state;

/// The states of a rule as its owner has named them. The rule keeps them, so that it follows a
/// correction of the words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NamedStates(Vec<NamedState>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct NamedState {
    name: String,
    /// The states that the sensors send for this name.
    sent: Vec<String>,
}

impl NamedStates {
    /// The names for a rule with `states`: these ones if they stand for exactly those states.
    pub(crate) fn of(&self, states: &[String]) -> Self {
        if self.sent() == states {
            return self.clone();
        }
        let as_sent =
            |state: &String| NamedState { name: state.clone(), sent: vec![state.clone()] };
        Self(states.iter().map(as_sent).collect())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|state| state.name.as_str())
    }

    /// Whether each name stands only for itself.
    pub(crate) fn are_literal(&self) -> bool {
        self.0.iter().all(|state| state.sent == [state.name.as_str()])
    }

    /// The states that the sensors send, each once.
    pub(crate) fn sent(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let all = self.0.iter().flat_map(|state| &state.sent);
        all.filter(|state| seen.insert(*state)).cloned().collect()
    }

    /// Adds those `described` values to the series with readings that show a name which none of
    /// these can have. The others can be of removed sensors, and must not make a word ambiguous.
    pub(crate) fn add_described(
        &self,
        selected: &mut Vec<Selected>,
        described: impl Iterator<Item = Selected>,
    ) {
        let is_present = |name| selected.iter().any(|it| it.shows(name) || it.can_send(name));
        let lacking = Vec::from_iter(self.names().filter(|name| !is_present(*name)));
        selected.extend(described.filter(|it| lacking.iter().any(|name| it.shows(name))));
    }

    /// Gives each name its present meaning. `option` names the states in an error.
    pub(crate) fn translate(&mut self, option: &str, selected: &[Selected]) -> Result<(), Error> {
        for state in &mut self.0 {
            if let Some(sent) = meaning(option, &state.name, selected)? {
                state.sent = sent;
            }
        }
        Ok(())
    }
}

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

    fn shows(&self, word: &str) -> bool {
        !self.states_of(word).is_empty()
    }

    fn can_send(&self, word: &str) -> bool {
        self.sends_text || self.words.keys().any(|state| is_same(state, word))
    }

    /// The states that are shown as `word`. None if that is a state with another word.
    fn states_of(&self, word: &str) -> Vec<&str> {
        if self.words.iter().any(|(state, shown)| is_same(state, word) && !is_same(shown, word)) {
            return Vec::new();
        }
        let shown = self.words.iter().filter(|(_, shown)| is_same(shown, word));
        shown.map(|(state, _)| state.as_str()).collect()
    }
}

pub(super) fn is_same(word: &str, other: &str) -> bool {
    word.trim().to_lowercase() == other.trim().to_lowercase()
}

/// The states for which `word` stands. `None` if no selected series shows that word.
fn meaning(option: &str, word: &str, selected: &[Selected]) -> Result<Option<Vec<String>>, Error> {
    let meanings = selected.iter().map(|it| (it.field.as_str(), it.states_of(word)));
    let meanings = BTreeSet::from_iter(meanings.filter(|(_, states)| !states.is_empty()));
    let Some((field, meant)) = meanings.first() else { return Ok(None) };
    let mut all = meanings.iter().flat_map(|(_, states)| states);
    if all.all(|state| is_state(word, state)) {
        return Ok(Some(vec![word.to_owned()]));
    }
    let agrees = |it: &Selected| match it.words.is_empty() {
        true => it.field == *field && !it.sends_text,
        false => it.states_of(word) == *meant,
    };
    if !selected.iter().all(agrees) {
        let cause = format!(
            "{word:?} is the shown word for a state of {field}, but does not mean the same for all \
             values that the rule selects"
        );
        return Err(Error::usage(cause).next(format!(
            "name the states that the sensors send, as in `--field {field} {option} {}`, with one \
             rule for each kind of sensor",
            meant.join(&format!(" {option} "))
        )));
    }
    let mut sent = Vec::from_iter(meant.iter().map(|state| (*state).to_owned()));
    // With tilted=open, a window can still send "open" itself.
    if !meant.iter().all(|it| is_number(it)) && !meant.iter().any(|it| is_state(word, it)) {
        sent.push(word.to_owned());
    }
    Ok(Some(sent))
}

/// Whether a rule for `state` matches a sensor that sends `text`.
fn is_state(text: &str, state: &str) -> bool {
    has_state(&NamedValue { text: Some(text.to_owned()), ..NamedValue::default() }, state)
}

/// Whether a state is a number, or a truth value such as `on`.
fn is_number(state: &str) -> bool {
    state.trim().parse::<f64>().is_ok() || is_state(state, "0") || is_state(state, "1")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn series(field: &str, words: &[(&str, &str)], sends_text: bool) -> Selected {
        let words = words.iter().map(|(state, word)| ((*state).to_owned(), (*word).to_owned()));
        Selected { field: field.to_owned(), words: words.collect(), sends_text }
    }

    fn named(word: &str) -> NamedStates {
        NamedStates::default().of(&[word.to_owned()])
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
            ("open", window(&[("tilted", "open")]), Some("tilted open")),
            ("open", window(&[("tilted", "open"), ("open", "open")]), Some("open tilted")),
            ("open", window(&[("tilted", "open"), ("open", "wide")]), Some("open")),
            ("tilted", window(&[("tilted", "open")]), Some("tilted")),
        ] {
            let mut states = named(word);
            let sent = states.translate("--is", &selected).map(|()| states.sent().join(" "));
            assert_eq!(sent.ok().as_deref(), expected, "{word}");
        }
    }

    #[test]
    fn a_description_without_a_reading_counts_only_for_a_word_that_no_series_has() {
        let door = |words, sends_text| series("door", words, sends_text);
        for (live, expected) in [
            (door(&[], false), "false"),
            (door(&[("1", "open")], false), "1"),
            (door(&[], true), "open"),
        ] {
            let mut states = named("open");
            let mut selected = vec![live];
            states.add_described(&mut selected, [door(&[("false", "open")], false)].into_iter());
            states.translate("--is", &selected).unwrap();
            assert_eq!(states.sent(), [expected]);
        }
    }

    #[test]
    fn a_renamed_word_keeps_its_state_and_other_states_replace_the_names() {
        let mut states = named("open");
        for word in ["open", "ouvert"] {
            states.translate("--is", &[series("contact", &[("false", word)], false)]).unwrap();
            assert_eq!(states.sent(), ["false"]);
        }
        assert_eq!(states.of(&["false".to_owned()]), states);
        assert!(!states.are_literal() && states.of(&["true".to_owned()]).are_literal());
    }

    proptest! {
        #[test]
        fn a_rule_matches_the_states_that_are_now_shown_as_its_word(
            descriptions in prop::collection::vec(any::<[Option<bool>; 3]>(), 1..6),
            sends_text: bool,
        ) {
            let all = if sends_text { ["open", "tilted", "locked"] } else { ["0", "1", "2"] };
            let mut states = named("open");
            for description in descriptions {
                let word = |state, is_open: Option<bool>| {
                    // A state whose own name is the word has no other one here.
                    Some((state, if is_open? || state == "open" { "open" } else { "shut" }))
                };
                let words = all.into_iter().zip(description);
                let words = Vec::from_iter(words.filter_map(|(state, it)| word(state, it)));
                states = states.of(&states.sent());
                states.translate("--is", &[series("window", &words, sends_text)]).unwrap();
                if words.iter().any(|(_, word)| *word == "open") {
                    for state in all {
                        let is_shown = state == "open" || words.contains(&(state, "open"));
                        prop_assert_eq!(states.sent().contains(&state.to_owned()), is_shown);
                    }
                }
            }
        }
    }
}
