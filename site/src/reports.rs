//! Reports: makes the file of `weft proof --out FILE.html`, for the console and for schedules.

use serde::{Deserialize, Serialize};
use weft_client::host::time_text::parse_span;
use weft_registry::TRUSTED_FILE;
use weft_report::{Choices, Report, ReportOptions};
use weft_sdk::{
    Error, ErrorKind, ReadOptions, Tags,
    argument::parse_optional,
    counts::PATIENCE,
    internal::read::ReportFile,
    site::reports::{ReportContext, ReportSubject},
};

use crate::{api::readings::prove_waiting, site::Site};

/// The members are the options of `weft proof`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReportRequest {
    pub(crate) stream: String,
    pub(crate) since: Option<String>,
    pub(crate) until: Option<String>,
    pub(crate) cut_off: Option<String>,
    pub(crate) zone: Option<String>,
    pub(crate) field: Option<String>,
    #[serde(default)]
    pub(crate) tags: Tags,
    pub(crate) value_name: Option<String>,
    pub(crate) unit: Option<String>,
    pub(crate) min: Option<f64>,
    pub(crate) max: Option<f64>,
    pub(crate) tolerance: Option<String>,
    pub(crate) max_gap: Option<String>,
    pub(crate) title: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct MadeReport {
    /// A name for the file.
    pub(crate) name: String,
    pub(crate) notes: Vec<String>,
    pub(crate) report: Report,
    pub(crate) html: String,
}

/// Waits for other reports, because each can take much memory.
pub(crate) async fn make(site: &Site, request: ReportRequest) -> Result<MadeReport, Error> {
    let options = request.options()?;
    let mut times = ReadOptions::default();
    times.since = request.since;
    times.until = request.until;
    times.zone = request.zone;

    let _permit = site.reports.acquire().await.map_err(Error::failed)?;
    let shared = site.received.source_of(&request.stream);
    let is_shared = shared.is_some();
    let unproved = if is_shared { None } else { prove_waiting(site).await.err() };
    // After a recovery file, proofs begin at the committee that the owner has trusted for the site.
    let trusted = site.plan.registry.with_file_name(TRUSTED_FILE);
    let trusted = trusted.exists().then_some(trusted.as_path());
    // The owner's gateway supplies the evidence, so the report has its present erasures.
    let (stream, place) = shared.unzip();
    let stream = stream.as_deref().unwrap_or(&request.stream);
    let client = site.client.internal();
    let pending =
        Box::pin(client.begin_report(stream, place, &times, trusted, options, Some(&site.stamps)))
            .await?;
    let context = context(site, &pending.subject).await?;
    let ReportFile { report, html, mut notes, .. } = Box::pin(pending.write(context)).await?;
    notes.extend(unproved.map(|error| format!("note: {}", error.cause())));
    let stream = if is_shared { &request.stream } else { &report.evidence.stream };
    let stream = stream.replace(|one: char| !one.is_alphanumeric(), "-");
    let name = format!("{stream}-{}.html", report.settings.clock.day(report.settings.period.from));
    Ok(MadeReport { name, notes, report, html })
}

/// Fails while the site makes a report, so that requests form no queue.
pub(crate) fn require_turn(site: &Site) -> Result<(), Error> {
    if site.reports.available_permits() > 0 {
        return Ok(());
    }
    Err(Error::new(ErrorKind::Unreachable, "the site is making another report").next("retry soon"))
}

pub(crate) async fn context(site: &Site, subject: &ReportSubject) -> Result<ReportContext, Error> {
    let is_own = subject.owner.as_ref() == Some(&site.owner);
    Ok(ReportContext { company: is_own.then(|| site.name().to_owned()), ..<_>::default() })
}

impl ReportRequest {
    fn options(&self) -> Result<ReportOptions, Error> {
        let span_ms = |name, text: &Option<String>| {
            let parse = |text: &str| parse_span(text).ok_or("use a span such as 90s, 30m or 2h");
            let span = parse_optional(name, text.as_deref(), parse)?;
            Ok::<_, Error>(span.map(|span| span.as_millis()))
        };
        let choices = Choices {
            title: self.title.clone(),
            fields: Vec::from_iter(self.field.clone()),
            tags: self.tags.clone(),
            unit: self.unit.clone(),
            min: self.min,
            max: self.max,
            max_gap_ms: span_ms("max_gap", &self.max_gap)?,
            tolerance_ms: span_ms("tolerance", &self.tolerance)?,
            company: None,
            value_name: self.value_name.clone(),
        };
        Ok(ReportOptions {
            choices,
            cut_off: self.cut_off.clone(),
            verifier: weft_node::report_verifier(),
            patience: PATIENCE,
        })
    }
}
