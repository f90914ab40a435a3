//! JSON without a tree: reads the frame of a document, and parses only parts of bounded size.
//!
//! A tree needs up to 130 times the bytes of its text, so no document becomes one as a whole.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Value, value::RawValue};

use super::{
    EVENT_BYTES_MAX, Invalid,
    schema::Shape,
    validate::{check, invalid_json, json_bytes},
};

/// Most values of a tree. Each value needs two bytes of text, so no record has as many.
const VALUES_MAX: usize = 32 << 10;

/// The fields of a document outside its records. Other fields there are skipped.
const FRAME_FIELDS: [&str; 14] = [
    "@context",
    "type",
    "eventTime",
    "schemaVersion",
    "creationDate",
    "epcisHeader",
    "epcisMasterData",
    "EPCISMasterData",
    "epcisBody",
    "queryResults",
    "resultsBody",
    "eventList",
    "vocabularyList",
    "vocabularyElementList",
];

/// Text of one valid JSON value, without surrounding spaces.
#[derive(Clone, Copy)]
pub(super) struct RawJson<'a>(&'a str);

/// The [`FRAME_FIELDS`] of an object. Other values have none.
#[derive(Default)]
pub(super) struct Frame<'a>([Option<RawJson<'a>>; FRAME_FIELDS.len()]);

type Visit<'v, 'a> = &'v mut dyn FnMut(usize, RawJson<'a>) -> Result<(), Invalid>;

impl<'a> RawJson<'a> {
    /// Accepts the same bytes as a parser of trees, except for one reserved name.
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, Invalid> {
        let bytes = json_bytes(bytes)?;
        serde_json::from_slice::<ValueCount>(bytes).map_err(invalid_json)?;
        str::from_utf8(bytes.trim_ascii()).map(Self).map_err(invalid_json)
    }

    pub(super) const fn bytes(self) -> usize {
        self.0.len()
    }

    pub(super) fn is_null(self) -> bool {
        self.0 == "null"
    }

    pub(super) fn frame(self) -> Frame<'a> {
        let mut json = serde_json::Deserializer::from_str(self.0);
        json.deserialize_map(Frame::default()).unwrap_or_default()
    }

    /// Visits the elements of an array until the first error. Other values have no elements.
    pub(super) fn try_for_each(self, visit: Visit<'_, 'a>) -> Result<(), Invalid> {
        let mut result = Ok(());
        // Fails for another value, and after an early end.
        let _ = serde_json::Deserializer::from_str(self.0)
            .deserialize_seq(Elements { visit, result: &mut result });
        result
    }

    /// Parses a value that can be part of a record.
    pub(super) fn tree(self) -> Result<Value, Invalid> {
        if self.bytes() > EVENT_BYTES_MAX
            && serde_json::from_str::<ValueCount>(self.0).map_err(invalid_json)?.0 > VALUES_MAX
        {
            return Err(Invalid::too_large(format!(
                "event or context has {} bytes, allowed are {EVENT_BYTES_MAX}; split the event",
                self.bytes()
            )));
        }
        serde_json::from_str(self.0).map_err(invalid_json)
    }

    /// Compares the value with a shape whose objects have only [`FRAME_FIELDS`].
    pub(super) fn check(self, shape: &Shape) -> Result<(), Invalid> {
        match (shape, self.0.as_bytes().first()) {
            (Shape::Object([], []), Some(b'{')) | (Shape::Context, Some(b'{' | b'[')) => Ok(()),
            (Shape::Object(..), Some(b'{')) => self.frame().check(shape),
            (Shape::List(shape), Some(b'[')) => {
                let mut invalid = Invalid::default();
                self.try_for_each(&mut |index, element| {
                    if !invalid.is_full()
                        && let Err(faults) = element.check(shape)
                    {
                        invalid.include(&format!("/{index}"), faults);
                    }
                    Ok(())
                })?;
                invalid.into_result()
            }
            _ => match self.tree() {
                Ok(value) => check(&value, shape),
                Err(_) => Err(Invalid::because(format!("must be {shape}, not {:.60}", self.0))),
            },
        }
    }
}

impl<'a> Frame<'a> {
    /// Returns a field, or `null` for a missing one.
    pub(super) fn field(&self, name: &str) -> RawJson<'a> {
        let index = FRAME_FIELDS.iter().position(|known| *known == name);
        let field = index.and_then(|index| self.0.get(index)).expect("the name is listed");
        field.unwrap_or(RawJson("null"))
    }

    /// Compares the fields with those of an object of the schema.
    pub(super) fn check(&self, shape: &Shape) -> Result<(), Invalid> {
        let Shape::Object(required, optional) = shape else { return Ok(()) };
        let present = optional.iter().filter(|(name, _)| !self.field(name).is_null());
        let mut invalid = Invalid::default();
        for (name, shape) in required.iter().chain(present) {
            if let Err(faults) = self.field(name).check(shape) {
                invalid.include(&format!("/{name}"), faults);
            }
        }
        invalid.into_result()
    }
}

impl<'a> Visitor<'a> for Frame<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    /// The last of two fields with one name counts, as in a tree.
    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry::<String, &RawValue>()? {
            let mut fields = FRAME_FIELDS.iter().zip(&mut self.0);
            if let Some((_, field)) = fields.find(|(known, _)| **known == name) {
                *field = Some(RawJson(value.get()));
            }
        }
        Ok(self)
    }
}

struct Elements<'v, 'r, 'a> {
    visit: Visit<'v, 'a>,
    result: &'r mut Result<(), Invalid>,
}

impl<'a> Visitor<'a> for Elements<'_, '_, 'a> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut elements: A) -> Result<(), A::Error> {
        let mut index = 0;
        while self.result.is_ok()
            && let Some(element) = elements.next_element::<&RawValue>()?
        {
            *self.result = (self.visit)(index, RawJson(element.get()));
            index += 1;
        }
        Ok(())
    }
}

/// Number of values and names in a JSON text.
struct ValueCount(usize);

impl<'a> Deserialize<'a> for ValueCount {
    fn deserialize<D: Deserializer<'a>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(Self(1))
    }
}

impl<'a> Visitor<'a> for ValueCount {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    /// Under this name, serde_json parses a string as a further tree, or refuses the object.
    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        if text == "$serde_json::private::RawValue" {
            return Err(E::custom(format_args!("the name {text} is reserved")));
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'a>>(mut self, mut elements: A) -> Result<Self, A::Error> {
        while let Some(Self(count)) = elements.next_element()? {
            self.0 = self.0.saturating_add(count);
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Self(name), Self(value))) = map.next_entry()? {
            self.0 = self.0.saturating_add(name).saturating_add(value);
        }
        Ok(self)
    }
}
