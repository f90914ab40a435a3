//! Shared answers: one request to the node for all streams of a pattern.
//!
//! Invariant: a stream takes its part of a shared answer only if its own query gives the same.

use std::collections::BTreeMap;

use weft_client::host::{
    ClientError, CsvDownload, SeriesFilter, TimePage, TimeQuery,
    content::table::{CellStyle, parse_columns},
};

use super::{ALL_ISSUERS, Query, is_sealed, retry};
use crate::{Error, Notes};

/// Longest table of the newest readings, in bytes.
const NEWEST_BYTES_MAX: usize = 16 << 20;

/// Formatted times of the newest reading of each series, by stream.
pub type NewestTimes = BTreeMap<String, Vec<String>>;

impl Query {
    /// Whether the node gives this stream the same readings in its answer for a pattern.
    pub(super) async fn is_in_shared_answer(&self) -> bool {
        !self.checks_readings()
            && !self.is_listed_as_sealed()
            && self.summary.as_ref().is_none_or(|it| self.selector.resolves_in_pattern(it))
            && !self
                .private
                .may_open(&self.selector.node, &self.stream, self.selector.signer())
                .await
    }

    /// Whether the list of streams shows a sealed batch as the newest reading.
    pub(super) fn is_listed_as_sealed(&self) -> bool {
        let last = self.summary.as_ref().and_then(|summary| summary.last.as_ref());
        last.is_some_and(|last| is_sealed(&last.decoded))
    }

    /// Whether the list of streams shows that the query has all issuers, and so gives no note.
    pub(super) fn has_only_issuer(&self) -> bool {
        self.summary.as_ref().is_some_and(|summary| {
            let named = self.selector.issuer.as_ref().map(|issuer| issuer.address.as_str());
            summary.issuer_count == 1
                && summary.last.is_some()
                && named.is_none_or(|named| named == ALL_ISSUERS || named == summary.issuer)
        })
    }

    /// Gives the notes and errors of a first page, in place of that page. Returns a page with the
    /// newest reading of the range, unless the list of streams has made a request unnecessary.
    pub async fn report_issuers(&self, notes: Notes) -> Result<Option<TimePage>, Error> {
        if self.has_only_issuer() && !self.is_listed_as_sealed() {
            return Ok(None);
        }
        let newest = TimeQuery { last: Some(1), ..self.selection.clone() };
        let page =
            retry(false, notes, || self.selector.page(self.stream.as_str(), &newest)).await?;
        self.check_issuers(&page, notes)?;
        Ok(Some(page))
    }

    /// Starts the download of the selected readings as a wide table.
    pub async fn download(
        &self,
        columns: &[String],
        style: CellStyle,
    ) -> Result<CsvDownload, ClientError> {
        self.selector.csv(self.stream.as_str(), &self.selection, &self.filter, columns, style).await
    }

    /// `None` after any failure, such as at a node without an index of series. The query of each
    /// stream then reports the cause, or does without the index.
    pub async fn newest_times(&self) -> Option<NewestTimes> {
        let selection = TimeQuery { last: Some(1), ..self.selection.clone() };
        let filter = SeriesFilter::new(self.filter.selector.clone(), true);
        let columns = ["time", "stream"].map(str::to_owned);
        let name = self.stream.as_str();
        let download = self.selector.csv(name, &selection, &filter, &columns, CellStyle::Raw);
        let mut download = download.await.ok()?;
        let mut table = Vec::new();
        while let Some(bytes) = download.next_bytes().await.ok()? {
            table.extend(bytes);
            if table.len() > NEWEST_BYTES_MAX {
                return None;
            }
        }
        let mut times = NewestTimes::new();
        for row in str::from_utf8(&table).ok()?.lines().skip(1) {
            let (time, cell) = row.split_once(',')?;
            // A name without quotes can begin or end with a space.
            let stream =
                if cell.starts_with('"') { parse_columns(cell).pop()? } else { cell.to_owned() };
            times.entry(stream).or_default().push(time.to_owned());
        }
        Some(times)
    }
}
