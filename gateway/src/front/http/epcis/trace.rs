//! Routes beyond EPCIS: the trace of an item, and the sources from which a trace is made.

use axum::{
    Json,
    http::Uri,
    response::{IntoResponse as _, Response},
};
use serde::Serialize;
use weft_api::{EpcisCompany, EpcisSource};
use weft_trace::{Assessment, Request, Trace, TraceError, TraceFile};

use super::{Caller, Problem, ProblemKind, hold_until_read, parameters};

struct TraceOptions {
    request: Request,
    proofs: bool,
    refresh: bool,
}

#[derive(Serialize)]
struct ProvenTrace {
    file: TraceFile,
    trace: AssessedTrace,
}

#[derive(Serialize)]
struct AssessedTrace {
    #[serde(flatten)]
    trace: Trace,
    #[serde(flatten)]
    assessment: Assessment,
    incomplete: bool,
}

pub(super) async fn trace(caller: Caller, uri: Uri) -> Result<Response, Problem> {
    let TraceOptions { request, proofs, refresh } = TraceOptions::parse(&caller.id, &uri)?;
    let warnings = caller.company.warnings(&caller.scope(), refresh).await?;
    let incomplete = warnings.is_behind;
    let warnings = warnings.texts;
    let company = caller.company.clone();
    let permit = company.budget.response().await;
    let response = caller.company.read(caller.scope(), move |view| {
        let (mut trace, assessment) =
            weft_trace::assess(view, &request).map_err(|error| match error {
                // A missing source can be the cause.
                TraceError::Unknown(_) if !warnings.is_empty() => Problem::new(
                    ProblemKind::NotFound,
                    format!("{error} ({})", warnings.join("; ")),
                ),
                error => error.into(),
            })?;
        trace.warnings.extend(warnings);
        trace.warnings.extend(company.removed_sources(&trace));
        let file = proofs.then(|| view.trace_file(&trace)).transpose()?;
        let trace = AssessedTrace { trace, assessment, incomplete };
        Ok::<_, Problem>(match file {
            Some(file) => Json(ProvenTrace { file, trace }).into_response(),
            None => Json(trace).into_response(),
        })
    });
    Ok(hold_until_read(response.await??, permit).await)
}

pub(super) async fn company(caller: Caller) -> Json<EpcisCompany> {
    describe(caller, false).await
}

pub(super) async fn sources(caller: Caller) -> Json<EpcisCompany> {
    describe(caller, true).await
}

async fn describe(caller: Caller, refresh: bool) -> Json<EpcisCompany> {
    let mut sources = Vec::new();
    for (name, status) in caller.company.sources(refresh).await {
        let contact_ms = status.contact.map(|time| time.as_millis().cast_signed());
        sources.push(EpcisSource {
            name: name.into(),
            state: status.state,
            cause: status.cause,
            last_contact: contact_ms.map(weft_trace::format_time),
        });
    }
    Json(EpcisCompany {
        name: caller.device.map(String::from),
        address: caller.company.address(),
        partners: caller.partners.into_iter().map(String::from).collect(),
        sources,
    })
}

impl TraceOptions {
    fn parse(item: &str, uri: &Uri) -> Result<Self, Problem> {
        let mut request = Request { item: item.to_owned(), ..Request::default() };
        let mut proofs = false;
        let mut refresh = true;
        for field in parameters::fields(uri) {
            match (&*field.name, &*field.value) {
                ("direction", "backward") => request.backward = true,
                ("direction", "forward") => request.forward = true,
                ("direction", _) => return Err(parameters::invalid(&field, "backward or forward")),
                ("contact", _) => request.contact = parameters::flag(&field)?,
                ("sensors", _) => request.sensors = parameters::flag(&field)?,
                ("since", _) => request.since = Some(parameters::time(&field)?),
                ("until", _) => request.until = Some(parameters::time(&field)?),
                ("proofs", _) => proofs = parameters::flag(&field)?,
                ("refresh", _) => refresh = parameters::flag(&field)?,
                _ => {
                    let known = "direction, contact, sensors, since, until, proofs or refresh";
                    return Err(parameters::invalid(&field, known));
                }
            }
        }
        Ok(Self { request, proofs, refresh })
    }
}
