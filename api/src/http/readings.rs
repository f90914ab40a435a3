//! Readings: lists of streams, pages by cursor and by time, series, tables, and range proofs.

use std::time::Duration;

use bytes::Bytes;
use reqwest::{Method, Response};
use serde::Deserialize;
use weft_core::{
    codec::Decode as _,
    count::RangeProof,
    digest::{BodyId, TxId},
    time::Time,
};
use weft_formats::{Decoded, table::CellStyle};
use weft_series::{Selector, SeriesPage};

use super::{NodeClient, SUBMIT_TIMEOUT, id_paging, paging, present, time_parameter};
use crate::{
    ClientError, CountPage, Cursor, FinalReading, MarketPage, NameScope, Page, Reading,
    StreamCount, StreamPage, StreamPattern, TimePage, TimeQuery,
};

/// Longest page of series, in bytes: the most intervals of a page, with a margin.
const SERIES_BYTES_MAX: usize = 256 << 20;

/// Longest wait for the next bytes of a download.
const DOWNLOAD_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Time for the wait of a node, and for 8 MiB over a link of 1 Mbit/s.
const PART_TIMEOUT: Duration = Duration::from_secs(90);

/// Restriction of a query by time to some series. The default restricts nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeriesFilter {
    /// Tags and fields.
    pub selector: Selector,
    /// Whether `last` and `at` apply to each set of tags, in place of the whole stream.
    pub per_series: bool,
}

impl SeriesFilter {
    /// A filter.
    pub const fn new(selector: Selector, per_series: bool) -> Self {
        Self { selector, per_series }
    }

    /// Whether the filter has no effect.
    pub fn is_all(&self) -> bool {
        self.selector.is_all() && !self.per_series
    }

    fn parameters(&self) -> Vec<(&'static str, String)> {
        let mut parameters = selector_parameters(&self.selector);
        parameters.extend(self.per_series.then(|| ("per", "series".to_owned())));
        parameters
    }
}

/// Selection of series and of their intervals. The default selects one interval for each series.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeriesRequest {
    /// Tags and fields.
    pub selector: Selector,
    /// Start of the range, inclusive.
    pub since: Option<Time>,
    /// End of the range, exclusive.
    pub until: Option<Time>,
    /// Length of an interval, such as `15m`, `1h`, `1d` or `1mo`.
    pub every: Option<String>,
    /// Time zone of the intervals, such as `Europe/Berlin` or `+02:00`. Default: UTC.
    pub zone: Option<String>,
    /// As [`TimeQuery::issuer`].
    pub issuer: Option<String>,
    /// [`SeriesPage::next`] of the previous page.
    pub after: Option<String>,
}

/// The bytes of a table that a node is sending.
#[derive(Debug)]
pub struct CsvDownload {
    node: NodeClient,
    response: Response,
}

