//! Derived streams: one field of a stream, as bare numbers in one unit, for an agreement.
//!
//! The definition `STREAM#[{TAGS}]FIELD[@[SENT:]UNIT][#COPY]` is the name of the stream, so the
//! parties accept sensor, field and unit with the source of a proposal (docs/spec/agreements.md).
//! A definition that is too long for a name is a selector on the ledger.
//!
//! Invariant: gateway and command line select each value with [`Field::number`].

use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use weft_core::{agreement, params::STREAM_BYTES_MAX, tx::StreamName};
use weft_formats::{
    Decoded, NamedValue, plain_number,
    series::{Selector, Tags},
    unit::{self, UnitError},
};

/// Bytes of the digest that replaces a long stream name.
const DIGEST_BYTES: usize = 4;

/// The characters of tags that would end a part of a definition, with their escapes.
const ESCAPES: [(&str, &str); 3] = [("%", "%25"), ("#", "%23"), ("}", "%7D")];

/// The value of a reading that an agreement counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Field {
    /// Path of the value. An empty path selects a bare number, the member with the last name of
    /// the stream, `v` or `value`.
    pub path: String,
    /// Unit of a value that states no known unit.
    pub sent_unit: Option<String>,
    /// Unit of the result; `None` converts nothing.
    pub unit: Option<String>,
    /// Tags that a reading must have, as in a query. They select one sensor of the stream.
    pub tags: Tags,
}

/// Cause for which a reading gives no number.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FieldError {
    /// The reading lacks the field.
    #[error("the field is missing")]
    Missing,
    /// The field is null or a text.
    #[error("the field is no number")]
    NoNumber,
    /// The field has the unit of another quantity.
    #[error(transparent)]
    Unit(#[from] UnitError),
    /// The reading lacks a tag of the field.
    #[error("the reading is of another sensor")]
    OtherSensor,
}

/// The parts of the name of a derived stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DerivedStream {
    /// The stream with the whole readings; `DEVICE/~DIGEST` in place of a long name.
    pub origin: String,
    /// The selected value.
    pub field: Field,
}

impl Field {
    /// The field `path`, converted from `sent_unit` to `unit`.
    pub fn new(path: &str, sent_unit: Option<&str>, unit: Option<&str>) -> Self {
        let sent_unit = sent_unit.filter(|sent| unit.is_some_and(|unit| unit != *sent));
        let sent_unit = sent_unit.map(Into::into);
        let unit = unit.map(Into::into);
        Self { path: path.into(), sent_unit, unit, tags: Tags::default() }
    }

    /// The same field, of the sensor with these tags.
    #[must_use]
    pub fn with_tags(self, tags: Tags) -> Self {
        Self { tags, ..self }
    }

    /// Whether a series with these tags is of the sensor of the field.
    pub fn selects(&self, tags: &Tags) -> bool {
        Selector::new(self.tags.clone(), Vec::new()).matches_tags(tags)
    }

