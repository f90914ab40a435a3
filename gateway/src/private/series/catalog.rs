//! Catalog: the tags and fields of some readings of a stream.

use std::collections::BTreeMap;

use weft_core::codec::{Decode, DecodeError, Encode, Reader, encode_blob};
use weft_formats::Decoded;
use weft_series::{FieldKey, Row, Selector, SeriesGroup, Tags};

use super::{MEMORY_BYTES_MAX, QueryError};

/// Approximate size of a name in a tree, without its text, in bytes.
pub(crate) const NAME_BYTES: usize = 64;

/// Approximate size of the first node of a tree of names, in bytes.
const TREE_BYTES: usize = 512;

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Catalog {
    groups: BTreeMap<Tags, Fields>,
    /// Approximate size in memory.
    bytes: usize,
}

#[derive(Clone, Default, PartialEq, Eq)]
struct Fields {
    /// Whether each field has numbers.
    names: BTreeMap<String, bool>,
    is_truncated: bool,
}

impl Catalog {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn has(&self, tags: &Tags) -> bool {
        self.groups.contains_key(tags)
    }

    /// The tags of all groups, ascending.
    pub(super) fn tags(&self) -> impl Iterator<Item = &Tags> {
        self.groups.keys()
    }

    /// The tags of the groups that can have a reading of `selector`.
    pub(crate) fn selected(&self, selector: &Selector) -> impl Iterator<Item = &Tags> {
        let is_selected = |(tags, fields): &(&Tags, &Fields)| {
            let has_field = selector.fields.is_empty()
                || fields.is_truncated
                || fields.names.keys().any(|name| selector.matches_field(name));
            has_field && selector.matches_tags(tags)
        };
        self.groups.iter().filter(is_selected).map(|(tags, _)| tags)
    }

    /// Adds a reading, which has these `tags` and this `row`.
    pub(super) fn add(
        &mut self,
        tags: &Tags,
        row: &Row,
        decoded: &Decoded,
    ) -> Result<(), QueryError> {
        let is_truncated = row.is_partial && row.fields().count() < decoded.series().fields.len();
        let fields = row.fields().map(|(name, cell)| (name, cell.value.is_some()));
        self.add_group(tags, fields, is_truncated);
        self.check_size()
    }

    pub(super) fn merge(&mut self, other: &Self) -> Result<(), QueryError> {
        for (tags, Fields { names, is_truncated }) in &other.groups {
            let fields = names.iter().map(|(name, has_numbers)| (name.as_str(), *has_numbers));
            self.add_group(tags, fields, *is_truncated);
        }
        self.check_size()
    }

    pub(super) fn into_groups(self, stream: &str) -> Vec<SeriesGroup<(String, Tags)>> {
        let group = |(tags, Fields { names, is_truncated }): (Tags, Fields)| {
            let fields =
                names.into_iter().map(|(name, has_numbers)| FieldKey { name, has_numbers });
            let key = (stream.to_owned(), tags.clone());
            SeriesGroup { key, tags, fields: fields.collect(), is_truncated }
        };
        self.groups.into_iter().map(group).collect()
    }

    fn add_group<'a>(
        &mut self,
        tags: &Tags,
        fields: impl Iterator<Item = (&'a str, bool)>,
        is_truncated: bool,
    ) {
        let group = self.groups.entry(tags.clone()).or_insert_with_key(|tags| {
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
    }

    const fn check_size(&self) -> Result<(), QueryError> {
        if self.bytes > MEMORY_BYTES_MAX {
            return Err(QueryError::TooLarge("the tags and fields of a stream; use `weft export`"));
        }
        Ok(())
    }
}

/// Each item of a list follows a 1, and a 0 ends the list.
impl Encode for Catalog {
    fn encode(&self, out: &mut Vec<u8>) {
        for (tags, Fields { names, is_truncated }) in &self.groups {
            out.push(1);
            for (name, value) in tags.iter() {
                out.push(1);
                encode_blob(name.as_bytes(), out);
                encode_blob(value.as_bytes(), out);
            }
            out.push(0);
            for (name, has_numbers) in names {
                out.push(1);
                encode_blob(name.as_bytes(), out);
                out.push((*has_numbers).into());
            }
            out.extend([0, (*is_truncated).into()]);
        }
        out.push(0);
    }
}

impl Decode for Catalog {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut catalog = Self::default();
        while reader.flag()? {
            let mut tags = Vec::new();
            while reader.flag()? {
                tags.push((text(reader)?, text(reader)?));
            }
            let mut fields = Vec::new();
            while reader.flag()? {
                fields.push((text(reader)?, reader.flag()?));
            }
            catalog.add_group(&Tags::from_iter(tags), fields.into_iter(), reader.flag()?);
        }
        Ok(catalog)
    }
}

fn text<'a>(reader: &mut Reader<'a>) -> Result<&'a str, DecodeError> {
    let text = str::from_utf8(reader.blob("name", MEMORY_BYTES_MAX)?);
    text.map_err(|_| DecodeError::NotCanonical { field: "name", rule: "UTF-8" })
}

/// Approximate size of `tags` in memory.
fn tags_bytes(tags: &Tags) -> usize {
    TREE_BYTES + tags.iter().map(|(name, it)| NAME_BYTES + name.len() + it.len()).sum::<usize>()
}
