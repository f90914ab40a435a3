//! Record names: a record of a list is named by its members, in place of its position.
//!
//! A sender omits the records of a part that fails, so a position does not keep its meaning.
//!
//! Invariant: the records of one list have different names, and no name is a position.

use std::collections::BTreeMap;

use super::{
    mark::Mark,
    sender::{IDS, is_message_id, is_one_of, is_short, is_word},
};
use crate::{Decoded, NamedValue};

/// Members beside [`IDS`] that name the origin of a record.
const ORIGINS: [&str; 4] = ["gatewayid", "gatewayidsgatewayid", "mac", "sensor"];

/// Members that name the quantity of a record. The first one that a record has counts.
const QUANTITIES: [&str; 11] = [
    "valuetype",
    "name",
    "n",
    "key",
    "variable",
    "parameter",
    "obis",
    "label",
    "component",
    "id",
    "type",
];

/// Maximum length of a declared name, in bytes. A record with a longer one keeps its position.
const DECLARED_BYTES_MAX: usize = 160;

/// The members that name one record.
#[derive(Default)]
struct Record<'a> {
    /// The members that the mark declares, by their rank. They replace origin and quantity.
    declared: Vec<(usize, &'a NamedValue)>,
    origin: Option<&'a NamedValue>,
    /// With its rank in [`QUANTITIES`].
    quantity: Option<(usize, &'a NamedValue)>,
    /// Number of values in the record, at any depth.
    values: usize,
}

impl<'a> Record<'a> {
    fn declare(&mut self, rank: usize, value: &'a NamedValue) {
        self.origin = None;
        self.quantity = None;
        let at = self.declared.partition_point(|(other, _)| *other <= rank);
        self.declared.insert(at, (rank, value));
    }

    fn offer(&mut self, member: &str, value: &'a NamedValue) {
        if !is_short(value) || !self.declared.is_empty() {
            return;
        }
        if is_one_of(member, &IDS) || (is_one_of(member, &ORIGINS) && is_word(value)) {
            self.origin.get_or_insert(value);
        } else if is_word(value)
            && let Some(rank) = QUANTITIES.iter().position(|name| is_one_of(member, &[name]))
            && !(is_one_of(member, &["id"]) && is_message_id(value))
            && self.quantity.is_none_or(|(best, _)| rank < best)
        {
            self.quantity = Some((rank, value));
        }
    }

    fn naming(&self) -> impl Iterator<Item = &'a NamedValue> {
        let ranked = self.quantity.iter().chain(&self.declared);
        self.origin.into_iter().chain(ranked.map(|(_, value)| *value))
    }

    /// `None` also if the record has nothing but an undeclared name.
    fn name(&self) -> Option<String> {
        let part = |value: &NamedValue| match value.to_string() {
            text if !is_position(&text) => text,
            digits => format!("{}={digits}", value.name.rsplit('.').next().unwrap_or_default()),
        };
        let parts = Vec::from_iter(self.naming().map(part));
        if !self.declared.is_empty() {
            return Some(parts.join(".")).filter(|name| name.len() <= DECLARED_BYTES_MAX);
        }
        (1..self.values).contains(&parts.len()).then(|| parts.join("."))
    }
}

/// The named records of a reading with their names, by the path of the record.
pub(super) struct RecordNames<'a>(BTreeMap<&'a str, (String, Record<'a>)>);

impl<'a> RecordNames<'a> {
    pub(super) fn of(decoded: &'a Decoded, mark: &Mark<'_>) -> Self {
        let mut records = BTreeMap::<_, Record<'_>>::new();
        for value in &decoded.values {
            let Some((path, member)) = split_record(&value.name) else { continue };
            let record = records.entry(path).or_default();
            record.values += 1;
            match mark.name_rank(value) {
                _ if mark.is_tag(value) => {}
                Some(rank) => record.declare(rank, value),
                None => record.offer(member, value),
            }
        }
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for (path, record) in records {
            if let Some(((list, _), name)) = path.rsplit_once('.').zip(record.name()) {
                by_name.entry((list, name)).or_default().push((path, record));
            }
        }
        // `collect` would add a sort to the WebAssembly of the npm package.
        let mut unique = BTreeMap::new();
        for ((_, name), records) in by_name {
            if let Ok([(path, record)]) = <[_; 1]>::try_from(records) {
                unique.insert(path, (name, record));
            }
        }
        Self(unique)
    }

    /// Whether `value` is a part of the name of its record.
    pub(super) fn is_name(&self, value: &NamedValue) -> bool {
        let found = split_record(&value.name).and_then(|(path, _)| self.0.get(path));
        found.is_some_and(|(_, record)| record.naming().any(|naming| naming.name == value.name))
    }

    /// Replaces the position of each named record in `path`.
    pub(super) fn rename(&self, path: String) -> String {
        if self.0.is_empty() {
            return path;
        }
        let mut end = 0;
        let parts = path.split('.').map(|part| {
            end += part.len() + 1;
            let named = path.get(..end - 1).and_then(|record| self.0.get(record));
            named.map_or(part, |(name, _)| name)
        });
        Vec::from_iter(parts).join(".")
    }
}

/// Splits a path after the last position that a member follows.
fn split_record(path: &str) -> Option<(&str, &str)> {
    path.rmatch_indices('.').find_map(|(at, _)| {
        let record = path.get(..at)?;
        let member = path.get(at + 1..)?;
        is_position(record.rsplit_once('.')?.1).then_some((record, member))
    })
}

/// Whether a path leads into a record of a list.
pub(super) fn is_in_list(path: &str) -> bool {
    split_record(path).is_some()
}

pub(super) fn is_position(part: &str) -> bool {
    let has_leading_zero = part.len() > 1 && part.starts_with('0');
    !part.is_empty() && !has_leading_zero && part.bytes().all(|byte| byte.is_ascii_digit())
}
