//! History feed: all commits and transactions in ledger order, for exporters and connectors.
//!
//! Invariant: at most [`READS_MAX`] requests read the store at once, so exports leave the other
//! blocking threads to queries.

mod page;
mod view;

use std::time::Duration;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};
use weft_core::{codec::Encode as _, machine::SubmitRefusal};
use weft_formats::history::{HistoryPage, HistoryPosition};
use weft_routes::{audiences::WHOLE_LEDGER, routes};

use self::{
    page::{PageError, PageRequest},
    view::LedgerPage,
};
use super::Routes;
use crate::api::{
    context::{Api, SharedApi},
    http::{
        ClientProtocol,
        params::Params,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
};

/// Maximum number of requests that read the store. Further requests wait.
pub(crate) const READS_MAX: usize = 4;

/// Longest wait for a new commit.
const WAIT_MAX: Duration = Duration::from_secs(20);

const OCTETS: &str = "application/octet-stream";

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Returns up to 4 MiB of commits and transactions in ledger order, up to the newest
        /// certified commit. Waits up to 20 s for a commit. With `Accept:
        /// application/octet-stream`, the response has the bytes of docs/spec/tables.md. JSON lists
        /// each member of an applied bundle as a transaction of its own, unless the request has
        /// `protocol=8` or the header `weft-protocol: 8`.
        get "/v1/history" => ledger_history, Rule::content(&WHOLE_LEDGER), (
            params(FeedParams),
            responses(
                (
                    status = 200,
                    content(
                        (LedgerPage = "application/json"),
                        (Vec<u8> = "application/octet-stream"),
                    ),
                ),
                (status = 400, body = Problem),
                (status = 404, description = "The next commit is pruned", body = Problem),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct FeedParams {
    /// Position as `COMMIT.LEAF`, such as the `next` of the previous page; valid at every node.
    /// Missing: the page begins with the oldest stored commit.
    after: Option<String>,
    /// Whether the bytes include seals, keys, paths and certificates. Default false.
    proofs: Option<bool>,
}

async fn ledger_history(
    State(api): State<SharedApi>,
    headers: HeaderMap,
    protocol: ClientProtocol,
    Params(params): Params<FeedParams>,
) -> ApiResult<Response> {
    let after = params.after.as_deref().map(str::parse::<HistoryPosition>).transpose();
    let after = after.map_err(|error| Problem::parameter(error.to_string()))?;
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let is_binary = accept.is_some_and(|accept| accept.contains(OCTETS));
    let proofs = is_binary && params.proofs == Some(true);
    let page = api.await_page(after, proofs).await?;
    if is_binary {
        return Ok(([(header::CONTENT_TYPE, OCTETS)], page.to_bytes()).into_response());
    }
    Ok(Json(LedgerPage::of(&page, after, api.genesis.kind, protocol)).into_response())
}

impl Api {
    /// Returns the first page that is not empty, or an empty page after the timeout.
    async fn await_page(
        &self,
        after: Option<HistoryPosition>,
        proofs: bool,
    ) -> ApiResult<HistoryPage> {
        let wait = Duration::from_millis(self.config.request_timeout_ms) * 2 / 3;
        let until = Instant::now() + wait.min(WAIT_MAX);
        let mut progress = self.feed.progress();
        let mut stopping = self.stopping.clone();
        loop {
            if self.status.borrow().sync.is_some() {
                return Err(SubmitRefusal::Behind.into());
            }
            let reached = *progress.borrow_and_update();
            let newest = self
                .feed
                .certificates()
                .borrow()
                .range(..=reached.committed)
                .next_back()
                .map(|(_, certificate)| certificate.clone());
            let last = reached.certified.min(reached.committed);
            let request = PageRequest { after, last, proofs, newest };
            let page = self.read_page(request).await?;
            if !page.commits.is_empty() {
                return Ok(page);
            }
            tokio::select! {
                changed = timeout_at(until, progress.changed()) => {
                    if !matches!(changed, Ok(Ok(()))) {
                        return Ok(page);
                    }
                }
                () = stopping.wait() => return Err(Problem::stopping()),
            }
        }
    }

    async fn read_page(&self, request: PageRequest) -> ApiResult<HistoryPage> {
        let turn = self.history_reads.clone().acquire_owned().await;
        let turn = turn.map_err(|_| Problem::stopping())?;
        let page = self.read(move |store| (request.read(store), turn).0).await?;
        page.map_err(|error| match error {
            PageError::Pruned { .. } => {
                self.pruned_problem(StatusCode::NOT_FOUND, error.to_string())
            }
            PageError::Missing(_) => {
                Problem::new(StatusCode::SERVICE_UNAVAILABLE, "store", error.to_string())
            }
        })
    }
}
