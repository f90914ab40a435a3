//! Journal of a site: the format of its entries, and the names of its streams.
//!
//! An entry is one JSON reading of a private, counted stream. A proof opens whole chunks, so the
//! streams divide the entries by the people who may see them.
//!
//! Invariant: no device name contains `$`, so no device has a stream of the journal.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_core::device::AccountRef;

/// The start of the name of each stream.
pub const PREFIX: &str = "$journal/";

/// The stream that each login reads, for the entries that belong to no stream of a device.
pub const SITE_STREAM: &str = "$journal/site";

/// The stream that only owners read.
pub const OWNER_STREAM: &str = "$journal/owner";

/// The kinds of entries in the stream of a device.
pub const INCIDENT: &str = "incident";
pub const NOTE: &str = "note";

/// A record of who did what. Kinds and actions are words, so that later releases can add some.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = JournalEntry))]
pub struct Entry {
    /// Together with `time`, tells a repeat from a new entry.
    pub id: String,
    /// The time by the site's clock, in ms since the Unix epoch.
    pub time: u64,
    /// The name of the login. `None` if no login has caused the entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The kind of the subject, such as `rule`.
    pub kind: String,
    /// The event, such as `added`.
    pub action: String,
    pub subject: String,
    /// The name of the device that the entry concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<FileDigest>,
}

/// A file that a note refers to, such as a certificate. The journal does not have its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FileDigest {
    pub name: String,
    /// In lower-case hexadecimal.
    pub sha256: String,
}

impl Entry {
    /// Reads the content of a reading. `None` for other content, such as the blinding of a chunk.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

/// The stream for the incidents and notes of the device that has `name` under `claim`.
///
/// The last level keeps them from a later device with that name. Its six digits are all that the
/// longest device name leaves of a stream name.
pub fn device_stream(name: &str, claim: Option<AccountRef>) -> String {
    let number = claim.map_or(0, |claim| {
        let [a, b, c, ..] = *claim.address.first_key().as_bytes();
        u32::from_be_bytes([0, a, b, c]).wrapping_add(claim.generation) % (1 << 24)
    });
    format!("{PREFIX}{name}/{number:06x}")
}

/// The name of the device in a [`device_stream`].
pub fn device_of(stream: &str) -> Option<&str> {
    Some(stream.strip_prefix(PREFIX)?.split_once('/')?.0)
}

#[cfg(test)]
mod tests {
    use weft_core::{address::Address, digest::KeyId, tx::StreamName};

    use super::*;

    #[test]
    fn each_claim_of_a_name_has_a_valid_stream_of_its_own() {
        let name = "x".repeat(48);
        let claim = |byte, generation| {
            Some(AccountRef { address: Address::of(KeyId([byte; 32])), generation })
        };
        let claims = [None, claim(255, 2), claim(255, 3), claim(7, 2)];
        let streams = claims.map(|claim| device_stream(&name, claim));
        assert_eq!(std::collections::BTreeSet::from_iter(&streams).len(), claims.len());
        for stream in &streams {
            assert!(StreamName::parse(stream).is_ok());
            assert_eq!(device_of(stream), Some(name.as_str()));
        }
        assert_eq!(device_of(&device_stream("site", None)), Some("site"));
        assert_eq!([SITE_STREAM, OWNER_STREAM, "site/a/b"].map(device_of), [None; 3]);
    }

    #[test]
    fn the_sample_is_read_and_written() {
        for line in include_str!("../../../testing/compat/files/journal-entries.jsonl").lines() {
            let entry = Entry::parse(line.as_bytes()).unwrap();
            assert_eq!(serde_json::to_string(&entry).unwrap(), line);
        }
    }
}
