//! Database: finds the streams that the measurements of a statement mean.
//!
//! Each database has all streams. In the database `shop`, the stream `shop/air` is also the
//! measurement `air`, under which the device `shop` has written it.
//!
//! At a site, patterns and lists then see only the measurements of the device, as in InfluxDB.
//!
//! A retention policy selects the streams below its level, such as `shop/rp.hourly/air`. The name
//! of a policy without such a stream means the default policy, which a dashboard can call anything.
//!
//! Invariant: elsewhere, a name or a pattern that matches a stream means the same in each database,
//! because existing data sources name any database.

use std::collections::BTreeSet;

use weft_series::{Source, TEXT_BYTES_MAX};

use crate::{
    error::{Error, Result},
    stream_name,
    syntax::{Measurement, Pattern},
    time::TimeRange,
};

/// The database in which each stream has only its full name.
pub(crate) const DEFAULT: &str = "weft";

/// A stream, and its name in the answer.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NamedStream {
    pub(crate) measurement: String,
    pub(crate) stream: String,
}

/// The meaning of a `FROM` clause.
#[derive(Default)]
pub(crate) struct Selection {
    pub(crate) streams: BTreeSet<NamedStream>,
    /// The streams of the device whose measurement matches, whether they are selected or not.
    candidates: BTreeSet<String>,
    /// A stream of another device, which a pattern selects beside measurements of the device.
    foreign: Option<String>,
}

impl Selection {
    /// The warning that the full name of a stream hides a measurement of the device, or joins it.
    pub(crate) fn warning(&self) -> Option<String> {
        self.hidden_warning().or_else(|| {
            Some(format!(
                "FROM also matches {:?}, which belongs to another device; use a token that opens \
                 only this device, or the database {DEFAULT:?}",
                self.foreign.as_ref()?
            ))
        })
    }

    fn hidden_warning(&self) -> Option<String> {
        let selected = BTreeSet::from_iter(self.streams.iter().map(|named| &named.stream));
        let hidden = self.candidates.iter().find(|stream| !selected.contains(stream))?;
        Some(format!(
            "{hidden:?} is left out, because FROM matches the full name of another stream; \
             write full names to select it"
        ))
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Database<'a> {
    name: &'a str,
    /// Empty for the default retention policy.
    policy: &'a str,
}

impl<'a> Database<'a> {
    pub(crate) fn new(name: &'a str, policy: &'a str) -> Self {
        Self { name, policy: if stream_name::is_default_policy(policy) { "" } else { policy } }
    }

    /// Prefers the database that a statement names. Grafana sends the empty name if it has none.
    pub(crate) fn or_stated(self, stated: Option<&'a str>) -> Self {
        Self { name: stated.filter(|name| !name.is_empty()).unwrap_or(self.name), ..self }
    }

    /// The database and the retention policy that an item of `FROM` means.
    fn of_item(self, source: &impl Source, item: &'a Measurement) -> Result<Self> {
        let name = self.or_stated(item.database.as_deref()).name;
        let database = Self::new(name, item.policy.as_deref().unwrap_or(self.policy));
        let device = match (database.device(), &item.pattern) {
            (None, Pattern::Name(stream)) => stream.split_once('/').map(|(device, _)| device),
            (device, _) => device,
        };
        if let Some(device) = device
            && !database.policy.is_empty()
            && let Some(level) =
                stream_name::whole(device, &stream_name::policy_topic(database.policy, ""))
            && !source.streams(&level).map_err(Error::of)?.is_empty()
        {
            return Ok(Self { name: device, ..database });
        }
        Ok(Self::new(name, ""))
    }

    /// The retention policies of the device among `streams`, without the default.
    pub(crate) fn further_policies(self, streams: &[String]) -> BTreeSet<&str> {
        let topics = streams.iter().filter_map(|stream| self.shorten(stream));
        let policies = topics.map(|topic| stream_name::split_policy(topic).0);
        policies.filter(|policy| !policy.is_empty()).collect()
    }

    /// The matching measurements for a list. As in InfluxDB, these are of all retention policies.
    pub(crate) fn list(
        self,
        source: &impl Source,
        streams: &[String],
        matches: impl Fn(&str) -> bool,
    ) -> Result<Vec<NamedStream>> {
        let mut found = Self::new(self.name, "").filter(source, streams, &matches)?;
        for policy in self.further_policies(streams) {
            for named in Database::new(self.name, policy).measurements(source, streams, &matches)? {
                let is_listed = |it: &NamedStream| {
                    it.measurement == named.measurement || it.stream == named.stream
                };
                if !found.iter().any(is_listed) {
                    found.push(named);
                }
            }
        }
        found.sort();
        Ok(found)
    }

    /// The streams that match any item of `from`.
    pub(crate) fn find(self, source: &impl Source, from: &'a [Measurement]) -> Result<Selection> {
        let has_regex = from.iter().any(|it| matches!(it.pattern, Pattern::Regex(_)));
        let streams = if has_regex { source.streams("").map_err(Error::of)? } else { Vec::new() };
        let mut selection = Selection::default();
        for item in from {
            let database = self.of_item(source, item)?;
            let pattern = &item.pattern;
            if let Pattern::Name(name) = pattern {
                let stream = database.resolve(source, name, &mut selection.candidates)?;
                selection.streams.insert(NamedStream { measurement: name.clone(), stream });
            } else {
                let matches = |name: &str| pattern.matches(name);
                let own = database.measurements(source, &streams, matches)?;
                let found = database.filter(source, &streams, matches)?;
                if !own.is_empty()
                    && let Some(other) =
                        found.iter().find(|it| database.shorten(&it.stream).is_none())
                {
                    selection.foreign = Some(other.stream.clone());
                }
                selection.candidates.extend(own.into_iter().map(|named| named.stream));
                selection.streams.extend(found);
            }
        }
        Ok(selection)
    }

