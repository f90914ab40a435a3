//! Reports: makes the file of `weft proof --out FILE.html`, for the console and for schedules.

use std::path::PathBuf;

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use weft_api::time_text::parse_span;
use weft_core::codec::Encode as _;
use weft_readings::trusted;
use weft_registry::{ErasedSpan, TRUSTED_FILE};
use weft_report::{Choices, Report, ReportOptions};
use weft_sdk::{
    Error, ErrorKind, ReadOptions, Tags,
    counts::{PATIENCE, report::ReportFile},
};
use weft_site_api::{
    reports::{JournalChunks, LostProof, ReportContext, ReportSubject},
    sales::device_of,
};
use weft_text::argument::parse_optional;

use crate::{
    api::{devices::find_record, readings::prove_all},
    journal,
    readings::failure,
    site::Site,
    values::Descriptions,
};

/// The members are the options of `weft proof`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ReportRequest {
    pub(crate) stream: String,
    /// A measurement time, or a span such as `30d`.
    pub(crate) since: Option<String>,
    /// A measurement time, exclusive.
    pub(crate) until: Option<String>,
    /// The ledger time that ends the proof.
    pub(crate) cut_off: Option<String>,
    pub(crate) zone: Option<String>,
    pub(crate) field: Option<String>,
    #[serde(default)]
    pub(crate) tags: Tags,
    pub(crate) value_name: Option<String>,
    pub(crate) unit: Option<String>,
    pub(crate) min: Option<f64>,
    pub(crate) max: Option<f64>,
    /// The longest excursion that is excused, such as `20m`.
    pub(crate) tolerance: Option<String>,
    /// A span such as `30m`.
    pub(crate) max_gap: Option<String>,
    pub(crate) title: Option<String>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct MadeReport {
    /// A name for the file.
    pub(crate) name: String,
    /// What the file reveals. Its author must see them.
    pub(crate) notes: Vec<String>,
    /// As `weft verify --json`.
    #[cfg_attr(test, schema(value_type = Object))]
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
    let unproved = if is_shared {
        None
    } else {
        let device = find_record(site, device_of(&request.stream)).await.ok();
        prove_all(site, device.map(|device| device.name)).await.err()
    };
    let trusted = trusted_file(site);
    let trusted = trusted.as_deref();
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
    let ReportSubject { stream, owner, field, tags } = subject;
    let Some(owner) = owner else { return Ok(ReportContext::default()) };
    let mut context =
        ReportContext { by_partner: *owner != site.owner, ..ReportContext::default() };
    let described = if *owner == site.owner {
        context.company = Some(site.name().to_owned());
        context.journal = journal_chunks(site, device_of(stream)).await?;
        stream.clone()
    } else if let Some(partner) = site.members.roster().name_of_account(owner) {
        context.company = Some(partner.to_owned());
        format!("{partner}/{stream}")
    } else {
        return Ok(context);
    };
    if let Some(field) = field {
        let value = Descriptions::of(site).value(&described, tags, field);
        context.value_name = Some(value.name).filter(|name| !field.starts_with(name));
        context.unit = value.unit;
    }
    Ok(context)
}

/// The committee file under which each report of this site verifies.
pub(crate) async fn committee_file(site: &Site) -> Result<String, Error> {
    let trusted = trusted_file(site);
    Ok(trusted::select_or_genesis(site.node_client(), trusted.as_deref()).await?.to_string())
}

/// The readings that stay after the erasure of `span`, but lose their proof.
pub(crate) async fn preview_erasure(
    site: &Site,
    device: &str,
    span: &ErasedSpan,
) -> Result<Vec<LostProof>, Error> {
    let device = find_record(site, device).await?.name;
    if span.since >= span.until {
        return Err(Error::usage("the span is empty").next("select a start before its end"));
    }
    let live = &site.parts()?.live;
    let mut streams = live.streams(&format!("{device}/")).await.map_err(failure)?;
    streams.retain(|stream| span.stream.as_ref().is_none_or(|erased| erased == stream));
    let mut all = Vec::new();
    for stream in streams {
        let lost = live.preview_erasure(&stream, span.since..span.until).await.map_err(failure)?;
        all.extend(lost.map(|lost| LostProof {
            stream,
            readings: lost.readings,
            signatures: lost.signatures,
            since: lost.times.start,
            until: lost.times.end,
        }));
    }
    Ok(all)
}

/// After a recovery file, proofs begin at the committee that the owner has trusted for the site.
fn trusted_file(site: &Site) -> Option<PathBuf> {
    Some(site.plan.registry.with_file_name(TRUSTED_FILE)).filter(|file| file.exists())
}

/// `None` for a device without entries, and for one that another gateway of the owner serves.
async fn journal_chunks(site: &Site, device: &str) -> Result<Option<JournalChunks>, Error> {
    let (stream, chunks) = match journal::chunks_of(site, device).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        found => found?,
    };
    let chunks = Vec::from_iter(chunks.iter().map(|chunk| BASE64.encode(&chunk.to_bytes())));
    Ok((!chunks.is_empty()).then(|| JournalChunks { stream, issuer: site.gateway.clone(), chunks }))
}

impl ReportRequest {
    pub(crate) fn options(&self) -> Result<ReportOptions, Error> {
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
