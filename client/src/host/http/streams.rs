//! Streams by name, and final readings by time.

use serde::{Deserialize, de::IgnoredAny};
use weft_core::time::Time;

use super::NodeClient;
use crate::host::{
    ClientError, Problem, StreamPage, StreamPattern, TimePage, TimeQuery, codes,
    time_text::{self, TimeZone},
};

impl NodeClient {
    /// Returns a page of the streams that match `pattern`. `after` is [`StreamPage::next`] of the
    /// previous page.
    pub async fn streams(
        &self,
        pattern: Option<&StreamPattern>,
        after: Option<&str>,
    ) -> Result<StreamPage, ClientError> {
        let query = present([
            ("pattern", pattern.map(ToString::to_string)),
            ("after", after.map(str::to_owned)),
        ]);
        self.json(&["v1", "streams"], &query).await.map_err(|error| self.explain_404(error))
    }

    /// Returns a page of the final readings of `stream`, sorted by time.
    pub async fn readings_by_time(
        &self,
        stream: &str,
        query: &TimeQuery,
    ) -> Result<TimePage, ClientError> {
        /// A node without a time index ignores the parameters and answers without `more`.
        #[derive(Deserialize)]
        struct Probe {
            more: Option<IgnoredAny>,
        }
        let time = |time: Option<Time>| time.map(|time| time_text::format(time, &TimeZone::UTC));
        let query = present([
            ("stream", Some(stream.to_owned())),
            ("order", Some(if query.descending { "desc" } else { "asc" }.to_owned())),
            ("at", time(query.at)),
            ("since", time(query.since)),
            ("until", time(query.until)),
            ("last", query.last.map(|last| last.to_string())),
            ("issuer", query.issuer.clone()),
            ("after", query.after.clone()),
            ("limit", query.limit.map(|limit| limit.to_string())),
        ]);
        let body = self.fetch(|node| node.get(&["v1", "readings"], &query)).await;
        let body = body.map_err(|error| self.explain_404(error))?;
        self.parsed(&body).map_err(|error| match self.parsed(&body) {
            Ok(Probe { more: None }) => self.without_index(),
            _ => error,
        })
    }

    fn explain_404(&self, error: ClientError) -> ClientError {
        let is_unknown_path = error.has_code(codes::NOT_FOUND);
        if is_unknown_path { self.without_index() } else { error }
    }

    fn without_index(&self) -> ClientError {
        let detail = format!(
            "the node at {} has no time index; upgrade the node to the version of this program",
            self.url()
        );
        Problem { status: 400, code: "no_index".to_owned(), detail, retry_after: None }.into()
    }
}

/// Omits the parameters without a value.
fn present<const N: usize>(
    parameters: [(&'static str, Option<String>); N],
) -> Vec<(&'static str, String)> {
    parameters.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}
