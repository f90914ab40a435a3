//! `SHOW` statements: list streams, tags and fields.

use std::collections::BTreeSet;

use jiff::tz::TimeZone;
use weft_series::{Source, Tags};

use crate::{
    binding::{Binding, Variable},
    catalog::{Schema, Stream},
    condition::Condition,
    database::{self, Database, NamedStream},
    error::{Error, Result},
    limits::Memory,
    output::{Head, Output},
    syntax::{Show, Subject},
    time::{Clock, Nanos, TimeRange},
};

pub(crate) fn run(
    show: &Show,
    now: Nanos,
    database: Database<'_>,
    source: &impl Source,
    output: &mut Output,
) -> Result<()> {
    let mut variables = Vec::new();
    let clock = Clock { now, zone: &TimeZone::UTC };
    let (condition, range) = Condition::split(show.condition.as_ref(), &clock, &mut variables)?;
    let database = database.or_stated(show.database.as_deref());
    let listing = Listing { show, database, source, variables, condition, range };
    match &show.subject {
        Subject::Databases => {
            let streams = source.streams("").map_err(Error::of)?;
            let devices = source.devices();
            let first_levels = streams.iter().filter_map(|stream| Some(stream.split_once('/')?.0));
            list_databases(first_levels.chain(devices.iter().map(String::as_str)), output)
        }
        Subject::RetentionPolicies => {
            let columns = ["name", "duration", "shardGroupDuration", "replicaN", "default"];
            let streams = source.streams("").map_err(Error::of)?;
            let policies = ["autogen"].into_iter().chain(database.further_policies(&streams));
            let rows = policies.map(|name| (name, "0s", "168h0m0s", 1, name == "autogen"));
            output.add_series(&head("", &columns), rows)
        }
        Subject::Measurements => listing.measurements(output),
        Subject::Series => listing.series(output),
        Subject::Warnings => listing.each_stream(|stream| {
            let warnings = stream.warnings(source, &range.millis(), |_| true)?;
            let rows = warnings.into_iter().map(|text| [text]);
            output.add_series(&head(&stream.measurement, &["warning"]), show.rows.of(rows))
        }),
        Subject::FieldKeys => listing.each_stream(|stream| {
            if let Some(warning) = stream.truncation(|_| true) {
                output.warn(warning);
            }
            let fields = Schema::of(&stream.groups).fields.into_iter();
            let rows =
                fields.map(|(name, is_float)| (name, if is_float { "float" } else { "string" }));
            output.add_series(
                &head(&stream.measurement, &["fieldKey", "fieldType"]),
                show.rows.of(rows),
            )
        }),
        Subject::TagKeys => listing.each_stream(|stream| {
            let rows = Schema::of(&stream.groups).tags.into_iter().map(|name| [name]);
            output.add_series(&head(&stream.measurement, &["tagKey"]), show.rows.of(rows))
        }),
        Subject::TagValues { keys, is_negated } => listing.each_stream(|stream| {
            let tags = stream.groups.iter().flat_map(|group| group.tags.iter());
            let is_listed = |name| keys.iter().any(|key| key.matches(name)) != *is_negated;
            let rows = BTreeSet::from_iter(tags.filter(|(name, _)| is_listed(*name)));
            output.add_series(&head(&stream.measurement, &["key", "value"]), show.rows.of(rows))
        }),
    }
}

pub(crate) fn list_databases<'a>(
    devices: impl IntoIterator<Item = &'a str>,
    output: &mut Output,
) -> Result<()> {
    let rows = database::names(devices).into_iter().map(|name| [name]);
    output.add_series(&head("databases", &["name"]), rows)
}

fn head<'a>(name: &'a str, columns: &'a [&'a str]) -> Head<'a> {
    Head { name, columns, ..Head::default() }
}

struct Listing<'a, S> {
    show: &'a Show,
    database: Database<'a>,
    source: &'a S,
    variables: Vec<Variable>,
    condition: Condition,
    range: TimeRange,
}

impl<S: Source> Listing<'_, S> {
    fn measurements(&self, output: &mut Output) -> Result<()> {
        let Show { condition, rows, .. } = self.show;
        let mut listed = Vec::new();
        for named in self.matching()? {
            if listed.len() == rows.end() {
                break;
            }
            let name = named.measurement.clone();
            if condition.is_none() || !self.load(named)?.groups.is_empty() {
                listed.push([name]);
            }
        }
        output.add_series(&head("measurements", &["name"]), rows.of(listed))
    }

    fn series(&self, output: &mut Output) -> Result<()> {
        let mut memory = Memory::default();
        let mut keys = Vec::new();
        self.each_stream(|stream| {
            let all = stream.groups.iter().map(|it| series_key(&stream.measurement, &it.tags));
            for key in BTreeSet::from_iter(all) {
                memory.take(size_of_val(&key) + key.len())?;
                keys.push([key]);
            }
            Ok(())
        })?;
        output.add_series(&head("", &["key"]), self.show.rows.of(keys))
    }

    /// The listed streams that match all patterns.
    fn matching(&self) -> Result<Vec<NamedStream>> {
        let streams = self.source.streams("").map_err(Error::of)?;
        let matches = |name: &str| self.show.from.iter().all(|it| it.pattern.matches(name));
        self.database.list(self.source, &streams, matches)
    }

    fn each_stream(&self, mut list: impl FnMut(&Stream<S::Key>) -> Result<()>) -> Result<()> {
        let streams = match self.show.from.as_slice() {
            [] => self.matching()?,
            from => Vec::from_iter(self.database.find(self.source, from)?.streams),
        };
        streams.into_iter().try_for_each(|named| list(&self.load(named)?))
    }

    /// Keeps the groups that can satisfy the condition, and have a row in the range. As in
    /// InfluxDB, the values of fields are not read.
    fn load(&self, named: NamedStream) -> Result<Stream<S::Key>> {
        let times = self.range.millis();
        let mut stream = Stream::load(self.source, named, &times)?;
        for group in std::mem::take(&mut stream.groups) {
            if Binding::new(&self.variables, &self.condition, &stream.schema, &group).is_none() {
                continue;
            }
            let first_block = || self.source.blocks(&group.key, &times, false).next().transpose();
            if self.range == TimeRange::default() || first_block().map_err(Error::of)?.is_some() {
                stream.groups.push(group);
            }
        }
        Ok(stream)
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