    /// The `streams` whose full name matches, or else the matching measurements of the device.
    fn filter(
        self,
        source: &impl Source,
        streams: &[String],
        matches: impl Fn(&str) -> bool,
    ) -> Result<Vec<NamedStream>> {
        let named = |name: &String| NamedStream { measurement: name.clone(), stream: name.clone() };
        let found = Vec::from_iter(streams.iter().filter(|stream| matches(stream)).map(named));
        let is_separate = source.is_site() && streams.iter().any(|it| self.shorten(it).is_some());
        if found.is_empty() || is_separate || !self.policy.is_empty() {
            return self.measurements(source, streams, matches);
        }
        Ok(found)
    }

    fn measurements(
        self,
        source: &impl Source,
        streams: &[String],
        matches: impl Fn(&str) -> bool,
    ) -> Result<Vec<NamedStream>> {
        let mut found = Vec::new();
        for stream in streams {
            let Some(topic) = self.shorten(stream) else { continue };
            let (policy, name) = stream_name::split_policy(topic);
            if policy != self.policy {
                continue;
            }
            let measurement = self.long_name(source, stream)?.unwrap_or_else(|| name.to_owned());
            if matches(&measurement) {
                found.push(NamedStream { measurement, stream: stream.clone() });
            }
        }
        found.sort();
        Ok(found)
    }

    /// The measurement of a stream with a shortened name. Each stored field begins with it.
    fn long_name(self, source: &impl Source, stream: &str) -> Result<Option<String>> {
        if !stream.contains('~') {
            return Ok(None);
        }
        let groups = source.groups(stream, &TimeRange::default().millis()).map_err(Error::of)?;
        let field = groups.iter().find_map(|group| group.fields.first()).map_or("", |it| &it.name);
        let mut starts = field.match_indices('.').filter_map(|(end, _)| field.get(..end));
        let is_its = |name: &&str| self.streams_of(name).iter().any(|it| it == stream);
        Ok(starts.find(is_its).map(str::to_owned))
    }

    /// The names under which the device can have written a measurement.
    fn streams_of(self, measurement: &str) -> Vec<String> {
        stream_name::candidates(self.name, &stream_name::policy_topic(self.policy, measurement))
    }

    fn device(self) -> Option<&'a str> {
        Some(self.name)
            .filter(|name| !matches!(*name, "" | DEFAULT) && name.len() <= TEXT_BYTES_MAX)
    }

    fn shorten(self, stream: &str) -> Option<&str> {
        stream.strip_prefix(self.device()?)?.strip_prefix('/')
    }

    /// Returns the stream that `name` means. Adds that of the device to `candidates`, if it exists.
    fn resolve(
        self,
        source: &impl Source,
        name: &str,
        candidates: &mut BTreeSet<String>,
    ) -> Result<String> {
        let require = |name: &str| source.require_name(name).map(|()| name.to_owned());
        if self.device().is_none() {
            return require(name).map_err(Error::of);
        }
        if !self.policy.is_empty() {
            return self.resolve_in_policy(source, name);
        }
        for own in self.streams_of(name) {
            if !exists(source, &own)? {
                continue;
            }
            let is_hidden = !source.is_site() && exists(source, name)?;
            let stream = if is_hidden { require(name) } else { require(&own) };
            candidates.insert(own);
            return stream.map_err(Error::of);
        }
        match require(name) {
            // With a token for the device, a measurement without points is empty and not closed.
            Err(error) if !name.contains('/') && !exists(source, name)? => {
                let own = self.streams_of(name);
                // A writer can use any database, so its name is a natural mistake in a dashboard.
                own.first().and_then(|own| require(own).ok()).ok_or_else(|| {
                    Error::of(format!(
                        "the database {:?} is no device that the token opens; set the database to \
                         the name of the device that writes {name:?}. Otherwise: {error}",
                        self.name
                    ))
                })
            }
            result => result.map_err(Error::of),
        }
    }

    /// Returns the stream of a further retention policy that a measurement or a full name means.
    fn resolve_in_policy(self, source: &impl Source, name: &str) -> Result<String> {
        let mut streams = self.streams_of(name);
        streams.extend(self.shorten(name).into_iter().flat_map(|topic| self.streams_of(topic)));
        for stream in &streams {
            if exists(source, stream)? {
                return source.require_name(stream).map(|()| stream.clone()).map_err(Error::of);
            }
        }
        streams.into_iter().next().ok_or_else(|| "the name of the database is too long".into())
    }
}

/// The default database, and then each of the `devices` that can be a database.
pub(crate) fn names<'a>(devices: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let devices = devices.into_iter().filter_map(|name| Database::new(name, "").device());
    [DEFAULT].into_iter().chain(BTreeSet::from_iter(devices)).collect()
}

/// An ambiguous stream exists, and a closed one does not.
fn exists(source: &impl Source, stream: &str) -> Result<bool> {
    // No stream has such a name, and the keys of an index have a limit.
    if stream.len() > TEXT_BYTES_MAX {
        return Ok(false);
    }
    if source.require_name(stream).is_err() {
        return Ok(source.streams(stream).map_err(Error::of)?.iter().any(|name| name == stream));
    }
    let times = TimeRange::default().millis();
    Ok(!source.groups(stream, &times).map_err(Error::of)?.is_empty()
        || !source.erased(stream, &times).map_err(Error::of)?.is_empty())
}
