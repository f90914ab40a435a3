//! Series of a node: summaries per interval, readings by tags and fields, and their table as CSV.

use std::time::Duration;

use bytes::Bytes;
use reqwest::{Method, Response};
use weft_core::time::Time;
use weft_formats::table::CellStyle;
use weft_series::{Selector, SeriesPage};

use super::{
    NodeClient, SUBMIT_TIMEOUT,
    streams::{callers, present, range_parameters, time_parameter},
};
use crate::host::{ClientError, NameScope, TimeQuery};

/// Longest page of series, in bytes: the most intervals of a page, with a margin.
const SERIES_BYTES_MAX: usize = 256 << 20;

/// Longest wait for the next bytes of a download.
const DOWNLOAD_PAUSE_MAX: Duration = Duration::from_secs(60);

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

    pub(super) fn parameters(&self) -> Vec<(&'static str, String)> {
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
    /// Returns a page of the series of a stream or a pattern. An older node answers 404, and a node
    /// that builds its index fails with the code `indexing`.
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
    /// if `columns` is empty. An older node refuses a filter with the code `parameter`.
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

    async fn unless_silent<T>(
        &self,
        step: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        tokio::time::timeout(DOWNLOAD_PAUSE_MAX, step).await.unwrap_or_else(|_| {
            let reason = format!("no data for {} s", DOWNLOAD_PAUSE_MAX.as_secs());
            Err(ClientError::Unreachable { url: self.url().to_owned(), reason })
        })
    }
}

impl CsvDownload {
    /// Returns the next bytes, or `None` at the end of the table.
    pub async fn next_bytes(&mut self) -> Result<Option<Bytes>, ClientError> {
        let Self { node, response } = self;
        let failed = |error| ClientError::transport(node.url(), &error);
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
