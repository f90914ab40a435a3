//! Summaries of series per interval: from the index of a node, or else from the readings.
//!
//! Invariant: `weft-series` calculates both, so the place of the calculation changes no result.

use std::collections::BTreeSet;

use weft_api::{
    FinalReading, SeriesRequest, codes,
    series::{Intervals, RunningSeries, SeriesPage, SeriesQuery},
};
use weft_core::{time::Time, tx::StreamName};
use weft_text::argument::{AT, EVERY, LAST, SINCE, UNTIL};

use super::{
    MergedQuery, PAGE_READINGS, Query, is_sealed, own_site::SiteRows, retry, sealed_advice,
};
use crate::{Error, ErrorKind, Notes};

/// Maximum number of intervals of all streams of a query.
const INTERVALS_MAX: usize = 2_000_000;

/// Codes of a node that can have readings but no series. Its readings also explain a bad name.
const WITHOUT_SERIES: [&str; 4] =
    [codes::NOT_FOUND, codes::INDEXING, codes::FORBIDDEN, codes::AMBIGUOUS];

/// A query for summaries, and the results so far.
struct Summaries {
    query: SeriesQuery,
    /// `None` if the node must not or cannot calculate.
    request: Option<SeriesRequest>,
    result: SeriesPage,
    intervals: usize,
    /// Number of streams with sealed batches that the user cannot open.
    sealed: usize,
    notes: Notes,
}

impl Query {
    /// The series, range and intervals. `every` is a length such as `1h`.
    pub fn series_query(&self, every: Option<&str>) -> Result<SeriesQuery, Error> {
        let selection = &self.selection;
        if selection.last.is_some() || selection.at.is_some() {
            let cause = format!("a summary covers a range of time, and takes no {LAST} or {AT}");
            return Err(Error::usage(cause).next(format!("select it with {SINCE} and {UNTIL}")));
        }
        let every = every.map(str::parse).transpose();
        let every = every.map_err(|error| Error::usage(error).during(EVERY))?;
        let start = selection.since.map_or(0, Time::as_millis);
        let end = selection.until.map_or(u64::MAX, Time::as_millis);
        let intervals = every.map(|every| Intervals::new(every, self.zone.clone()));
        Ok(SeriesQuery::new(self.filter.selector.clone(), start..end, intervals))
    }

    /// Summarises the selected series of all streams. The result is one complete page.
    pub async fn summarise(&self, every: Option<&str>, notes: Notes) -> Result<SeriesPage, Error> {
        let mut summaries = Summaries {
            query: self.series_query(every)?,
            request: self.series_request(every),
            result: SeriesPage::default(),
            intervals: 0,
            sealed: 0,
            notes,
        };
        let mut merged = MergedQuery::open_with(self, false, notes).await?;
        if let Some(site) = merged.site.take() {
            let (_, rows) = *site;
            Box::pin(summaries.add_from_site(self, rows)).await?;
        }
        let mut shared = Vec::new();
        let mut single = Vec::new();
        for query in merged.queries() {
            let is_shared = merged.is_pattern && query.is_in_shared_answer().await;
            if is_shared { shared.push(query) } else { single.push(query) }
        }
        if !shared.is_empty() && !summaries.add_from_index(self, &shared).await? {
            single.append(&mut shared);
        }
        for query in single {
            summaries.add_stream(query).await?;
        }
        summaries.finish(self)
    }

    /// Reports the parts of the range that `page` lacks.
    pub fn report_gaps(&self, page: &SeriesPage, notes: Notes) {
        for span in &page.erased {
            let [since, until] = [span.since, span.until].map(|time| self.format(time));
            let stream = &span.stream;
            notes.note(&format!("note: the owner erased {stream} from {since} until {until}"));
        }
        for stream in &page.truncated {
            notes.note(&format!(
                "note: {stream} exceeds a limit of series or fields, so some of them are missing"
            ));
        }
    }

    /// `None` with proofs, and for a zone that has no name.
    pub(crate) fn series_request(&self, every: Option<&str>) -> Option<SeriesRequest> {
        let mut request = SeriesRequest::default();
        request.selector = self.filter.selector.clone();
        request.since = self.selection.since;
        request.until = self.selection.until;
        request.every = every.map(str::to_owned);
        if every.is_some() {
            request.zone = Some(self.zone.iana_name()?.to_owned());
        }
        (!self.checks_readings()).then_some(request)
    }
}

impl Summaries {
    async fn add_stream(&mut self, query: &Query) -> Result<(), Error> {
        if !query.checks_readings() && self.add_private(query).await? {
            return Ok(());
        }
        if self.add_from_index(query, &[query]).await? {
            return Ok(());
        }
        let mut running = RunningSeries::new(self.query.clone(), query.stream.as_str());
        let mut query = query.clone();
        query.selection.limit = Some(PAGE_READINGS);
        let mut has_sealed = false;
        while let Some(page) = query.next_page(self.notes).await? {
            self.result.pruned_before = self.result.pruned_before.max(page.pruned_before);
            for reading in &page.readings {
                has_sealed |= is_sealed(&reading.decoded);
                running.add(&reading.decoded).map_err(Error::usage)?;
            }
        }
        self.sealed += usize::from(has_sealed);
        self.add_page(running.finish())
    }

