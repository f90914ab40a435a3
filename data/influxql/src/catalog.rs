//! Catalog: the streams that a statement names, with their tags and fields.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use weft_series::{FieldKey, SeriesGroup, Source};

use crate::{
    error::{Error, Result},
    syntax::Pattern,
};

/// Approximate size of a name in a tree or list, without its text, in bytes.
const NAME_BYTES: usize = 64;

/// The sorted names that match any pattern. Without a pattern, all streams match.
pub(crate) fn stream_names(source: &impl Source, from: &[Pattern]) -> Result<Vec<String>> {
    let mut names = BTreeSet::new();
    let mut regexes = Vec::new();
    for pattern in from {
        match pattern {
            Pattern::Name(name) => {
                source.require_name(name).map_err(Error::of)?;
                names.insert(name.clone());
            }
            Pattern::Regex(regex) => regexes.push(regex),
        }
    }
    if from.is_empty() || !regexes.is_empty() {
        let matches = |name: &String| from.is_empty() || regexes.iter().any(|it| it.is_match(name));
        names.extend(source.streams("").map_err(Error::of)?.into_iter().filter(matches));
    }
    Ok(names.into_iter().collect())
}

/// The names of tags and fields.
#[derive(Default)]
pub(crate) struct Schema {
    pub(crate) tags: BTreeSet<String>,
    /// Whether each field has numbers.
    pub(crate) fields: BTreeMap<String, bool>,
}

impl Schema {
    pub(crate) fn of<'a, K: 'a>(groups: impl IntoIterator<Item = &'a SeriesGroup<K>>) -> Self {
        let mut tags = BTreeSet::new();
        let mut fields = BTreeMap::<_, bool>::new();
        for group in groups {
            tags.extend(group.tags.iter().map(|(name, _)| name));
            for FieldKey { name, has_numbers } in &group.fields {
                *fields.entry(name).or_default() |= has_numbers;
            }
        }
        Self {
            tags: tags.into_iter().map(str::to_owned).collect(),
            fields: fields.into_iter().map(|(name, it)| (name.clone(), it)).collect(),
        }
    }
}

/// A measurement.
pub(crate) struct Stream<K> {
    pub(crate) name: String,
    pub(crate) groups: Vec<SeriesGroup<K>>,
    pub(crate) schema: Schema,
}

impl<K> Stream<K> {
    pub(crate) fn load(
        source: &impl Source<Key = K>,
        name: String,
        times: &Range<u64>,
    ) -> Result<Self> {
        let groups = source.groups(&name, times).map_err(Error::of)?;
        Ok(Self { name, schema: Schema::of(&groups), groups })
    }

    /// Approximate size in memory, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        let group = |group: &SeriesGroup<K>| {
            let tags = group.tags.iter().map(|(name, value)| name.len() + value.len());
            let names = tags.chain(group.fields.iter().map(|field| field.name.len()));
            size_of_val(group) + names.map(|bytes| bytes + NAME_BYTES).sum::<usize>()
        };
        self.name.len() + self.groups.iter().map(group).sum::<usize>()
    }
}