impl NodeClient {
    /// Returns at most `limit` (1 to 1,000) readings of `stream` after the cursor `after`. `issuer`
    /// is an address or `all`; `None` selects the sensor that the name means. Further members of
    /// the last bundle can exceed the limit.
    pub async fn readings(
        &self,
        stream: &str,
        after: Cursor,
        limit: u16,
        issuer: Option<&str>,
    ) -> Result<Page<Reading>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            readings: Vec<Reading>,
            next: Cursor,
        }
        let mut query = paging(after, limit);
        query.extend(issuer.map(|issuer| ("issuer", issuer.to_owned())));
        query.insert(0, ("stream", stream.to_owned()));
        let node = self.pin_for_paging(after).await?;
        let answer: Answer = node.json(&["v1", "readings"], &query).await?;
        Ok(Page { items: answer.readings, next: answer.next })
    }

    /// Returns a page of the series of a stream or a pattern. A node that builds its index fails
    /// with the code `indexing`.
    pub async fn series(
        &self,
        scope: &NameScope,
        stream: &str,
        request: &SeriesRequest,
    ) -> Result<SeriesPage, ClientError> {
        let mut query = present([
            ("stream", Some(stream.to_owned())),
            ("since", time_parameter(request.since)),
            ("until", time_parameter(request.until)),
            ("every", request.every.clone()),
            ("zone", request.zone.clone()),
            ("issuer", request.issuer.clone()),
            ("owner", scope.owner.clone()),
            ("caller", callers(scope)),
            ("after", request.after.clone()),
        ]);
        query.extend(selector_parameters(&request.selector));
        let query = &query;
        let body = self.fail_over(|node| async move {
            let request = node.get(&["v1", "series"], query).timeout(SUBMIT_TIMEOUT);
            let response = node.accepted(node.answer(request).await?).await?;
            node.read_up_to(response, SERIES_BYTES_MAX).await
        });
        self.parsed(&body.await?)
    }

    /// Starts to download the readings of a stream or a pattern as one wide table, with all columns
    /// if `columns` is empty.
    pub async fn readings_csv(
        &self,
        scope: &NameScope,
        stream: &str,
        query: &TimeQuery,
        filter: &SeriesFilter,
        columns: &[String],
        style: CellStyle,
    ) -> Result<CsvDownload, ClientError> {
        let text = match style {
            CellStyle::Raw => Some("raw".to_owned()),
            CellStyle::Spreadsheet => Some("spreadsheet".to_owned()),
            _ => None,
        };
        let mut parameters = range_parameters(scope, stream, query);
        parameters.extend(filter.parameters());
        parameters.extend(present([("columns", name_list(columns)), ("text", text)]));
        let parameters = &parameters;
        let download = self.fail_over(|node| async move {
            let request =
                node.request(Method::GET, node.route(&["v1", "readings.csv"], parameters));
            let head = async { node.accepted(node.answer(request).await?).await };
            let response = node.unless_silent(head).await?;
            Ok(CsvDownload { node, response })
        });
        download.await
    }

    /// Returns a page of the streams that match `pattern`. `after` is [`StreamPage::next`] of the
    /// previous page.
    pub async fn streams(
        &self,
        pattern: Option<&StreamPattern>,
        after: Option<&str>,
    ) -> Result<StreamPage, ClientError> {
        self.streams_in(&NameScope::default(), pattern, after).await
    }

    /// As [`Self::streams`], with the names resolved in `scope`.
    pub async fn streams_in(
        &self,
        scope: &NameScope,
        pattern: Option<&StreamPattern>,
        after: Option<&str>,
    ) -> Result<StreamPage, ClientError> {
        let query = present([
            ("owner", scope.owner.clone()),
            ("caller", callers(scope)),
            ("pattern", pattern.map(ToString::to_string)),
            ("after", after.map(str::to_owned)),
        ]);
        self.json(&["v1", "streams"], &query).await
    }

    /// Returns a page of the final readings of `stream`, sorted by time.
    pub async fn readings_by_time(
        &self,
        stream: &str,
        query: &TimeQuery,
    ) -> Result<TimePage, ClientError> {
        self.readings_in(&NameScope::default(), stream, query).await
    }

    /// As [`Self::readings_by_time`], with the name resolved in `scope`.
    pub async fn readings_in(
        &self,
        scope: &NameScope,
        stream: &str,
        query: &TimeQuery,
    ) -> Result<TimePage, ClientError> {
        self.readings_of_series(scope, stream, query, &SeriesFilter::default()).await
    }

    /// As [`Self::readings_in`], for the series of `filter`.
    pub async fn readings_of_series(
        &self,
        scope: &NameScope,
        stream: &str,
        query: &TimeQuery,
        filter: &SeriesFilter,
    ) -> Result<TimePage, ClientError> {
        let mut parameters = range_parameters(scope, stream, query);
        let limit = query.limit.map(|limit| limit.to_string());
        parameters.extend(present([("after", query.after.clone()), ("limit", limit)]));
        parameters.extend(filter.parameters());
        let page: TimePage = self.json(&["v1", "readings"], &parameters).await?;
        // A reader may never ask for the tips, and such a page can have other readings.
        if page.resolution.is_none() || !page.ignored.is_empty() {
            Box::pin(self.refuse_outdated()).await?;
        }
        Ok(page)
    }

    /// Gives a reading of a chunk the ledger position of `body`, which has the batch of the chunk.
    /// Fields that the node has pruned or withholds are zero.
    pub async fn locate_reading(
        &self,
        decoded: Decoded,
        stream: &str,
        issuer: &str,
        body: BodyId,
    ) -> Result<FinalReading, ClientError> {
        let known = if_shown(self.body(body).await)?;
        let known = known.as_ref();
        let commit = known.and_then(|tx| tx.fate.commit);
        let record = if commit.is_some() { if_shown(self.commit(commit).await)? } else { None };
        Ok(FinalReading {
            decoded,
            stream: stream.to_owned(),
            issuer: issuer.to_owned(),
            id: known.map_or(TxId::ZERO, |tx| tx.id),
            body,
            cursor: known.map_or(Cursor::START, |tx| tx.position),
            sequence: known.map_or(0, |tx| tx.sequence),
            commit: commit.unwrap_or(0),
            leaf: known.and_then(|tx| tx.fate.leaf).unwrap_or(0),
            committed: record.map_or(0, |record| record.time),
            signature: None,
            sensor: None,
        })
    }

    /// Returns at most `limit` (1 to 1,000) running and ended counts of the account at `issuer`,
    /// after the cursor `after`.
    pub async fn counts(
        &self,
        issuer: &str,
        stream: Option<&str>,
        after: Option<&str>,
        limit: u16,
    ) -> Result<MarketPage<StreamCount>, ClientError> {
        let mut query = id_paging(after, limit);
        query.push(("issuer", issuer.to_owned()));
        query.extend(stream.map(|stream| ("stream", stream.to_owned())));
        let answer: CountPage = self.json(&["v1", "counts"], &query).await?;
        Ok(MarketPage { items: answer.counts, next: answer.next })
    }

    /// Returns the first part of the proof of a span of ledger time, for a verifier that trusts the
    /// committee of the epoch `trust`. The next part begins at the end of its
    /// [`claimed_span`](RangeProof::claimed_span). A missing bound is the widest one that the node
    /// can prove. The part is not verified.
    pub async fn range_part(
        &self,
        issuer: &str,
        stream: &str,
        (since, until): (Option<Time>, Option<Time>),
        trust: u32,
    ) -> Result<RangeProof, ClientError> {
        let mut query = vec![
            ("issuer", issuer.to_owned()),
            ("stream", stream.to_owned()),
            ("trust", trust.to_string()),
        ];
        query.extend(since.map(|time| ("since", time.as_millis().to_string())));
        query.extend(until.map(|time| ("until", time.as_millis().to_string())));
        let bytes =
            self.fetch(|node| node.get(&["v1", "ranges"], &query).timeout(PART_TIMEOUT)).await?;
        RangeProof::from_bytes(&bytes).map_err(|error| self.invalid(format!("proof: {error}")))
    }

    async fn unless_silent<T>(
        &self,
        step: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        tokio::time::timeout(DOWNLOAD_PAUSE_MAX, step).await.unwrap_or_else(|_| {
            let reason = format!("no data for {} s", DOWNLOAD_PAUSE_MAX.as_secs());
            Err(self.unreachable(reason))
        })
    }
}