    /// Reads one stream at a time, so that the limit of intervals also bounds the memory.
    async fn add_from_site(&mut self, whole: &Query, rows: SiteRows) -> Result<(), Error> {
        let names = rows.streams.clone();
        let mut only = if names.len() == 1 { Some(rows) } else { None };
        for name in names {
            let stream = StreamName::parse(&name).map_err(Error::failed)?;
            let query = Query { stream, ..whole.clone() };
            let rows = match only.take() {
                Some(rows) => Some(rows),
                None => SiteRows::open(&query, false, Notes::NONE).await?,
            };
            let Some(rows) = rows else {
                self.add_stream(&query).await?;
                continue;
            };
            let mut running = RunningSeries::new(self.query.clone(), &name);
            rows.summarise(&query, &mut running, self.notes).await?;
            self.add_page(running.finish())?;
        }
        Ok(())
    }

    /// Returns false unless the stream is bought, or is private and open to the user.
    async fn add_private(&mut self, query: &Query) -> Result<bool, Error> {
        let Query { private, selector, stream, selection, .. } = query;
        let chunks = private.chunks(&selector.node, stream, selection, self.notes).await?;
        let mut running = RunningSeries::new(self.query.clone(), stream.as_str());
        let Some(mut chunks) = chunks else {
            let bought = private.bought(&selector.node, stream, selection).await?;
            let Some(bought) = bought else { return Ok(false) };
            bought.read(self.notes, |_, decoded, _| running.add(&decoded).map_err(Error::usage))?;
            return self.add_page(running.finish()).map(|()| true);
        };
        while let Some((_, readings)) = chunks.next().await? {
            for decoded in readings.iter().flat_map(|reading| reading.decode()) {
                running.add(&decoded).map_err(Error::usage)?;
            }
        }
        let issuer = chunks.issuer().text(selector.node.kind().await?);
        let add = |reading: FinalReading| running.add(&reading.decoded).map_err(Error::usage);
        Box::pin(query.visit_public_parts(chunks.device, &issuer, self.notes, add)).await?;
        self.add_page(running.finish()).map(|()| true)
    }

    /// Adds the series of `streams`, which the name of `whole` covers. Returns false, and adds
    /// nothing, if the node cannot calculate them.
    async fn add_from_index(&mut self, whole: &Query, streams: &[&Query]) -> Result<bool, Error> {
        let Some(mut request) = self.request.clone() else { return Ok(false) };
        let names = BTreeSet::from_iter(streams.iter().map(|query| query.stream.as_str()));
        loop {
            let has_begun = request.after.is_some();
            let fetch = || async {
                match whole.selector.series(whole.stream.as_str(), &request).await {
                    Err(error)
                        if !has_begun && WITHOUT_SERIES.iter().any(|code| error.has_code(code)) =>
                    {
                        Ok(None)
                    }
                    page => page.map(Some),
                }
            };
            let Some(mut page) = retry(has_begun, self.notes, fetch).await? else {
                return Ok(false);
            };
            request.after = page.next.take();
            page.series.retain(|series| names.contains(series.stream.as_str()));
            page.truncated.retain(|stream| names.contains(stream.as_str()));
            page.erased.retain(|span| names.contains(span.stream.as_str()));
            self.add_page(page)?;
            if request.after.is_none() {
                break;
            }
        }
        for query in streams {
            let newest =
                query.report_issuers(self.notes).await?.and_then(|mut it| it.readings.pop());
            self.sealed += usize::from(newest.is_some_and(|it| is_sealed(&it.decoded)));
        }
        Ok(true)
    }

    fn add_page(&mut self, page: SeriesPage) -> Result<(), Error> {
        self.intervals += page.series.iter().map(|series| series.intervals.len()).sum::<usize>();
        if self.intervals > INTERVALS_MAX {
            return Err(Error::usage(format!(
                "the series have more than {INTERVALS_MAX} intervals"
            ))
            .next("select longer intervals, a shorter range, or fewer streams and fields"));
        }
        let result = &mut self.result;
        result.series.extend(page.series);
        result.truncated.extend(page.truncated);
        result.erased.extend(page.erased);
        result.pruned_before = result.pruned_before.max(page.pruned_before);
        Ok(())
    }

    fn finish(self, query: &Query) -> Result<SeriesPage, Error> {
        let Self { mut result, sealed, notes, .. } = self;
        if sealed > 0 && result.series.is_empty() {
            let refusal = Error::new(ErrorKind::Refused, "the readings are sealed");
            return Err(refusal.with_code("sealed").next(sealed_advice()));
        }
        if sealed > 0 {
            let advice = sealed_advice();
            notes.note(&format!("note: skipped the sealed batches of {sealed} streams; {advice}"));
        }
        result.series.sort_by(|one, other| one.stream.cmp(&other.stream));
        query.report_gaps(&result, notes);
        Ok(result)
    }
}
