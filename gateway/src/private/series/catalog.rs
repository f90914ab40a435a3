//! Catalog: the tags and fields of some readings of a stream.

use std::collections::BTreeMap;

use weft_formats::Decoded;
use weft_series::{FieldKey, Row, SeriesGroup, Tags};

use super::{MEMORY_BYTES_MAX, QueryError};

/// Approximate size of a name in a tree, without its text, in bytes.
pub(super) const NAME_BYTES: usize = 64;

/// Approximate size of the first node of a tree of names, in bytes.
const TREE_BYTES: usize = 512;

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Catalog {
    groups: BTreeMap<Tags, Fields>,
    /// Approximate size in memory.
    bytes: usize,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Fields {
    /// Whether each field has numbers.
    names: BTreeMap<String, bool>,
    is_truncated: bool,
}

impl Catalog {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn add(&mut self, decoded: &Decoded) -> Result<(), QueryError> {
        let (tags, row) = Row::of(decoded, 0, 0);
        let is_truncated = row.is_partial && row.fields().count() < decoded.series().fields.len();
        let fields = row.fields().map(|(name, cell)| (name, cell.value.is_some()));
        self.add_group(tags, fields, is_truncated)
    }

    pub(super) fn merge(&mut self, other: &Self) -> Result<(), QueryError> {
        other.groups.iter().try_for_each(|(tags, Fields { names, is_truncated })| {
            let fields = names.iter().map(|(name, has_numbers)| (name.as_str(), *has_numbers));
            self.add_group(tags.clone(), fields, *is_truncated)
        })
    }

    pub(super) fn into_groups<K>(self, key: impl Fn(&Tags) -> K) -> Vec<SeriesGroup<K>> {
        let group = |(tags, Fields { names, is_truncated }): (Tags, Fields)| {
            let fields =
                names.into_iter().map(|(name, has_numbers)| FieldKey { name, has_numbers });
            SeriesGroup { key: key(&tags), tags, fields: fields.collect(), is_truncated }
        };
        self.groups.into_iter().map(group).collect()
    }

    fn add_group<'a>(
        &mut self,
        tags: Tags,
        fields: impl Iterator<Item = (&'a str, bool)>,
        is_truncated: bool,
    ) -> Result<(), QueryError> {
        let group = self.groups.entry(tags).or_insert_with_key(|tags| {
            self.bytes += tags_bytes(tags) + TREE_BYTES;
            Fields::default()
        });
        group.is_truncated |= is_truncated;
        for (name, has_numbers) in fields {
            *group.names.entry(name.to_owned()).or_insert_with(|| {
                self.bytes += NAME_BYTES + name.len();
                false
            }) |= has_numbers;
        }
        if self.bytes > MEMORY_BYTES_MAX {
            return Err(QueryError::TooLarge("the tags and fields of a stream; use `weft export`"));
        }
        Ok(())
    }
}

/// Approximate size of `tags` in memory.
pub(super) fn tags_bytes(tags: &Tags) -> usize {
    TREE_BYTES + tags.iter().map(|(name, it)| NAME_BYTES + name.len() + it.len()).sum::<usize>()
}
