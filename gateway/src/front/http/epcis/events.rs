//! Query routes: events by filter, by id and by EPC, as pages of an `EPCISQueryDocument`.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{Uri, header::LINK},
    response::{IntoResponse as _, Response},
};
use weft_trace::{Entry, Query, find_by_id, query_document};

use super::{Caller, Http, Problem, ProblemKind, ROOT, hold_until_read, parameters, unknown_path};
use crate::epcis::Scope;

const PAGE_TOKEN: &str = "nextPageToken";

/// Maximum length of the header with warnings, in bytes. Proxies refuse long headers.
const WARNING_BYTES_MAX: usize = 1_000;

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
    let (scope, _) = parse(&caller, &uri)?;
    let id = caller.id.clone();
    let warning = warning_header(&caller, &scope).await?;
    let permit = caller.company.budget.response().await;
    let found = caller.company.read(scope, move |view| {
        let entries = Vec::from_iter(find_by_id(view, &id)?.into_iter().map(|(_, entry)| entry));
        Ok::<_, Problem>((!entries.is_empty()).then(|| document(&http, &entries)))
    });
    let Some(found) = found.await?? else {
        let detail =
            format!("unknown event {:?}; check the id, or wait for its capture", caller.id);
        return Ok((warning, Problem::new(ProblemKind::NotFound, detail)).into_response());
    };
    Ok(hold_until_read((warning, found).into_response(), permit).await)
}

fn parse(caller: &Caller, uri: &Uri) -> Result<(Scope, Query), Problem> {
    let mut scope = caller.scope();
    let mut filters = Vec::new();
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
    let warning = warning_header(caller, &scope).await?;
    let permit = caller.company.budget.response().await;
    let response = caller.company.read(scope, move |view| {
        let page = query.run(view)?;
        let link = page.next.map(|token| [(LINK, next_link(&uri, &token))]);
        Ok::<_, Problem>((link, warning, document(&http, &page.entries)).into_response())
    });
    Ok(hold_until_read(response.await??, permit).await)
}

/// An `EPCISQueryDocument` has no field that marks a result as incomplete.
async fn warning_header(
    caller: &Caller,
    scope: &Scope,
) -> Result<Option<[(&'static str, String); 1]>, Problem> {
    let warnings = caller.company.warnings(scope, false).await?.texts.join(" | ");
    let mut text = warnings.replace(|one: char| !one.is_ascii_graphic(), " ");
    text.truncate(WARNING_BYTES_MAX);
    Ok((!text.is_empty()).then_some([("weft-warning", text)]))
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
