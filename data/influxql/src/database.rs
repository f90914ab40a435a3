//! Database: finds the streams that the measurements of a statement mean.
//!
//! Each database has all streams. In the database `shop`, the stream `shop/air` is also the
//! measurement `air`, under which the device `shop` has written it.

use std::collections::{BTreeMap, BTreeSet};

use weft_series::{Source, TEXT_BYTES_MAX};

use crate::{
    error::{Error, Result},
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

#[derive(Clone, Copy)]
pub(crate) struct Database<'a>(pub(crate) &'a str);

impl<'a> Database<'a> {
    /// Prefers the database that a statement names. Grafana sends the empty name if it has none.
    pub(crate) fn or_stated(self, stated: Option<&'a str>) -> Self {
        stated.filter(|name| !name.is_empty()).map_or(self, Self)
    }

    /// The streams that match any item of `from`.
    pub(crate) fn find(
        self,
        source: &impl Source,
        from: &'a [Measurement],
    ) -> Result<BTreeSet<NamedStream>> {
        let has_regex = from.iter().any(|it| matches!(it.pattern, Pattern::Regex(_)));
        let streams = if has_regex { source.streams("").map_err(Error::of)? } else { Vec::new() };
        let mut found = BTreeSet::new();
        for Measurement { database, pattern } in from {
            let database = self.or_stated(database.as_deref());
            if let Pattern::Name(name) = pattern {
                let stream = database.resolve(source, name)?;
                found.insert(NamedStream { measurement: name.clone(), stream });
            } else {
                found.extend(database.filter(&streams, |name| pattern.matches(name)));
            }
        }
        Ok(found)
    }

    /// The `streams` whose name matches, each once and sorted. The full names of the device's
    /// streams count only if none of its measurements matches.
    pub(crate) fn filter(
        self,
        streams: &[String],
        matches: impl Fn(&str) -> bool,
    ) -> Vec<NamedStream> {
        let own = streams.iter().filter_map(|stream| Some((self.shorten(stream)?, stream)));
        let mut found = BTreeMap::from_iter(own.filter(|(name, _)| matches(name)));
        let has_own = !found.is_empty();
        for stream in streams.iter().filter(|stream| matches(stream)) {
            if has_own && self.shorten(stream).is_some() {
                continue;
            }
            if prefers_full_name(stream) || !found.contains_key(stream.as_str()) {
                found.insert(stream, stream);
            }
        }
        let named = |(name, stream): (&str, &String)| NamedStream {
            measurement: name.to_owned(),
            stream: stream.clone(),
        };
        found.into_iter().map(named).collect()
    }

    fn device(self) -> Option<&'a str> {
        Some(self.0).filter(|name| !matches!(*name, "" | DEFAULT) && name.len() <= TEXT_BYTES_MAX)
    }

    fn shorten(self, stream: &str) -> Option<&str> {
        stream.strip_prefix(self.device()?)?.strip_prefix('/')
    }

    fn resolve(self, source: &impl Source, name: &str) -> Result<String> {
        let require = |name: &str| source.require_name(name).map(|()| name.to_owned());
        let Some(device) = self.device() else { return require(name).map_err(Error::of) };
        let own = format!("{device}/{name}");
        if exists(source, &own)? && !(prefers_full_name(name) && exists(source, name)?) {
            return require(&own).map_err(Error::of);
        }
        match require(name) {
            // With a token for the device, a measurement without points is empty and not closed.
            Err(error) if !prefers_full_name(name) && !exists(source, name)? => {
                require(&own).map_err(|_| Error::of(error))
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

/// Decides between a stream and a measurement of the same name. Anybody can post to `air` and to
/// `db/shop/air`, and neither may hide the stream `shop/air`.
fn prefers_full_name(name: &str) -> bool {
    name.contains('/')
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
