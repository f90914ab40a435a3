//! Selector: a text that selects one series of a sensor, as the source of an agreement.
//!
//! A source has a stream name of 64 bytes. So the ledger stores the text, and the source names its
//! digest. The ledger does not interpret the text.
//!
//! Invariant: the name contains no `#`, so a gateway that knows no selectors reports nothing.

use alloc::{format, string::String, vec::Vec};

use super::{decode_short, encode_short};
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{Hasher, StreamId},
    params::STREAM_BYTES_MAX,
    time::Time,
    tx::StreamName,
    units::Amount,
};

/// 1 to [`Self::BYTES_MAX`] bytes of UTF-8 without control characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector(String);

/// A selector on the ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredSelector {
    /// The selector.
    pub selector: Selector,
    /// The account that needs the selector longest, and paid the bond.
    pub holder: Address,
    /// Locked value, which returns at the expiry or when another account needs the selector longer.
    pub bond: Amount,
    /// Last ledger time of the object.
    pub expiry: Time,
}

impl Selector {
    /// Maximum length, in bytes.
    pub const BYTES_MAX: usize = 1_024;

    /// Parses a selector.
    pub fn parse(text: &str) -> Result<Self, DecodeError> {
        if !(1..=Self::BYTES_MAX).contains(&text.len()) || text.chars().any(char::is_control) {
            let rule = "1 to 1,024 bytes without control characters";
            return Err(DecodeError::NotCanonical { field: "selector", rule });
        }
        Ok(Self(text.into()))
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The stream name for a source: `series-`, and 57 digits of `H("weft.sel", text)`.
    pub fn stream(&self) -> StreamName {
        let digest = StreamId(Hasher::personal(b"weft.sel").chain(self.0.as_bytes()).finish());
        let mut name = format!("series-{digest}");
        name.truncate(STREAM_BYTES_MAX);
        StreamName::parse(&name).expect("64 letters and digits are a stream name")
    }
}

impl Encode for Selector {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_short(self.0.as_bytes(), out);
    }
}

impl Decode for Selector {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let bytes = decode_short(reader, "selector", Self::BYTES_MAX)?;
        let other = DecodeError::NotCanonical { field: "selector", rule: "texts are UTF-8" };
        Self::parse(str::from_utf8(&bytes).or(Err(other))?)
    }
}

impl Encode for StoredSelector {
    fn encode(&self, out: &mut Vec<u8>) {
        self.selector.encode(out);
        self.holder.encode(out);
        self.bond.encode(out);
        self.expiry.encode(out);
    }
}

impl Decode for StoredSelector {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            selector: Selector::decode(reader)?,
            holder: Address::decode(reader)?,
            bond: Amount::decode(reader)?,
            expiry: Time::decode(reader)?,
        })
    }
}
