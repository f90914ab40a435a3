//! Queries of a client: lists streams, and reads stored readings, also private ones.

use std::mem;

use weft_api::{FinalReading, StreamPage, StreamSummary, series::SeriesPage};

use super::{Client, internal::read::Rows};
use crate::{
    Error, ErrorKind,
    files::contexts,
    query::{Query, ReadOptions, is_sealed, own_site::OwnSite, sealed_advice},
    signatures::AcceptedDemands,
};

/// The readings of a query, oldest first. It fetches them page by page.
pub struct Readings {
    rows: Rows,
    /// Skipped records of private or paid chunks.
    sealed: u64,
    has_readings: bool,
    has_ended: bool,
}

impl Client {
    /// Lists the streams that match a pattern such as `hall/*`, or all streams.
    pub async fn streams(&self, pattern: Option<&str>) -> Result<Vec<StreamSummary>, Error> {
        let mut streams = Vec::new();
        let keep = |page: StreamPage| {
            streams.extend(page.streams);
            Ok::<_, Error>(())
        };
        self.internal().streams(pattern.unwrap_or("*"), keep).await?;
        Ok(streams)
    }

    /// Reads the final readings of a stream, or of a pattern such as `hall/*`.
    ///
    /// `OWNER/DEVICE/STREAM` selects the device of one owner. A short name means the caller's own
    /// device, or else the oldest published name, or else the only issuer. Otherwise the query
    /// fails with the code `ambiguous`; a pattern omits such a stream, with a note.
    ///
    /// The key of the owner, or one with a Grant, opens a private stream. A query that finds only
    /// readings which it cannot open fails with the code `sealed`. With a login, the site sends its
    /// own private readings in one answer of any size, unless a committee is set.
    pub async fn read(&self, stream: &str, options: &ReadOptions) -> Result<Readings, Error> {
        let rows = self.internal().read(stream, options, None).await?;
        Ok(Readings { rows, sealed: 0, has_readings: false, has_ended: false })
    }

    /// Returns minimum, mean, maximum, sum, count, first and last value of each selected series.
    ///
    /// `every` is the length of an interval, such as `15m`, `1h`, `1d` or `1mo`; without it, each
    /// series has one interval. Names and private streams are as in [`Self::read`]. The result is
    /// complete, so its `next` is `None`. Erased spans of a private stream come as notes.
    pub async fn series(
        &self,
        stream: &str,
        every: Option<&str>,
        options: &ReadOptions,
    ) -> Result<SeriesPage, Error> {
        Ok(self.internal().series(stream, every, options, None).await?.page)
    }

    /// The query of [`Self::read`], before its first request for readings.
    #[doc(hidden)]
    pub async fn query(&self, stream: &str, options: &ReadOptions) -> Result<Query, Error> {
        let mut query =
            Query::new(self.node.clone(), stream, options, self.settings.key.clone()).await?;
        query.private.registry = self.registry_path();
        query.private.accepted =
            self.internal().site().map(|site| std::sync::Arc::new(AcceptedDemands::new(site)));
        query.site = self.internal().site().map(|client| {
            let has_key_of_login = contexts::active().is_ok_and(|it| it.key == self.settings.key);
            OwnSite { client, is_trusted: has_key_of_login && self.settings.committee.is_none() }
        });
        Ok(query)
    }
}

impl Readings {
    /// Returns the next reading, or `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<FinalReading>, Error> {
        while let Some(reading) = self.rows.next().await? {
            if self.rows.query.private.sealed || !is_sealed(&reading.decoded) {
                self.has_readings = true;
                return Ok(Some(reading));
            }
            self.sealed += 1;
        }
        if !mem::replace(&mut self.has_ended, true) {
            self.report_omissions()?;
        }
        Ok(None)
    }

    /// Returns all remaining readings.
    pub async fn collect(mut self) -> Result<Vec<FinalReading>, Error> {
        let mut all = Vec::new();
        while let Some(reading) = self.next().await? {
            all.push(reading);
        }
        Ok(all)
    }

    fn report_omissions(&self) -> Result<(), Error> {
        let Self { rows: Rows { query, merged, notes, .. }, sealed, .. } = self;
        if *sealed > 0 {
            if !self.has_readings {
                let refusal = Error::new(ErrorKind::Refused, "the readings are sealed");
                return Err(refusal.with_code("sealed").next(sealed_advice()));
            }
            notes.note(&format!("note: skipped {sealed} sealed batches; {}", sealed_advice()));
        }
        query.report_pruning(
            merged.pruned_before.filter(|_| query.selection.last.is_none()),
            *notes,
        );
        Ok(())
    }
}
