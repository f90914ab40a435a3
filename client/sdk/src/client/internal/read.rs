//! Internal queries: readings, series, streams and range proofs, with the details for their tables.
//!
//! A `committee` is a file against which the query verifies each reading.

use std::{path::Path, time::Duration};

use weft_api::{FinalReading, StreamFilter, StreamPage, TimeQuery, series::SeriesPage};
use weft_core::epoch::Trust;
use weft_readings::trusted;
use weft_report::ReportOptions;
use weft_site_api::{api::SiteReading, reports::ReportContext, rows::SiteRow};
use weft_text::{
    argument::{SINCE, parse_positional},
    parse::wildcard_filter,
};

use super::Internal;
use crate::{
    Error, ErrorKind, Notes, ReadOptions, VerifiedRange,
    counts::{
        StampSource, download,
        report::{self, PendingReport, ReportFile},
    },
    private::SharedPlace,
    query::{MergedQuery, Query, Selector},
};

/// Longest wait for a certified state while the owner of a stream is away, and may have been the
/// only validator. A ledger at rest commits three times in 8 s.
const AWAY_PATIENCE: Duration = Duration::from_secs(8);

/// The rows of a query, oldest first. A sealed batch that the key cannot open is a row too.
pub struct Rows {
    pub(in crate::client) query: Query,
    pub(in crate::client) merged: MergedQuery,
    pub(in crate::client) notes: Notes,
    oldest_ms: Option<u64>,
    count: usize,
}

/// The series of a stream or a pattern.
pub struct SeriesTable {
    pub page: SeriesPage,
    pub is_pattern: bool,
}

/// A range proof, with its statement.
pub struct RangeFile {
    pub bytes: Vec<u8>,
    pub range: VerifiedRange,
    /// The epoch of the committee that a verifier must trust.
    pub epoch: u32,
}

impl Internal<'_> {
    /// Passes each page of the streams with `pattern` to `visit`.
    pub async fn streams<E: From<Error>>(
        &self,
        pattern: &str,
        mut visit: impl FnMut(StreamPage) -> Result<(), E>,
    ) -> Result<(), E> {
        let client = self.client;
        let selector = Selector::new(&client.node, pattern, None, client.key()).await?;
        let pattern = parse_positional("pattern", &selector.name, str::parse::<StreamFilter>)?;
        let mut after = None::<String>;
        loop {
            let page = selector.streams(&pattern, after.as_deref(), client.notes).await?;
            after = page.more.then(|| page.next.clone());
            visit(page)?;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// The query behind [`Self::read`] and [`Self::series`], for an export that selects its source.
    pub async fn query(
        &self,
        stream: &str,
        options: &ReadOptions,
        committee: Option<&Path>,
    ) -> Result<Query, Error> {
        let query = self.client.query(stream, options).await?.with_proofs(committee).await?;
        self.note_unproved(stream, &query).await;
        Ok(query)
    }

    pub async fn read(
        &self,
        stream: &str,
        options: &ReadOptions,
        committee: Option<&Path>,
    ) -> Result<Rows, Error> {
        self.rows(self.query(stream, options, committee).await?).await
    }

    /// As [`Self::read`], with the readings that the user's site has not proved yet.
    pub async fn read_live(&self, stream: &str, options: &ReadOptions) -> Result<Rows, Error> {
        let mut query = self.client.query(stream, options).await?;
        query.with_unproved = true;
        self.note_unproved(stream, &query).await;
        self.rows(query).await
    }

    async fn rows(&self, mut query: Query) -> Result<Rows, Error> {
        let notes = self.client.notes;
        if query.selection.at.is_some() {
            query.selection.last.get_or_insert(1);
        }
        let merged = MergedQuery::open(&query, notes).await?;
        Ok(Rows { query, merged, notes, oldest_ms: None, count: 0 })
    }

    pub async fn series(
        &self,
        stream: &str,
        every: Option<&str>,
        options: &ReadOptions,
        committee: Option<&Path>,
    ) -> Result<SeriesTable, Error> {
        let notes = self.client.notes;
        let query = self.query(stream, options, committee).await?;
        let page = query.summarise(every, notes).await?;
        query.report_pruning(page.pruned_before, notes);
        Ok(SeriesTable { page, is_pattern: wildcard_filter(query.stream.as_str()).is_some() })
    }

    pub async fn range_proof(
        &self,
        stream: &str,
        options: &ReadOptions,
        committee: Option<&Path>,
        patience: Duration,
    ) -> Result<RangeFile, Error> {
        let (query, trust) = self.proof_query(stream, options, committee).await?;
        let (bytes, range) = download::file(&query, &trust, patience, self.client.notes).await?;
        Ok(RangeFile { bytes, range, epoch: trust.config.number })
    }

    /// The report of a stream. The bounds in `selection` are measurement times.
    pub async fn report(
        &self,
        stream: &str,
        selection: &ReadOptions,
        committee: Option<&Path>,
        options: ReportOptions,
    ) -> Result<ReportFile, Error> {
        let site = self.site();
        let stamps = site.as_ref().map(|site| site as &dyn StampSource);
        let pending =
            self.begin_report(stream, None, selection, committee, options, stamps).await?;
        let mut context = ReportContext::default();
        if let Some(site) = site {
            // The proof holds without them, also for a login that may not read them.
            match site.post(&["reports", "context"], &pending.subject).await {
                Ok(answer) => context = answer,
                Err(error) => self.client.notes.note(&format!(
                    "note: the report lacks the names and the journal of your site: {}",
                    error.cause()
                )),
            }
        }
        Box::pin(pending.write(context)).await
    }

    /// The first step of [`Self::report`]. With a `place`, the stream is `OWNER/DEVICE/STREAM`,
    /// which a partner shares there.
    pub async fn begin_report(
        &self,
        stream: &str,
        place: Option<SharedPlace>,
        selection: &ReadOptions,
        committee: Option<&Path>,
        mut options: ReportOptions,
        stamps: Option<&dyn StampSource>,
    ) -> Result<PendingReport, Error> {
        let (mut query, trust) = self.proof_query(stream, selection, committee).await?;
        let away = match &place {
            Some(place) => place.away.clone(),
            None => query.site_with_copy().await.map(|(_, partner)| partner),
        };
        query.private.place = place;
        // Public readings need no owner, so the attempt is worth a moment.
        if away.is_some() {
            options.patience = options.patience.min(AWAY_PATIENCE);
        }
        let pending = report::begin(&query, trust, options, stamps, self.client.notes);
        match (Box::pin(pending).await, away) {
            (Err(error), Some(partner))
                if matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::Refused) =>
            {
                let cause = format!("{partner} is away, and a report needs the proof of its site");
                Err(Error::new(ErrorKind::Unreachable, cause).next(
                    "retry when that site is back; charts and exports use your copy meanwhile",
                ))
            }
            (pending, _) => pending,
        }
    }

    /// Sends the readings that wait at a site. Returns the query and the trusted committee.
    async fn proof_query(
        &self,
        stream: &str,
        options: &ReadOptions,
        committee: Option<&Path>,
    ) -> Result<(Query, Trust), Error> {
        self.flush_site().await;
        let mut client = self.client.clone();
        if let Some(file) = committee {
            client.node = client.node.with_committee_file(Some(file.to_owned()));
        }
        let query = client.query(stream, options).await?;
        let trust = trusted::select_or_genesis(&client.node, None).await?;
        Ok((query, trust))
    }
}

