//! Rest: wakes the node of a site for the requests that need the present ledger time.
//!
//! Clients judge the age of the newest commit by the status, and wait for a later one by asking
//! again. The parts of a site know that their node rests, so their polls leave it asleep.

use axum::{
    extract::{MatchedPath, Request, State},
    middleware::Next,
    response::Response,
};

use crate::api::context::SharedApi;

/// Marks a request that a site passes on, and that none of its own parts has made.
#[derive(Clone, Copy, Debug)]
pub struct ForeignRequest;

/// The need of a request at a node that rests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    Nothing,
    /// Further commits at the usual rate.
    Commits,
    /// A commit with the present time, before the answer.
    CurrentTime,
}

impl Need {
    fn of(route: &str, is_foreign: bool) -> Self {
        match route {
            "/v1/status" | "/v1/network" if is_foreign => Self::CurrentTime,
            // A state proof shows the state at the time of its commit.
            "/v1/ranges" | "/v1/proofs/reading/{id}" => Self::CurrentTime,
            _ if route.starts_with("/v1/proofs/objects/") => Self::CurrentTime,
            // Each payment asks for this commit, and must not wait.
            "/v1/commits/latest" => Self::Commits,
            _ => Self::Nothing,
        }
    }
}

/// Passes a request on, once the node has what the request needs.
pub(crate) async fn wake(State(api): State<SharedApi>, request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let is_foreign = request.extensions().get::<ForeignRequest>().is_some();
    match Need::of(route, is_foreign) {
        Need::Nothing => {}
        Need::Commits => api.wake(),
        Need::CurrentTime => api.await_current_time().await,
    }
    next.run(request).await
}
