//! Streams by name, and final readings by time.

use serde::{Deserialize, de::IgnoredAny};
use weft_core::time::Time;

use super::{NodeClient, SeriesFilter};
use crate::host::{
    ClientError, NameScope, Problem, StreamPage, StreamPattern, TimePage, TimeQuery, codes,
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
        self.streams_in(&NameScope::default(), pattern, after).await
    }

    /// As [`Self::streams`], with the names resolved in `scope`. An older node ignores the scope.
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
        self.json(&["v1", "streams"], &query).await.map_err(|error| self.explain_404(error))
    }

    /// Returns a page of the final readings of `stream`, sorted by time.
    pub async fn readings_by_time(
        &self,
        stream: &str,
        query: &TimeQuery,
    ) -> Result<TimePage, ClientError> {
        self.time_page(&NameScope::default(), stream, query, &SeriesFilter::default()).await
    }

    /// As [`Self::readings_by_time`], with the name resolved in `scope`. At a node that does not
    /// resolve names, the page has the readings of the present signer alone.
    pub async fn readings_in(
        &self,
        scope: &NameScope,
        stream: &str,
        query: &TimeQuery,
    ) -> Result<TimePage, ClientError> {
        self.readings_of_series(scope, stream, query, &SeriesFilter::default()).await
    }

    /// As [`Self::readings_in`], for the series of `filter`. An older node does not apply the
    /// filter, and states that in [`TimePage::ignored`].
    pub async fn readings_of_series(
        &self,
        scope: &NameScope,
        stream: &str,
        query: &TimeQuery,
        filter: &SeriesFilter,
    ) -> Result<TimePage, ClientError> {
        let page = self.time_page(scope, stream, query, filter).await?;
        let is_certain = query.issuer.is_some() || (scope.owner.is_none() && page.issuer_count < 2);
        if page.resolution.is_some() || is_certain {
            return Ok(page);
        }
        let issuer = self.signer_in(scope, stream, &page).await?;
        if issuer.is_none() || issuer == page.issuer {
            return Ok(page);
        }
        let query = TimeQuery { issuer, ..query.clone() };
        self.time_page(&NameScope::default(), stream, &query, filter).await
    }

    /// Applies `scope` in place of an older node, which selects the account that posted first.
    async fn signer_in(
        &self,
        scope: &NameScope,
        stream: &str,
        page: &TimePage,
    ) -> Result<Option<String>, ClientError> {
        let name = stream.split_once('/').map_or("", |(first, _)| first);
        for owner in scope.owner.iter().chain(&scope.callers) {
            let names = match self.names_by(owner).await {
                // A node from before protocol 4 has no Grants.
                Err(error) if error.has_code(codes::NOT_FOUND) => Vec::new(),
                names => names?,
            };
            if let Some(found) = names.iter().find(|one| one.name == name) {
                return Ok(Some(found.signer.text(self.tips().await?.kind)));
            }
        }
        if let Some(owner) = &scope.owner {
            let detail = format!("{owner} has published no device {name:?}; check the name");
            let code = codes::PARAMETER.to_owned();
            return Err(Problem { status: 400, code, detail, retry_after: None }.into());
        }
        let has_posted = |caller: &&String| page.issuers.iter().any(|one| one.issuer == **caller);
        Ok(scope.callers.iter().find(has_posted).cloned())
    }

    async fn time_page(
        &self,
        scope: &NameScope,
        stream: &str,
        query: &TimeQuery,
        filter: &SeriesFilter,
    ) -> Result<TimePage, ClientError> {
        /// A node without a time index ignores the parameters and answers without `more`.
        #[derive(Deserialize)]
        struct Probe {
            more: Option<IgnoredAny>,
        }
        let mut parameters = range_parameters(scope, stream, query);
        let limit = query.limit.map(|limit| limit.to_string());
        parameters.extend(present([("after", query.after.clone()), ("limit", limit)]));
        parameters.extend(filter.parameters());
        let body = self.fetch(|node| node.get(&["v1", "readings"], &parameters)).await;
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

/// The parameters that select readings, without those of a page.
pub(super) fn range_parameters(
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

pub(super) fn time_parameter(time: Option<Time>) -> Option<String> {
    time.map(|time| time_text::format(time, &TimeZone::UTC))
}

pub(super) fn callers(scope: &NameScope) -> Option<String> {
    (!scope.callers.is_empty()).then(|| scope.callers.join(","))
}

/// Omits the parameters without a value.
pub(super) fn present<const N: usize>(
    parameters: [(&'static str, Option<String>); N],
) -> Vec<(&'static str, String)> {
    parameters.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}
