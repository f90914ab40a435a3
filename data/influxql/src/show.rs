//! `SHOW` statements: list streams, tags and fields.

use std::collections::BTreeSet;

use jiff::tz::TimeZone;
use weft_series::{SeriesGroup, Source, Tags};

use crate::{
    binding::{Binding, Variable},
    catalog::{Schema, Stream, stream_names},
    condition::Condition,
    error::{Error, Result},
    limits::Memory,
    output::{Head, Output},
    syntax::{Show, Subject},
    time::{Clock, Nanos, TimeRange},
};

pub(crate) fn run(
    show: &Show,
    now: Nanos,
    source: &impl Source,
    output: &mut Output,
) -> Result<()> {
    let mut variables = Vec::new();
    let clock = Clock { now, zone: &TimeZone::UTC };
    let (condition, range) = Condition::split(show.condition.as_ref(), &clock, &mut variables)?;
    let listing = Listing { show, source, variables, condition, range };
    match &show.subject {
        Subject::Databases => output.add_series(&head("databases", &["name"]), [["weft"]]),
        Subject::RetentionPolicies => {
            let columns = ["name", "duration", "shardGroupDuration", "replicaN", "default"];
            output.add_series(&head("", &columns), [("autogen", "0s", "168h0m0s", 1, true)])
        }
        Subject::Measurements => listing.measurements(output),
        Subject::Series => listing.series(output),
        Subject::FieldKeys => listing.each_stream(|stream, groups| {
            if groups.iter().any(|group| group.is_truncated) {
                output.warn_of_truncation(stream);
            }
            let fields = Schema::of(groups).fields.into_iter();
            let rows =
                fields.map(|(name, is_float)| (name, if is_float { "float" } else { "string" }));
            output.add_series(&head(stream, &["fieldKey", "fieldType"]), show.rows.of(rows))
        }),
        Subject::TagKeys => listing.each_stream(|stream, groups| {
            let rows = Schema::of(groups).tags.into_iter().map(|name| [name]);
            output.add_series(&head(stream, &["tagKey"]), show.rows.of(rows))
        }),
        Subject::TagValues { keys, is_negated } => listing.each_stream(|stream, groups| {
            let tags = groups.iter().flat_map(|group| group.tags.iter());
            let is_listed = |name| keys.iter().any(|key| key.matches(name)) != *is_negated;
            let rows = BTreeSet::from_iter(tags.filter(|(name, _)| is_listed(*name)));
            output.add_series(&head(stream, &["key", "value"]), show.rows.of(rows))
        }),
    }
}

fn head<'a>(name: &'a str, columns: &'a [&'a str]) -> Head<'a> {
    Head { name, columns, ..Head::default() }
}

struct Listing<'a, S> {
    show: &'a Show,
    source: &'a S,
    variables: Vec<Variable>,
    condition: Condition,
    range: TimeRange,
}

impl<S: Source> Listing<'_, S> {
    fn measurements(&self, output: &mut Output) -> Result<()> {
        let Show { from, condition, rows, .. } = self.show;
        let mut names = self.source.streams("").map_err(Error::of)?;
        names.retain(|name| from.iter().all(|pattern| pattern.matches(name)));
        let mut listed = Vec::new();
        for name in names {
            if listed.len() == rows.end() {
                break;
            }
            if condition.is_none() || !self.groups(&name)?.is_empty() {
                listed.push([name]);
            }
        }
        output.add_series(&head("measurements", &["name"]), rows.of(listed))
    }

    fn series(&self, output: &mut Output) -> Result<()> {
        let mut memory = Memory::default();
        let mut keys = Vec::new();
        self.each_stream(|stream, groups| {
            for key in BTreeSet::from_iter(groups.iter().map(|it| series_key(stream, &it.tags))) {
                memory.take(size_of_val(&key) + key.len())?;
                keys.push([key]);
            }
            Ok(())
        })?;
        output.add_series(&head("", &["key"]), self.show.rows.of(keys))
    }

    fn each_stream(
        &self,
        mut list: impl FnMut(&str, &[SeriesGroup<S::Key>]) -> Result<()>,
    ) -> Result<()> {
        let names = stream_names(self.source, &self.show.from)?;
        names.iter().try_for_each(|name| list(name, &self.groups(name)?))
    }

    /// The groups that satisfy the condition, and have a row in the range.
    fn groups(&self, name: &str) -> Result<Vec<SeriesGroup<S::Key>>> {
        let times = self.range.millis();
        let Stream { groups, schema, .. } = Stream::load(self.source, name.to_owned(), &times)?;
        let mut listed = Vec::new();
        for group in groups {
            match Binding::new(&self.variables, &self.condition, &schema, &group) {
                None => continue,
                Some(binding) if binding.has_filter() => {
                    return Err(Error::unsupported("a condition on a field in SHOW"));
                }
                Some(_) => {}
            }
            let first_block = || self.source.blocks(&group.key, &times, false).next().transpose();
            if self.range == TimeRange::default() || first_block().map_err(Error::of)?.is_some() {
                listed.push(group);
            }
        }
        Ok(listed)
    }
}

/// Stream and tags in line protocol.
fn series_key(stream: &str, tags: &Tags) -> String {
    let escape = |text: &str| text.replace(',', "\\,").replace(' ', "\\ ");
    let mut key = escape(stream);
    for (name, value) in tags.iter() {
        let [name, value] = [name, value].map(|text| escape(text).replace('=', "\\="));
        key.extend([",", name.as_str(), "=", value.as_str()]);
    }
    key
}
