//! Steps of an agreement: pages of final steps, with a long poll.
//!
//! Invariant: a page begins with the requested step and has no gap.

use std::time::Duration;

use axum::{Json, extract::State, http::StatusCode};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};
use weft_core::{digest::BodyId, units::CommitIndex};
use weft_routes::{audiences::WHOLE_LEDGER, routes};

use super::{StepView, no_agreement};
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::{SharedApi, ledger_state::LedgerState},
    http::{
        params::{LIMIT_DEFAULT, LIMIT_MAX, Params, Segment, positive},
        problem::ApiResult,
    },
    middleware::classes::Rule,
    routes::Routes,
};

/// Length of the encoded steps after which a page ends, in bytes.
const PAGE_BYTES_MAX: usize = 512 * 1024;

/// Steps per read of the store. A step can have 40 KiB.
const STEPS_PER_READ: usize = 16;

/// Time after which a missing step counts as pruned. While a commit is written, a read can find the
/// new agreement before its step.
const WRITE_TIME: Duration = Duration::from_millis(200);

pub(super) fn routes() -> Routes {
    routes! {
        tag "agreements";

        /// Lists the steps of an agreement whose commits are certified.
        get "/v1/agreements/{id}/steps" => steps, Rule::content(&WHOLE_LEDGER), (
            params(StepParams, ("id" = String, Path)),
            responses(
                (status = 200, body = StepPage),
                (status = 400, body = Problem),
                (status = 404, description = "Unknown, or the step is `pruned`", body = Problem),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct StepParams {
    /// Number of the first step. Default 0, the proposal.
    from: Option<u64>,
    /// Maximum number of steps, 1 to 1,000. Default 100.
    limit: Option<String>,
    /// Longest wait for the first step, in ms. The node waits for some 20 s at most. Default 0.
    wait: Option<u64>,
}

/// Page of steps.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct StepPage {
    /// Steps in ascending order. The page can end before the limit.
    steps: Vec<StepView>,
    /// The value of `from` for the next page.
    next: u64,
    /// Whether the agreement has ended, and no step follows this page.
    ended: bool,
}

/// Reason why the store has no page.
enum NoPage {
    Unknown,
    /// The step was pruned or replaced by a snapshot. Has the number of the next available step.
    Pruned(u64),
}

async fn steps(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
    Params(params): Params<StepParams>,
) -> ApiResult<Json<StepPage>> {
    let from = params.from.unwrap_or(0);
    let limit = positive("limit", params.limit.as_deref(), LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    let wait = Duration::from_millis(params.wait.unwrap_or(0).min(api.config.submit_timeout_ms));
    let until = Instant::now() + wait;
    let mut progress = api.feed.progress();
    let mut stop = api.stopping.clone();
    loop {
        let certified = progress.borrow().certified;
        let read = || api.read_ledger(move |ledger| read_page(ledger, &id, from, limit, certified));
        let mut page = read().await?;
        if matches!(page, Err(NoPage::Pruned(_))) {
            sleep(WRITE_TIME).await;
            page = read().await?;
        }
        let page = page.map_err(|cause| match cause {
            NoPage::Unknown => no_agreement(&id),
            NoPage::Pruned(next) => {
                let detail = format!(
                    "step {from} of agreement {id} is pruned at this node, which continues with \
                     step {next}; ask an archive node"
                );
                api.pruned_problem(StatusCode::NOT_FOUND, detail)
            }
        })?;
        if page.ended || !page.steps.is_empty() || Instant::now() >= until {
            return Ok(Json(page));
        }
        let has_progress = tokio::select! {
            () = stop.wait() => false,
            reached = timeout_at(until, progress.wait_for(|now| now.certified > certified)) => {
                matches!(reached, Ok(Ok(_)))
            }
        };
        if !has_progress {
            return Ok(Json(page));
        }
    }
}

fn read_page(
    LedgerState { archive, kind, .. }: LedgerState<'_>,
    id: &BodyId,
    from: u64,
    limit: usize,
    certified: CommitIndex,
) -> Result<StepPage, NoPage> {
    // The object is read first: each step that it counts is then stored or pruned.
    let agreement = archive.agreement(id);
    let stored_from = |number| archive.steps(id, number, 1).pop().map(|(number, _)| number);
    let available = stored_from(from).or_else(|| agreement.as_ref().map(|one| one.steps));
    match available {
        Some(next) if next > from => return Err(NoPage::Pruned(next)),
        None if stored_from(0).is_none() => return Err(NoPage::Unknown),
        _ => {}
    }
    let mut steps = Vec::new();
    let mut next = from;
    let mut bytes = 0;
    'page: loop {
        let found = archive.steps(id, next, STEPS_PER_READ.min(limit));
        for (number, step) in &found {
            let is_full = steps.len() == limit || bytes >= PAGE_BYTES_MAX;
            if is_full || *number != next || step.commit > certified {
                break 'page;
            }
            let view = StepView::of(archive, id, next, step, kind);
            next += 1;
            bytes += view.encoded_bytes();
            steps.push(view);
        }
        if found.len() < STEPS_PER_READ {
            break;
        }
    }
    let ended = match agreement {
        Some(agreement) => agreement.has_ended() && next >= agreement.steps,
        None => stored_from(next).is_none(),
    };
    Ok(StepPage { steps, next, ended })
}
