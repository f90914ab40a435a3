//! Serde helpers for values that JSON contains as text: ids, cursors and scheme names.

use std::{borrow::Cow, fmt::Display, str::FromStr};

use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

/// Serializes a value with its `Display` form.
pub fn serialize<T: Display, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(value)
}

/// Parses a value from text.
pub fn deserialize<'de, T, D>(from: D) -> Result<T, D::Error>
where
    T: FromStr<Err: Display>,
    D: Deserializer<'de>,
{
    Cow::<'de, str>::deserialize(from)?.parse().map_err(D::Error::custom)
}

/// The same functions for values that can be missing or null.
pub mod optional {
    use super::*;

    /// Serializes a value with its `Display` form.
    pub fn serialize<T: Display, S: Serializer>(
        value: &Option<T>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        match value {
            Some(value) => to.collect_str(value),
            None => to.serialize_none(),
        }
    }

    /// Parses a value from text.
    pub fn deserialize<'de, T, D>(from: D) -> Result<Option<T>, D::Error>
    where
        T: FromStr<Err: Display>,
        D: Deserializer<'de>,
    {
        let text = Option::<Cow<'de, str>>::deserialize(from)?;
        text.map(|text| text.parse().map_err(D::Error::custom)).transpose()
    }
}

/// The same functions for lists.
pub(crate) mod list {
    use super::*;

    /// Serializes each value with its `Display` form.
    pub(in super::super) fn serialize<T: Display, S: Serializer>(
        values: &[T],
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(values.iter().map(ToString::to_string))
    }

    /// Parses each value from text.
    pub(in super::super) fn deserialize<'de, T, D>(from: D) -> Result<Vec<T>, D::Error>
    where
        T: FromStr<Err: Display>,
        D: Deserializer<'de>,
    {
        let texts = Vec::<Cow<'de, str>>::deserialize(from)?;
        texts.iter().map(|text| text.parse().map_err(D::Error::custom)).collect()
    }
}

/// Values that JSON contains as their canonical bytes in hexadecimal.
pub(crate) mod encoded {
    use data_encoding::HEXLOWER;
    use serde::{Deserialize, Serialize};
    use weft_core::codec::{Decode, Encode};

    use super::*;

    /// A decoded value.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(in super::super) struct Encoded<T>(pub(in super::super) T);

    impl<T: Encode> Serialize for Encoded<T> {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.serialize_str(&HEXLOWER.encode(&self.0.to_bytes()))
        }
    }

    impl<'de, T: Decode> Deserialize<'de> for Encoded<T> {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            let digits = String::deserialize(from)?;
            let bytes = HEXLOWER.decode(digits.as_bytes()).map_err(D::Error::custom)?;
            T::from_bytes(&bytes).map(Self).map_err(D::Error::custom)
        }
    }
}