impl CsvDownload {
    /// Returns the next bytes, or `None` at the end of the table.
    pub async fn next_bytes(&mut self) -> Result<Option<Bytes>, ClientError> {
        let Self { node, response } = self;
        let failed = |error| node.broken(&error);
        node.unless_silent(async { response.chunk().await.map_err(failed) }).await
    }
}

fn selector_parameters(selector: &Selector) -> Vec<(&'static str, String)> {
    let tags = (!selector.tags.is_empty()).then(|| selector.tags.to_string());
    present([("tags", tags), ("fields", name_list(&selector.fields))])
}

/// The inverse of `table::parse_columns`; `None` without a name.
fn name_list(names: &[String]) -> Option<String> {
    let quoted = names.iter().map(|name| format!("\"{}\"", name.replace('"', "\"\"")));
    (!names.is_empty()).then(|| Vec::from_iter(quoted).join(","))
}

/// The parameters that select readings, without those of a page.
fn range_parameters(
    scope: &NameScope,
    stream: &str,
    query: &TimeQuery,
) -> Vec<(&'static str, String)> {
    present([
        ("stream", Some(stream.to_owned())),
        ("order", Some(if query.descending { "desc" } else { "asc" }.to_owned())),
        ("at", time_parameter(query.at)),
        ("since", time_parameter(query.since)),
        ("until", time_parameter(query.until)),
        ("last", query.last.map(|last| last.to_string())),
        ("issuer", query.issuer.clone()),
        ("owner", scope.owner.clone()),
        ("caller", callers(scope)),
    ])
}

fn callers(scope: &NameScope) -> Option<String> {
    (!scope.callers.is_empty()).then(|| scope.callers.join(","))
}

fn if_shown<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(ClientError::Refused(problem)) if !problem.is_transient() => Ok(None),
        answer => answer.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use weft_formats::table;

    use super::*;

    #[test]
    fn a_list_keeps_each_name() {
        let names = ["t (Cel)", "a,b", " a ", "\"", "\",\"", ""].map(str::to_owned);
        assert_eq!(table::parse_columns(&name_list(&names).unwrap()), names);
    }
}
