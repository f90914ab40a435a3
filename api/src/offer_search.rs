//! Search among offers: the rules by which words, a unit and an area select an offer.
//!
//! A node finds candidates in its index, and checks each one by these rules.

use super::{
    StreamFilter,
    content::{
        offer::{Area, Place, Profile},
        unit,
    },
};

/// Letters from which a word also matches its extensions, as `temp` and `temperature` do.
const STEM_CHARS: usize = 4;

/// The offers that a search selects. The default selects all.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct OfferSearch {
    /// Words that title, stream, fields, quantities, licence and description must have together.
    pub words: String,
    /// Unit of one of the fields, in any known spelling.
    pub unit: Option<String>,
    /// Area that contains the place of the offer.
    pub near: Option<Area>,
    /// Pattern of the stream name.
    pub pattern: Option<StreamFilter>,
    /// Exact stream name.
    pub stream: Option<String>,
    /// Address of the seller.
    pub seller: Option<String>,
}

/// The parts of an offer that a search compares.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct OfferTraits {
    /// Name of the stream.
    pub stream: String,
    /// All words in lower case, the most important first.
    pub words: Vec<String>,
    /// The units of the fields, by [`unit_key`].
    pub units: Vec<String>,
    /// The place that the seller states.
    pub place: Option<Place>,
}

impl OfferTraits {
    /// The traits of an offer with this stream, title, text of the description and profile.
    pub fn new(stream: &str, title: &str, text: &str, profile: &Profile) -> Self {
        let names = profile.fields.iter().map(|field| field.name.as_str());
        let units = || profile.fields.iter().filter_map(|field| field.unit.as_deref());
        let quantities = units().filter_map(|one| unit::describe(one)?.1);
        let texts = [title, stream].into_iter().chain(quantities).chain(names).chain(units());
        let texts = texts.chain(profile.licence.as_deref()).chain([text]);
        Self {
            stream: stream.to_owned(),
            words: texts.flat_map(words).collect(),
            units: units().map(unit_key).collect(),
            place: profile.place,
        }
    }
}

impl OfferSearch {
    /// Whether words, unit, area and pattern select an offer.
    pub fn matches(&self, offer: &OfferTraits) -> bool {
        let has = |wanted: String| {
            let is_extension =
                |long: &str, short: &str| long.starts_with(short) && stem(long) == stem(short);
            // A number is no extension of its first digits.
            let is_number = wanted.bytes().all(|byte| byte.is_ascii_digit());
            offer.words.iter().any(|word| {
                *word == wanted
                    || (!is_number && (is_extension(word, &wanted) || is_extension(&wanted, word)))
            })
        };
        words(&self.words).all(has)
            && self.unit.as_deref().is_none_or(|unit| offer.units.contains(&unit_key(unit)))
            && self.near.is_none_or(|area| offer.place.is_some_and(|place| area.contains(place)))
            && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(&offer.stream))
    }
}

/// The words of a text, in lower case.
pub fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| !word.is_empty()).map(str::to_lowercase)
}

/// The part that all matches of a word have in common.
pub fn stem(word: &str) -> &str {
    let is_number = word.bytes().all(|byte| byte.is_ascii_digit());
    let end = word.char_indices().nth(STEM_CHARS).filter(|_| !is_number);
    end.and_then(|(at, _)| word.get(..at)).unwrap_or(word)
}

/// The text that all known spellings of a unit have in common.
pub fn unit_key(text: &str) -> String {
    unit::describe(text).map_or_else(|| text.trim().to_lowercase(), |(name, _)| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::content::offer::split;

    #[test]
    fn words_match_their_extensions_and_the_quantity_of_a_unit() {
        let json = r#"{"fields":[{"name":"t1","unit":"Cel"}],"place":{"lat":52.5,"lon":13.4}}"#;
        let profile = split(&format!("\u{1e}{json}")).1.unwrap();
        let offer = OfferTraits::new("roof-12345/hum", "Über den Dächern", "", &profile);
        let search = |words: &str| OfferSearch { words: words.into(), ..OfferSearch::default() };
        for words in ["", "Temperature", "temp roof", "DÄCHER über", "roofs", "12345", "hum"] {
            assert!(search(words).matches(&offer), "{words}");
        }
        for words in ["tem", "template", "roof cellar", "1234", "humidity"] {
            assert!(!search(words).matches(&offer), "{words}");
        }
        let with = |unit: &str, near: &str| OfferSearch {
            unit: Some(unit.into()),
            near: near.parse().ok(),
            ..search("")
        };
        assert!(with("°C", "52.4,13.1").matches(&offer));
        assert!(
            !with("°F", "52.4,13.1").matches(&offer) && !with("°C", "52.4,13.1,5").matches(&offer)
        );
    }
}
