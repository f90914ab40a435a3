//! Database: finds the streams that the measurements of a statement mean.
//!
//! Each database has all streams. In the database `shop`, the stream `shop/air` is also the
//! measurement `air`, under which the device `shop` has written it.
//!
//! At a site, patterns and lists then see only the measurements of the device, as in InfluxDB.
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
pub(crate) struct Database<'a>(pub(crate) &'a str);

impl<'a> Database<'a> {
    /// Prefers the database that a statement names. Grafana sends the empty name if it has none.
    pub(crate) fn or_stated(self, stated: Option<&'a str>) -> Self {
        stated.filter(|name| !name.is_empty()).map_or(self, Self)
    }

    /// The streams that match any item of `from`.
    pub(crate) fn find(self, source: &impl Source, from: &'a [Measurement]) -> Result<Selection> {
        let has_regex = from.iter().any(|it| matches!(it.pattern, Pattern::Regex(_)));
        let streams = if has_regex { source.streams("").map_err(Error::of)? } else { Vec::new() };
        let mut selection = Selection::default();
        for Measurement { database, pattern } in from {
            let database = self.or_stated(database.as_deref());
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
    pub(crate) fn filter(
        self,
        source: &impl Source,
        streams: &[String],
        matches: impl Fn(&str) -> bool,
    ) -> Result<Vec<NamedStream>> {
        let named = |name: &String| NamedStream { measurement: name.clone(), stream: name.clone() };
        let found = Vec::from_iter(streams.iter().filter(|stream| matches(stream)).map(named));
        let is_separate = source.is_site() && streams.iter().any(|it| self.shorten(it).is_some());
        if found.is_empty() || is_separate {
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
            let measurement = self.long_name(source, stream)?.unwrap_or_else(|| topic.to_owned());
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
        let is_its =
            |name: &&str| stream_name::candidates(self.0, name).iter().any(|it| it == stream);
        Ok(starts.find(is_its).map(str::to_owned))
    }

    fn device(self) -> Option<&'a str> {
        Some(self.0).filter(|name| !matches!(*name, "" | DEFAULT) && name.len() <= TEXT_BYTES_MAX)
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
        let Some(device) = self.device() else { return require(name).map_err(Error::of) };
        for own in stream_name::candidates(device, name) {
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
                let own = stream_name::candidates(device, name);
                own.first().and_then(|own| require(own).ok()).ok_or_else(|| Error::of(error))
            }
            result => result.map_err(Error::of),
        }
    }
}

/// The default database, and then the first level of each stream that has several.
pub(crate) fn names(streams: &[String]) -> impl Iterator<Item = &str> {
    let devices = streams.iter().filter_map(|it| Database(it.split_once('/')?.0).device());
    [DEFAULT].into_iter().chain(BTreeSet::from_iter(devices))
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
