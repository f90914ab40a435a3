//! `weft export --to --with-private`: adds the private streams of a site, one after the other.
//!
//! A pass ends the span of each stream, so that only one stream has rows in memory.

use std::{collections::HashMap, time::Duration};

use tokio::time::sleep;

use super::{copy, report_gaps, table::TableSettings, tables::TableSet, tables_of};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    source::{Site, SiteStream},
    store::HistoryStore,
};

pub(super) struct PrivateExport<'a> {
    site: Site,
    store: &'a HistoryStore,
    /// The settings of the ledger's tables.
    settings: &'a TableSettings,
    proofs: bool,
    /// The streams that this run has visited, by the names of their feeds.
    visited: HashMap<String, Visit>,
    output: Output,
}

struct Visit {
    cursor: Option<u64>,
    gaps: usize,
}

impl<'a> PrivateExport<'a> {
    pub(super) fn new(
        site: Site,
        store: &'a HistoryStore,
        settings: &'a TableSettings,
        proofs: bool,
        output: Output,
    ) -> Self {
        Self { site, store, settings, proofs, visited: HashMap::new(), output }
    }

    pub(super) fn gaps(&self) -> usize {
        self.visited.values().map(|visit| visit.gaps).sum()
    }

    /// Makes one pass per `interval`, so new streams join by themselves.
    pub(super) async fn follow(&mut self, interval: Duration) -> Result<!, Failure> {
        loop {
            self.pass(&self.site.streams().await?).await?;
            sleep(interval).await;
        }
    }

    /// Writes the new chunks of `streams`. A gap in one stream does not hold up the others.
    pub(super) async fn pass(&mut self, streams: &[SiteStream]) -> Result<(), Failure> {
        let mut result = Ok(());
        for stream in streams {
            match self.export(stream).await.map_err(|failure| stream.explain(failure)) {
                Err(gap) if gap.exit == Exit::NotFound => result = result.and(Err(gap)),
                exported => exported?,
            }
        }
        result
    }

    async fn export(&mut self, stream: &SiteStream) -> Result<(), Failure> {
        let Self { store, proofs, output, .. } = *self;
        let name = stream.feed.app_id();
        if self.visited.get(&name).is_some_and(|visit| visit.cursor >= Some(stream.chunks)) {
            return Ok(());
        }
        let settings = TableSettings {
            feed: stream.feed.clone(),
            span_ms: None,
            file_rows: None,
            spans_days: true,
            ..self.settings.clone()
        };
        let mut source = self.site.source(stream)?;
        let written = tables_of(&stream.feed, proofs);
        let mut tables = TableSet::open(store, written, &settings, output).await?;
        source.resume(tables.resume()).await?;
        if let Err(failure) = copy(&mut source, None, &mut tables).await {
            return Err(tables.close_after(failure).await);
        }
        let gaps = report_gaps(&Vec::from_iter(tables.coverages()), output);
        self.visited.insert(name, Visit { cursor: tables.resume().cursor, gaps });
        Ok(())
    }
}
