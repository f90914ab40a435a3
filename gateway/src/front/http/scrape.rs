//! Metrics endpoint: collects the state of queue and devices for Prometheus.
//!
//! Invariant: one scrape runs at a time, because a scrape reads a record of each device.

use std::sync::Arc;

use axum::{
    Extension,
    extract::State,
    http::header::CONTENT_TYPE,
    response::{IntoResponse as _, Response},
};
use tokio::task::spawn_blocking;
use weft_core::time::Time;
use weft_registry::DeviceName;
use weft_routes::{audiences::METRICS, routes};

use super::{Http, Routes, problem};
use crate::{hosted::AnonymousRequest, queue::StoreError, upload::Refusal};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub(super) fn routes() -> Routes {
    routes! {
        tag "status";

        /// Returns the metrics in OpenMetrics format.
        get "/metrics" => metrics, &METRICS, (
            responses((status = 200, body = String, content_type = "application/openmetrics-text")),
        );
    }
}

async fn metrics(
    State(http): State<Arc<Http>>,
    anonymous: Option<Extension<AnonymousRequest>>,
) -> Response {
    let is_anonymous = anonymous.is_some();
    let guard = http.scraping.clone().lock_owned().await;
    let text = spawn_blocking(move || {
        let _guard = guard;
        // The other metrics must stay available while the disk fails.
        let devices =
            if is_anonymous { Vec::new() } else { last_messages(&http).unwrap_or_default() };
        let now = http.clock.date(http.clock.now());
        http.metrics.expiries.update(http.certificate.as_ref(), is_anonymous, now);
        http.metrics.withheld(is_anonymous);
        http.metrics.resources.update(http.current.dir());
        let stats = http.backlog.lock().stats();
        http.metrics.text(stats, devices, http.clock.now())
    });
    match text.await {
        Ok(text) => ([(CONTENT_TYPE, OPEN_METRICS)], text).into_response(),
        Err(_) => problem(&Refusal::Storage),
    }
}

/// Returns the time of the last message of each enabled device.
fn last_messages(http: &Http) -> Result<Vec<(DeviceName, Time)>, StoreError> {
    let store = http.current.store()?;
    let registry = http.ingest.devices.registry();
    let enabled = registry.devices.iter().filter(|(_, device)| device.enabled);
    Ok(enabled.map(|(name, _)| (name.clone(), store.usage(name).last)).collect())
}
