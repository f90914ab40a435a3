//! Routes for reports: a whole file for the console, and the site's part of one for `weft proof`.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
};
use serde::Serialize;
use weft_registry::ErasedSpan;
use weft_routes::routes;
use weft_site_api::reports::{LostProof, ReportContext, ReportSubject};

use super::{Answer, JsonBody, Routes};
use crate::{
    access::audiences::VIEWING,
    journal::Effect,
    reports::{self, MadeReport, ReportRequest},
    site::Site,
};

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct CommitteeFile {
    text: String,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "reports";

        /// Makes the report of a stream for an auditor.
        ///
        /// As `weft proof STREAM --out FILE.html`. The site makes one at a time.
        post "/site/v1/reports" => make, (VIEWING, Effect::None), (
            operation_id = "report", request_body = ReportRequest,
            responses((status = 200, body = MadeReport,
                description = "The file. Its author must see the notes on what it reveals.")),
        );

        /// Returns the names and the journal that the site adds to a report.
        ///
        /// For `weft proof`, which writes the file itself. Changes nothing.
        post "/site/v1/reports/context" => context, (VIEWING, Effect::None), (
            operation_id = "reportContext", request_body = ReportSubject,
            responses((status = 200, body = ReportContext,
                description = "The site's statements. It has none on a stranger's device.")),
        );

        /// Returns the committee file under which an auditor verifies the site's reports.
        get "/site/v1/reports/committee-file" => committee_file, (VIEWING, Effect::None), (
            operation_id = "reportCommitteeFile", responses((status = 200, body = CommitteeFile)),
        );

        /// Lists the readings that an erasure would keep, but leave without a proof.
        ///
        /// Erases nothing. Times are in ms since the Unix epoch; `until` is exclusive.
        post "/site/v1/devices/{name}/erasure-previews" => preview_erasure,
            (VIEWING, Effect::None), (
            operation_id = "previewErasure", request_body = ErasedSpan,
            responses((status = 200, body = Vec<LostProof>,
                description = "One item for each stream that has such readings.")),
        );
    }
}

async fn make(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<ReportRequest>,
) -> Answer<MadeReport> {
    reports::require_turn(&site)?;
    Ok(Json(reports::make(&site, request).await?))
}

async fn context(
    State(site): State<Arc<Site>>,
    JsonBody(subject): JsonBody<ReportSubject>,
) -> Answer<ReportContext> {
    Ok(Json(reports::context(&site, &subject).await?))
}

async fn committee_file(State(site): State<Arc<Site>>) -> Answer<CommitteeFile> {
    Ok(Json(CommitteeFile { text: reports::committee_file(&site).await? }))
}

async fn preview_erasure(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    JsonBody(span): JsonBody<ErasedSpan>,
) -> Answer<Vec<LostProof>> {
    Ok(Json(reports::preview_erasure(&site, &name, &span).await?))
}
