//! Rules: the limits, states and silence that raise an alarm.

use serde::{Deserialize, Serialize};
use weft_formats::NamedValue;

use crate::report::Side;

/// Maximum number of states in the rules.
const STATES_MAX: usize = 32;

/// Maximum length of a state. A report shows only this start of a longer text.
pub(crate) const STATE_BYTES_MAX: usize = 200;

/// Words that sensors and hubs send in place of a value.
const PLACEHOLDERS: [&str; 8] =
    ["unavailable", "unknown", "undefined", "none", "null", "nan", "n/a", "error"];

/// The name of a state file is a hash of this JSON, so members of later releases are left out while
/// they are empty.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Rules {
    pub above: Option<f64>,
    pub below: Option<f64>,
    /// Each of these states is an alarm.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub is: Vec<String>,
    /// Each state except these is an alarm.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub is_not: Vec<String>,
    /// At least 1,000. Without it, the rule of a site reports a sensor that is overdue.
    pub silence_ms: Option<u64>,
    pub raise_after_ms: u64,
    pub recover_after_ms: u64,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            above: None,
            below: None,
            is: Vec::new(),
            is_not: Vec::new(),
            silence_ms: None,
            raise_after_ms: 0,
            recover_after_ms: 300_000,
        }
    }
}

impl Rules {
    /// Refuses rules that would raise an alarm always or never. The error is the cause.
    pub fn check(&self) -> Result<(), String> {
        if self.checks() == 0 && self.silence_ms.is_none() {
            return Err("the rule has no limit, state or silence".to_owned());
        }
        if let Some((above, below)) = self.swapped_limits() {
            return Err(format!("each value is above {above} or below {below}"));
        }
        if self.silence_ms.is_some_and(|ms| ms < 1_000) {
            return Err("the silence is shorter than 1 s".to_owned());
        }
        if !self.is.is_empty() && !self.is_not.is_empty() {
            return Err("a rule names either the bad states or the good ones".to_owned());
        }
        let mut states = self.is.iter().chain(&self.is_not);
        if states.clone().count() > STATES_MAX
            || states.any(|state| state.trim().is_empty() || state.len() > STATE_BYTES_MAX)
        {
            return Err(format!(
                "a rule has at most {STATES_MAX} states, each of 1 to {STATE_BYTES_MAX} bytes"
            ));
        }
        Ok(())
    }

    /// `above` and `below`, if no value lies within both.
    pub fn swapped_limits(&self) -> Option<(f64, f64)> {
        self.above.zip(self.below).filter(|(above, below)| above < below)
    }

    pub(crate) fn limit(&self, side: Side) -> Option<f64> {
        match side {
            Side::Above => self.above,
            Side::Below => self.below,
        }
    }

    pub(crate) fn limits(&self) -> impl Iterator<Item = (Side, f64)> {
        [Side::Above, Side::Below].into_iter().filter_map(|side| Some((side, self.limit(side)?)))
    }

    pub(crate) const fn has_states(&self) -> bool {
        !self.is.is_empty() || !self.is_not.is_empty()
    }

    /// Number of triggers that one series can have.
    pub(crate) fn checks(&self) -> usize {
        self.limits().count() + usize::from(self.has_states())
    }

    /// Whether the rules can use the value. Null is no value, and a limit alone needs a number.
    pub(crate) fn accepts(&self, value: &NamedValue) -> bool {
        let takes_text = |text: &str| {
            let is_placeholder = PLACEHOLDERS.iter().any(|word| text.eq_ignore_ascii_case(word));
            if is_placeholder {
                // It ends no alarm, unless the user has named it as a good state.
                let is_bad = self.has_states() && self.is_bad_state(value);
                return is_bad || !self.is_not.is_empty();
            }
            // An empty message clears a retained one.
            !text.is_empty() && (self.has_states() || self.checks() == 0)
        };
        value.value.is_some() || value.text.as_deref().map(str::trim).is_some_and(takes_text)
    }

    pub(crate) fn is_bad_state(&self, value: &NamedValue) -> bool {
        let is_among = |states: &[String]| states.iter().any(|state| has_state(value, state));
        if self.is.is_empty() { !is_among(&self.is_not) } else { is_among(&self.is) }
    }
}

/// Ignores case and surrounding spaces. Numbers compare by value, with 1 for true, on and yes.
pub fn has_state(value: &NamedValue, state: &str) -> bool {
    let state = state.trim().to_lowercase();
    let text = value.to_string().trim().to_lowercase();
    let number = |word: &str| match word {
        "true" | "on" | "yes" => Some(1.0),
        "false" | "off" | "no" => Some(0.0),
        _ => word.parse::<f64>().ok(),
    };
    text == state || number(&state).is_some_and(|state| number(&text) == Some(state))
}
