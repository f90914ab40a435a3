//! Admission of connections within the budget of open files, for all listeners of a process.
//!
//! Invariant: protocols without health checks leave an eighth of the connections to HTTP.

use std::time::{Duration, Instant};

use axum::{
    Router,
    extract::Request,
    http::{HeaderValue, header::CONNECTION},
    middleware::{Next, from_fn},
    response::Response,
};
use parking_lot::{Mutex, MutexGuard};
use weft_durable::{FilePermit, OpenFiles};

/// Time for which a refusal is reported, and shortest interval between two warnings in the log.
const REPORT_TIME: Duration = Duration::from_secs(60);

/// Paths that a connection beyond the budget can request.
const PROBE_PATHS: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

/// Connections of this process that found no file.
struct Refusals {
    count: u64,
    last: Option<Instant>,
    logged: Option<Instant>,
}

/// Takes the file of a connection that serves no health checks; `None` if the budget is used up.
pub fn admit_device() -> Option<FilePermit<'static>> {
    admit(OpenFiles::of_process().connections_max() / 8)
}

/// Takes a file unless fewer than `spare` would remain. Counts and logs a refusal.
pub(crate) fn admit(spare: usize) -> Option<FilePermit<'static>> {
    let files = OpenFiles::of_process();
    let permit = files.take_connection(spare);
    if permit.is_none() {
        let mut refusals = refusals();
        refusals.count += 1;
        refusals.last = Some(Instant::now());
        if !is_recent(refusals.logged) {
            refusals.logged = refusals.last;
            tracing::warn!("connections are refused: {}", files.shortage_text());
        }
    }
    permit
}

/// Returns the number of connections that found no file since the start of the process.
pub fn file_refusals() -> u64 {
    refusals().count
}

/// Returns cause and next step if a connection found no file within the last minute.
pub fn file_shortage() -> Option<String> {
    let text = || format!("connections are refused: {}", OpenFiles::of_process().shortage_text());
    is_recent(refusals().last).then(text)
}

/// Restricts `router` to one health check or scrape per connection. `refuse` turns the cause into
/// the response to other requests.
pub fn only_probes(router: Router, refuse: fn(&str) -> Response) -> Router {
    router.layer(from_fn(move |request: Request, next: Next| async move {
        let mut response = if PROBE_PATHS.contains(&request.uri().path()) {
            next.run(request).await
        } else {
            refuse(&OpenFiles::of_process().shortage_text())
        };
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        response
    }))
}

fn refusals() -> MutexGuard<'static, Refusals> {
    static REFUSALS: Mutex<Refusals> = Mutex::new(Refusals { count: 0, last: None, logged: None });
    REFUSALS.lock()
}

fn is_recent(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time.elapsed() < REPORT_TIME)
}