impl Rows {
    pub const fn is_pattern(&self) -> bool {
        self.merged.is_pattern
    }

    /// Whether the rows can have readings that are not proved yet.
    pub const fn is_live(&self) -> bool {
        self.query.with_unproved && self.merged.has_site_streams()
    }

    /// Whether an unproved row so far can stay unproved: in a copy, or after a restore.
    pub fn can_stay_unproved(&self) -> bool {
        self.merged.can_stay_unproved()
    }

    /// As [`Self::next`], with the mark of a reading that is not proved yet.
    pub async fn next_live(&mut self) -> Result<Option<SiteReading>, Error> {
        let row = self.merged.next_row(self.notes).await?;
        Ok(row.map(|SiteRow { decoded, stream, proved, .. }| SiteReading {
            decoded,
            stream,
            proved,
        }))
    }

    pub async fn next(&mut self) -> Result<Option<FinalReading>, Error> {
        let Some(row) = self.merged.next_reading(self.notes).await? else { return Ok(None) };
        self.oldest_ms.get_or_insert(row.decoded.time);
        self.count += 1;
        Ok(Some(row))
    }

    /// Returns the number of rows, after a note on pruned ones. Fails if none precedes `at`.
    pub fn finish(self) -> Result<usize, Error> {
        let Self { query, merged, notes, oldest_ms, count } = self;
        let TimeQuery { at, since, last, .. } = query.selection;
        let has_all = last.is_some_and(|last| last as usize <= count / merged.stream_count());
        let start = match oldest_ms {
            Some(oldest) if has_all => oldest,
            _ => since.unwrap_or_default().as_millis(),
        };
        if let Some(before) = merged.pruned_before.filter(|before| start < *before) {
            notes.note(&format!("note: {}", query.describe_pruning(before)));
        }
        if count == 0
            && let Some(at) = at
        {
            let cause = format!("no reading at or before {}", query.format(at.as_millis()));
            return Err(Error::new(ErrorKind::NotFound, cause)
                .next(format!("select later readings with {SINCE}")));
        }
        Ok(count)
    }
}
