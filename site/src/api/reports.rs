//! Reports: the file of `weft proof --out FILE.html`, for the console.

use std::sync::Arc;

use axum::{Json, extract::State};
use serde::{Deserialize, Serialize};
use weft_client::host::time_text::parse_span;
use weft_registry::TRUSTED_FILE;
use weft_report::{Choices, Report, ReportOptions};
use weft_sdk::{
    Error, ErrorKind, ReadOptions, Tags, argument::parse_optional, counts::PATIENCE,
    internal::read::ReportFile,
};

use super::{Answer, JsonBody, readings::prove_waiting};
use crate::site::Site;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReportRequest {
    stream: String,
    since: Option<String>,
    until: Option<String>,
    cut_off: Option<String>,
    zone: Option<String>,
    field: Option<String>,
    #[serde(default)]
    tags: Tags,
    unit: Option<String>,
    min: Option<f64>,
    max: Option<f64>,
    max_gap: Option<String>,
    title: Option<String>,
}

#[derive(Serialize)]
pub(super) struct MadeReport {
    /// A name for the file.
    name: String,
    notes: Vec<String>,
    report: Report,
    html: String,
}

pub(super) async fn make(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<ReportRequest>,
) -> Answer<MadeReport> {
    let parse = |text: &str| parse_span(text).ok_or("use a span such as 90s, 30m or 2h");
    let max_gap = parse_optional("max_gap", request.max_gap.as_deref(), parse)?;
    let choices = Choices {
        title: request.title,
        fields: Vec::from_iter(request.field),
        tags: request.tags,
        unit: request.unit,
        min: request.min,
        max: request.max,
        max_gap_ms: max_gap.map(|span| span.as_millis()),
    };
    let options = ReportOptions {
        choices,
        cut_off: request.cut_off,
        verifier: weft_node::report_verifier(),
        patience: PATIENCE,
    };
    let mut times = ReadOptions::default();
    times.since = request.since;
    times.until = request.until;
    times.zone = request.zone;

    let _permit = site.reports.try_acquire().map_err(|_| {
        Error::new(ErrorKind::Unreachable, "the site is making another report").next("retry soon")
    })?;
    let shared = site.received.source_of(&request.stream);
    let is_shared = shared.is_some();
    let unproved = if is_shared { None } else { prove_waiting(&site).await.err() };
    let client = site.client.internal();
    // After a recovery file, proofs begin at the committee that the owner has trusted for the site.
    let trusted = site.plan.registry.with_file_name(TRUSTED_FILE);
    let trusted = trusted.exists().then_some(trusted.as_path());
    let made = match shared {
        // The owner's gateway supplies the evidence, so the report has its present erasures.
        Some((stream, place)) => {
            Box::pin(client.shared_report(&stream, place, &times, trusted, options)).await
        }
        None => Box::pin(client.report(&request.stream, &times, trusted, options)).await,
    };
    let ReportFile { report, html, mut notes, .. } = made?;
    notes.extend(unproved.map(|error| format!("note: {}", error.cause())));
    let stream = if is_shared { &request.stream } else { &report.evidence.stream };
    let stream = stream.replace(|one: char| !one.is_alphanumeric(), "-");
    let name = format!("{stream}-{}.html", report.settings.clock.day(report.settings.period.from));
    Ok(Json(MadeReport { name, notes, report, html }))
}