    /// The value in a reading of `stream`.
    pub fn find<'a>(&self, stream: &str, reading: &'a Decoded) -> Option<&'a NamedValue> {
        if !self.path.is_empty() {
            return reading.find(&self.path);
        }
        let bare_name = stream.rsplit('/').find(|part| !part.is_empty()).unwrap_or(stream);
        [bare_name, "v", "value"].into_iter().find_map(|path| reading.find(path))
    }

    /// The number in a reading of `stream`, in [`Self::unit`].
    pub fn number(&self, stream: &str, reading: &Decoded) -> Result<f64, FieldError> {
        if !self.tags.is_empty() && !self.selects(&reading.series().tags) {
            return Err(FieldError::OtherSensor);
        }
        let found = self.find(stream, reading).ok_or(FieldError::Missing)?;
        let number = found.value.or_else(|| with_decimal_comma(found.text.as_deref()?));
        let number = number.ok_or(FieldError::NoNumber)?;
        match (self.unit_of(found.unit.as_deref()), &self.unit) {
            (Some(from), Some(to)) => Ok(unit::convert(number, from, to)?),
            _ => Ok(number),
        }
    }

    /// The unit from which a value is converted that has the `stated` one.
    pub fn unit_of<'a>(&'a self, stated: Option<&'a str>) -> Option<&'a str> {
        // The terms can name the country of a gallon, and a barrel converts without being known.
        let converts = |stated: &str| unit::convert(0.0, stated, "l").is_ok();
        let known = stated.filter(|stated| {
            unit::is_known(stated) && !unit::is_ambiguous(stated) || converts(stated)
        });
        known.or(self.sent_unit.as_deref()).or(stated)
    }

    /// The name of the stream with this field of `origin`. Each further agreement on the field
    /// needs a higher `copy` than 1. `None` if no name can hold the field.
    pub fn stream(&self, origin: &str, copy: u32) -> Option<StreamName> {
        StreamName::parse(&self.definition(origin, copy)?).ok()
    }

    /// The name of [`Self::stream`], or else the text of a selector. [`stream_of`] gives the name
    /// of the stream for both. `None` if no definition can hold the field.
    pub fn definition(&self, origin: &str, copy: u32) -> Option<String> {
        let unit = match (&self.sent_unit, &self.unit) {
            (Some(sent), Some(unit)) => format!("@{sent}:{unit}"),
            (None, Some(unit)) => format!("@{unit}"),
            (_, None) => String::new(),
        };
        let copy = if copy > 1 { format!("#{copy}") } else { String::new() };
        let escape = |text: String, (plain, escaped): (&str, &str)| text.replace(plain, escaped);
        let tags = ESCAPES.into_iter().fold(self.tags.to_string(), escape);
        let tags = if tags.is_empty() { tags } else { format!("{{{tags}}}") };
        let exact = [origin.to_owned(), abbreviate(origin)].into_iter().filter_map(|origin| {
            let text = format!("{origin}#{tags}{}{unit}{copy}", self.path);
            let parsed = stream_of(&text).and(DerivedStream::parse(&text))?;
            (parsed.origin == origin && parsed.field == *self).then_some(text)
        });
        exact.min_by_key(|text| text.len() > STREAM_BYTES_MAX)
    }
}

/// The name of the stream with this definition. The definition of a plain stream is its name.
pub fn stream_of(definition: &str) -> Option<StreamName> {
    match definition.len() {
        ..=STREAM_BYTES_MAX => StreamName::parse(definition).ok(),
        _ => Some(agreement::Selector::parse(definition).ok()?.stream()),
    }
}

/// Whether the definition of `stream` is a selector on the ledger.
pub fn is_selector(stream: &str) -> bool {
    let digits = stream.strip_prefix("series-").filter(|_| stream.len() == STREAM_BYTES_MAX);
    digits.is_some_and(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
}

impl DerivedStream {
    /// Parses a definition; `None` for a stream that is not derived.
    pub fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('#');
        let origin = parts.next()?.to_owned();
        let field = parts.next()?;
        let (tags, field) = split_tags(field).unwrap_or((Tags::default(), field));
        let field = match field.rsplit_once('@') {
            None => Field::new(field, None, None),
            Some((path, units)) => match units.split_once(':') {
                None => Field::new(path, None, Some(units)),
                Some((sent, unit)) => Field::new(path, Some(sent), Some(unit)),
            },
        };
        Some(Self { origin, field: field.with_tags(tags) })
    }

    /// Whether [`Self::origin`] has a digest in place of the name.
    pub fn is_abbreviated(&self) -> bool {
        self.origin.contains("/~")
    }

    /// Whether the values are those of `stream`.
    pub fn derives_from(&self, stream: &str) -> bool {
        self.origin == stream || self.is_abbreviated() && self.origin == abbreviate(stream)
    }
}

/// Splits `{TAGS}REST`.
fn split_tags(text: &str) -> Option<(Tags, &str)> {
    let (tags, rest) = text.strip_prefix('{')?.split_once('}')?;
    let unescape = |text: String, (plain, escaped): (&str, &str)| text.replace(escaped, plain);
    let tags: Tags = ESCAPES.into_iter().rev().fold(tags.to_owned(), unescape).parse().ok()?;
    (!tags.is_empty()).then_some((tags, rest))
}

