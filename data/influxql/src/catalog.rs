//! Catalog: the streams that a statement names, with their tags and fields.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use weft_series::{FieldKey, SeriesGroup, Source};

use crate::{
    database::NamedStream,
    error::{Error, Result},
    time,
};

/// Approximate size of a name in a tree or list, without its text, in bytes.
pub(crate) const NAME_BYTES: usize = 64;

/// The names of tags and fields.
#[derive(Default)]
pub(crate) struct Schema {
    pub(crate) tags: BTreeSet<String>,
    /// Whether each field has numbers.
    pub(crate) fields: BTreeMap<String, bool>,
    pub(crate) prefix: FieldPrefix,
}

/// Length of the `MEASUREMENT.` with which fields are stored if their stream has a shortened name.
#[derive(Clone, Copy, Default)]
pub(crate) struct FieldPrefix(usize);

impl FieldPrefix {
    /// Removes the prefix from the fields of `groups`, if all of them have it.
    fn remove<K>(measurement: &str, groups: &mut [SeriesGroup<K>]) -> Self {
        let prefix = format!("{measurement}.");
        let fields = Vec::from_iter(groups.iter_mut().flat_map(|group| &mut group.fields));
        if !fields.iter().all(|field| field.name.starts_with(&prefix)) {
            return Self::default();
        }
        for field in fields {
            field.name.drain(..prefix.len());
        }
        Self(prefix.len())
    }

    /// The name of a stored field in statements.
    pub(crate) fn strip(self, stored: &str) -> &str {
        stored.get(self.0..).unwrap_or(stored)
    }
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
            prefix: FieldPrefix::default(),
        }
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.tags.extend(other.tags);
        for (name, has_numbers) in other.fields {
            *self.fields.entry(name).or_default() |= has_numbers;
        }
    }
}

/// A measurement.
pub(crate) struct Stream<K> {
    pub(crate) name: String,
    /// The name in the answer.
    pub(crate) measurement: String,
    pub(crate) groups: Vec<SeriesGroup<K>>,
    pub(crate) schema: Schema,
}

impl<K> Stream<K> {
    pub(crate) fn load(
        source: &impl Source<Key = K>,
        NamedStream { measurement, stream: name }: NamedStream,
        times: &Range<u64>,
    ) -> Result<Self> {
        let mut groups = source.groups(&name, times).map_err(Error::of)?;
        groups.sort_by(|one, other| one.tags.cmp(&other.tags));
        let mut prefix = FieldPrefix::default();
        if !name.ends_with(&measurement) {
            prefix = FieldPrefix::remove(&measurement, &mut groups);
        }
        Ok(Self { name, measurement, schema: Schema { prefix, ..Schema::of(&groups) }, groups })
    }

    /// Describes the readings in `times` that the groups for which `is_read` holds can lack.
    pub(crate) fn warnings(
        &self,
        source: &impl Source<Key = K>,
        times: &Range<u64>,
        is_read: impl Fn(&SeriesGroup<K>) -> bool,
    ) -> Result<Vec<String>> {
        let name = &self.name;
        let mut warnings = Vec::from_iter(self.truncation(is_read));
        for span in source.erased(name, times).map_err(Error::of)? {
            let [since, until] =
                [span.since, span.until].map(|it| time::timestamp(time::of_millis(it)));
            warnings
                .push(format!("the owner erased the readings of {name:?} from {since} to {until}"));
        }
        Ok(warnings)
    }

    /// The warning that readings have more fields than their series.
    pub(crate) fn truncation(&self, is_read: impl Fn(&SeriesGroup<K>) -> bool) -> Option<String> {
        let name = &self.name;
        let mut truncated = self.groups.iter().filter(|group| group.is_truncated);
        let is_truncated = truncated.any(|group| group.is_overflow() || is_read(group));
        is_truncated
            .then(|| format!("{name:?} has more fields than the index keeps; some are missing"))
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
