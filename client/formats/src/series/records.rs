//! Record names: a record of a list is named by one of its members, in place of its position.
//!
//! A sender omits the records of a part that fails, so a position does not keep its meaning.

use std::collections::BTreeMap;

use super::sender::{is_one_of, is_word};
use crate::NamedValue;

/// Members that name their record. The first one that a record has counts.
const NAMING: [&str; 11] = [
    "valuetype",
    "name",
    "n",
    "key",
    "variable",
    "parameter",
    "obis",
    "label",
    "sensor",
    "id",
    "type",
];

/// Maximum length of the name of a record, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The naming member of each record, with its rank in [`NAMING`], by the path of the record.
pub(super) struct RecordNames<'a>(BTreeMap<&'a str, (usize, &'a NamedValue)>);

impl<'a> RecordNames<'a> {
    pub(super) fn of(values: &'a [NamedValue]) -> Self {
        let mut records = BTreeMap::new();
        for value in values.iter().filter(|value| is_word(value)) {
            let Some((record, member)) = value.name.rsplit_once('.') else { continue };
            let is_record = record.rsplit_once('.').is_some_and(|(_, last)| is_position(last));
            let is_short =
                value.text.as_ref().is_some_and(|text| (1..=NAME_BYTES_MAX).contains(&text.len()));
            let rank = || NAMING.iter().position(|name| is_one_of(member, &[name]));
            if let Some(rank) = (is_record && is_short).then(rank).flatten() {
                let best = records.entry(record).or_insert((rank, value));
                if rank < best.0 {
                    *best = (rank, value);
                }
            }
        }
        Self(records)
    }

    /// Whether `value` names its record.
    pub(super) fn is_name(&self, value: &NamedValue) -> bool {
        let found = value.name.rsplit_once('.').and_then(|(record, _)| self.0.get(record));
        found.is_some_and(|(_, naming)| naming.name == value.name)
    }

    /// Replaces the position of each named record in `path`.
    pub(super) fn rename(&self, path: String) -> String {
        if self.0.is_empty() {
            return path;
        }
        let mut end = 0;
        let parts = path.split('.').map(|part| {
            end += part.len() + 1;
            let naming = path.get(..end - 1).and_then(|record| self.0.get(record));
            naming.and_then(|(_, value)| value.text.as_deref()).unwrap_or(part)
        });
        Vec::from_iter(parts).join(".")
    }
}

/// Whether a part of a path is a position in a list.
pub(super) fn is_position(part: &str) -> bool {
    !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit())
}