fn abbreviate(stream: &str) -> String {
    let device = stream.split('/').next().unwrap_or_default();
    let digest = digest(&SHA256, stream.as_bytes());
    format!("{device}/~{}", HEXLOWER.encode(digest.as_ref().split_at(DIGEST_BYTES).0))
}

/// A comma before three digits can separate thousands, so such a text is no number.
fn with_decimal_comma(text: &str) -> Option<f64> {
    let (whole, fraction) = text.trim().split_once(',').filter(|(_, rest)| rest.len() != 3)?;
    plain_number(&format!("{whole}.{fraction}"))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;
    use weft_core::tx::ContentType;

    use super::*;

    fn number(name: &str, payload: &str) -> Result<f64, FieldError> {
        let DerivedStream { origin, field } = DerivedStream::parse(name).unwrap();
        let rows = weft_formats::decode(&origin, ContentType::TEXT, payload.as_bytes(), 0);
        field.number(&origin, &rows[0])
    }

    #[test]
    fn only_the_named_field_counts_in_the_named_unit() {
        for (name, payload, expected) in [
            ("box/env#temp@Cel", r#"{"temp":14.2,"hum":61}"#, Ok(14.2)),
            ("box/temp#temp@Cel", r#"{"battery":97,"v":3.3}"#, Err(FieldError::Missing)),
            ("box/env#temp@Cel", r#"{"temp":null}"#, Err(FieldError::NoNumber)),
            ("box/temp#@Cel", r#"{"v":40.1,"u":"degF"}"#, Ok(4.5)),
            ("box/temp#@degF:Cel#2", r#"{"v":4,"u":"Cel"}"#, Ok(4.0)),
            ("box/temp#@Cel", r#"{"battery":97}"#, Err(FieldError::Missing)),
            ("box/temp#", "4,1", Ok(4.1)),
            ("ha/t#{room=cellar}v", "t,room=cellar v=3.4", Ok(3.4)),
            ("ha/t#{room=cellar}v", "t,room=office v=21", Err(FieldError::OtherSensor)),
            ("ha/t#{room=cellar}v", "t v=21", Err(FieldError::OtherSensor)),
            ("box/temp#", "1,000", Err(FieldError::NoNumber)),
            ("plug/s#aenergy.total@Wh:kWh", r#"{"aenergy":{"total":"5203.25"}}"#, Ok(5.20325)),
        ] {
            assert_eq!(number(name, payload), expected, "{name} of {payload}");
        }
        assert_matches!(number("a/b#@Cel", r#"{"v":3,"u":"V"}"#), Err(FieldError::Unit(_)));
    }

    proptest! {
        #[test]
        fn each_stream_has_a_name_that_gives_its_field_back(
            origin in "plug/[a-z/:#@~]{1,58}", path in "[a-z.@]{0,30}", copy in 1..100_u32,
        ) {
            let field = Field::new(&path, Some("Wh"), Some("kWh"));
            let name = field.stream(&origin, copy).unwrap();
            let parsed = DerivedStream::parse(name.as_str()).unwrap();
            prop_assert!(parsed.derives_from(&origin) && !parsed.derives_from(&(origin + "x")));
            prop_assert_eq!(parsed.field, field);
        }

        #[test]
        fn each_sensor_has_a_definition_that_gives_its_tags_back(
            origin in "plug/[a-z/#]{1,58}",
            tags in prop::collection::vec(("[a-z{}#%]{1,9}", "[a-z0-9 {}#%@,=\\\\]{0,40}"), 1..4),
        ) {
            let tags = tags.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            let field = Field::new("v", None, Some("Cel")).with_tags(tags);
            let definition = field.definition(&origin, 2).unwrap();
            let parsed = DerivedStream::parse(&definition).unwrap();
            prop_assert!(parsed.derives_from(&origin));
            prop_assert_eq!(parsed.field, field);
            let stream = stream_of(&definition).unwrap();
            prop_assert_eq!(is_selector(stream.as_str()), stream.as_str() != definition);
        }
    }
}
