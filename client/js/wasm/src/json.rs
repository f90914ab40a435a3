//! Arguments and results in JSON. Derived parsers would make the module much larger.

use data_encoding::HEXLOWER;
use serde_json::{Map, Value};
use weft_core::{
    codec::{Decode, Encode},
    time::Time,
};

use crate::Answer;

/// One argument, with its name for errors.
#[derive(Clone, Copy)]
pub(crate) struct Argument<'a> {
    name: &'a str,
    value: &'a Value,
}

impl<'a> Argument<'a> {
    pub(crate) const fn new(value: &'a Value) -> Self {
        Self { name: "request", value }
    }

    pub(crate) fn field(self, name: &'a str) -> Self {
        Self { name, value: self.value.get(name).unwrap_or(&Value::Null) }
    }

    pub(crate) fn optional(self) -> Option<Self> {
        (!self.value.is_null()).then_some(self)
    }

    /// Whether the field is present, and is not `false`.
    pub(crate) fn has(self, name: &'a str) -> bool {
        self.field(name).is_set()
    }

    pub(crate) const fn is_set(self) -> bool {
        !matches!(self.value, Value::Null | Value::Bool(false))
    }

    pub(crate) fn items(self) -> Answer<impl Iterator<Item = Self>> {
        let items = self.value.as_array().ok_or_else(|| self.invalid("a list"))?;
        Ok(items.iter().map(move |value| Self { value, ..self }))
    }

    pub(crate) fn text(self) -> Answer<&'a str> {
        Ok(self.value.as_str().ok_or_else(|| self.invalid("a string"))?)
    }

    pub(crate) fn number(self) -> Answer<u64> {
        Ok(self.value.as_u64().ok_or_else(|| self.invalid("an integer of 0 or more"))?)
    }

    pub(crate) fn float(self) -> Answer<f64> {
        Ok(self.value.as_f64().ok_or_else(|| self.invalid("a number"))?)
    }

    pub(crate) fn time(self) -> Answer<Time> {
        self.number().map(Time::from_millis)
    }

    pub(crate) fn bytes(self) -> Answer<Vec<u8>> {
        Ok(HEXLOWER
            .decode(self.text()?.as_bytes())
            .map_err(|_| self.invalid("hexadecimal digits"))?)
    }

    pub(crate) fn decode<T: Decode>(self) -> Answer<T> {
        Ok(T::from_bytes(&self.bytes()?)?)
    }

    fn invalid(self, expected: &str) -> String {
        format!("invalid argument `{}`; pass {expected}", self.name)
    }
}

pub(crate) fn object(fields: Vec<(&str, Value)>) -> Value {
    let mut object = Map::new();
    for (name, value) in fields {
        object.insert(name.to_owned(), value);
    }
    object.into()
}

pub(crate) fn hex(value: &impl Encode) -> Value {
    HEXLOWER.encode(&value.to_bytes()).into()
}
