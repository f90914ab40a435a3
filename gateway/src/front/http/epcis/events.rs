//! Query routes: events by filter, by id and by EPC, as pages of an `EPCISQueryDocument`.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{Uri, header::LINK},
    response::{IntoResponse as _, Response},
};
use weft_trace::{Entry, Query, find_by_id, query_document};

use super::{Caller, Http, Problem, ProblemKind, ROOT, parameters, unknown_path};
use crate::epcis::Scope;

const PAGE_TOKEN: &str = "nextPageToken";

pub(super) async fn all(
    State(http): State<Arc<Http>>,
    caller: Caller,
    uri: Uri,
) -> Result<Response, Problem> {
    let (scope, query) = parse(&caller, &uri)?;
    page(http, &caller, uri, scope, query).await
}

pub(super) async fn by_epc(
    State(http): State<Arc<Http>>,
    caller: Caller,
    uri: Uri,
) -> Result<Response, Problem> {
    let epc = caller.id.strip_suffix("/events").ok_or_else(unknown_path)?;
    let (scope, query) = parse(&caller, &uri)?;
    page(http, &caller, uri, scope, query.of_epc(epc)?).await
}

/// Returns the event with its error declarations.
pub(super) async fn by_id(
    State(http): State<Arc<Http>>,
    caller: Caller,
    uri: Uri,
) -> Result<Response, Problem> {
    let ((scope, _), id) = (parse(&caller, &uri)?, caller.id.clone());
    let found = caller.company.read(scope, move |view| find_by_id(view, &id)).await??;
    if found.is_empty() {
        let detail =
            format!("unknown event {:?}; check the id, or wait for its capture", caller.id);
        return Err(Problem::new(ProblemKind::NotFound, detail));
    }
    Ok(document(&http, &Vec::from_iter(found.into_iter().map(|(_, entry)| entry))))
}

fn parse(caller: &Caller, uri: &Uri) -> Result<(Scope, Query), Problem> {
    let (mut scope, mut filters) = (caller.scope(), Vec::new());
    for field in parameters::fields(uri) {
        if field.name != "own" {
            filters.push((field.name, field.value));
        } else if parameters::flag(&field)? && scope == Scope::All {
            scope = Scope::Own;
        }
    }
    Ok((scope, Query::parse(filters)?))
}

async fn page(
    http: Arc<Http>,
    caller: &Caller,
    uri: Uri,
    scope: Scope,
    query: Query,
) -> Result<Response, Problem> {
    let response = caller.company.read(scope, move |view| {
        let page = query.run(view)?;
        let link = page.next.map(|token| [(LINK, next_link(&uri, &token))]);
        Ok((link, document(&http, &page.entries)).into_response())
    });
    response.await?
}

/// The link has no host and no scheme, because a proxy can change both.
fn next_link(uri: &Uri, token: &str) -> String {
    let kept = parameters::fields(uri).filter(|field| field.name != PAGE_TOKEN);
    let filters = String::from_iter(kept.flat_map(|field| [field.raw, "&"]));
    format!("<{ROOT}{}?{filters}{PAGE_TOKEN}={token}>; rel=\"next\"", uri.path())
}

fn document(http: &Http, entries: &[Entry]) -> Response {
    let now = http.clock.date(http.clock.now());
    Json(query_document(entries, now.as_millis().cast_signed())).into_response()
}
