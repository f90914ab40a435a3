//! Currency: the name that a node states for the base unit, and the way to get some.

use std::fmt::Display;

use serde::{Deserialize, Serialize};

use super::content::foreign;

/// The base unit, as the operator of a node describes it. The ledger does not confirm these texts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Currency {
    /// Name of the base unit as it follows an amount, such as `credits`. At most 32 bytes.
    pub name: Option<String>,
    /// The way to get base units, as plain text of at most 256 bytes.
    pub how_to_get: Option<String>,
}

impl Currency {
    /// Maximum length of the name, in bytes.
    pub const NAME_BYTES_MAX: usize = 32;

    /// Maximum length of `how_to_get`, in bytes.
    pub const HOW_TO_GET_BYTES_MAX: usize = 256;

    /// Leaves out each text that is empty, too long, or no plain line.
    pub fn new(name: &str, how_to_get: &str) -> Self {
        let valid = |text: &str, bytes_max| {
            let is_valid = (1..=bytes_max).contains(&text.len()) && foreign::line(text) == text;
            is_valid.then(|| text.to_owned())
        };
        // A name such as "000" would change the amount before it.
        let is_word = |name: &String| !name.trim_start().starts_with(char::is_numeric);
        Self {
            name: valid(name, Self::NAME_BYTES_MAX).filter(is_word),
            how_to_get: valid(how_to_get, Self::HOW_TO_GET_BYTES_MAX),
        }
    }

    /// Applies the rules of [`Self::new`] to the texts of another machine.
    #[must_use]
    pub fn checked(self) -> Self {
        Self::new(&self.name.unwrap_or_default(), &self.how_to_get.unwrap_or_default())
    }

    /// An amount for people: `2 credits`, or `2` without a name.
    pub fn amount(&self, amount: impl Display) -> String {
        match &self.name {
            Some(name) => format!("{amount} {name}"),
            None => amount.to_string(),
        }
    }

    /// Adds the way to get base units to a text about a balance that is too low.
    pub fn with_advice(&self, text: impl Display) -> String {
        let name = self.name.as_deref().unwrap_or("base units");
        match &self.how_to_get {
            Some(how) => format!("{text}; how to get {name}, as the node states it: {how:?}"),
            None => text.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_short_texts_are_kept() {
        assert_eq!(Currency::new("€ cents", "").amount(2), "2 € cents");
        for name in ["", "a\nb", "\u{1b}[2J", "\u{202e}x", " 000", &"x".repeat(33)] {
            assert_eq!(Currency::new(name, &"x".repeat(257)), Currency::default(), "{name:?}");
        }
    }
}
