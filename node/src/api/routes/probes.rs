//! Routes for monitoring: liveness, health checks and metrics.

use std::time::{Duration, UNIX_EPOCH};

use axum::{
    Extension, Json,
    extract::State,
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use weft_api::{Readiness, expiry::ExpiryKind, status::Health};
use weft_routes::{
    audiences::{HEALTH, METRICS, PAGE_FILES},
    routes,
};

use super::Routes;
use crate::{
    api::{
        context::{Api, SharedApi},
        http::problem::ApiResult,
        middleware::classes::Rule,
        services::visitors::Visitor,
    },
    ops::{
        health::HealthSnapshot,
        metrics::{Gauges, signing_kind},
    },
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "node";

        /// Returns `ok` while the process responds. The header `Date` has the time of the node.
        get "/healthz" => healthz, Rule::public(&HEALTH), (
            responses((status = 200, body = Health)),
        );

        /// Runs the health checks. Failed checks name the cause and the next step.
        get "/readyz" => readyz, Rule::public(&PAGE_FILES), (
            responses((status = 200, body = Readiness), (status = 503, body = Readiness)),
        );

        /// Returns the metrics in the OpenMetrics format, for Prometheus.
        get "/metrics" => metrics, Rule::public(&METRICS), (
            responses((status = 200, body = String, content_type = "application/openmetrics-text")),
        );
    }
}

async fn healthz(State(api): State<SharedApi>) -> impl IntoResponse {
    let busy = api.activity.busy_since().map(|since| api.clock.now().since(since));
    let health = Health { status: "ok".to_owned(), busy_ms: busy.unwrap_or_default().as_millis() };
    ([(header::DATE, api.date_header())], Json(health))
}

async fn readyz(State(api): State<SharedApi>) -> (StatusCode, Json<Readiness>) {
    let readiness = api.readiness();
    let status = if readiness.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, Json(readiness))
}

async fn metrics(
    State(api): State<SharedApi>,
    visitor: Option<Extension<Visitor>>,
) -> ApiResult<Response> {
    let mut expiries = api.earliest_expiries().await;
    if visitor.is_some() {
        expiries.retain(|(kind, _)| *kind == ExpiryKind::Certificate);
    }
    let text = api.metrics.encode(&Gauges { expiries, ..api.gauges() });
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    Ok(([(header::CONTENT_TYPE, HeaderValue::from_static(kind))], text).into_response())
}

impl Api {
    /// Clients date readings by this header, so it must not show a refused step. The server's own
    /// header also stays in the future after the clock was set back.
    pub(crate) fn date_header(&self) -> String {
        httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(self.wall.now().as_millis()))
    }

    fn readiness(&self) -> Readiness {
        let store = &self.checks.store;
        let health = store.health().map_err(|error| self.describe_failure(error.to_string()));
        let status = self.status.borrow().clone();
        HealthSnapshot {
            stopped: self.cause.borrow().as_ref().map(|it| self.describe_failure(it.to_string())),
            store: health.map(|()| store.stats()),
            busy_since: self.activity.busy_since(),
            now: self.clock.now(),
            clocks: self.wall.read(),
            status: &status,
            submissions: *self.submitter.status.borrow(),
            split: self.split.status.borrow().clone(),
            buyer: self.buyer.as_ref().and_then(|buyer| buyer.key_problem()),
            fixed_peers: self.net.expected_peers(),
            own: self.own,
            awaited_protocol: self.awaited_protocol(&status),
            committee: &status.epoch.current.config.committee,
            switched_at: self.activity.switched_at(),
            recovery_after: self.machine.recovery_after.span(),
            committed_at: self.activity.committed_at(),
            commit_pause_max: self.commit_pause_max(),
        }
        .readiness()
    }

    fn gauges(&self) -> Gauges {
        let status = self.status.borrow().clone();
        let stats = self.checks.store.stats();
        let open_bodies = self.submitter.status.borrow().open_bodies;
        let (held_count, held_bytes) = self.checks.held_size();
        Gauges {
            peers: status.peers.len(),
            links: self.net.link_usage(),
            known_addresses: status.known_addresses,
            tips: status.tip_count,
            position: status.next.0,
            live_count: status.live_count,
            live_bytes: status.live_bytes,
            waiting_count: status.waiting_count,
            waiting_bytes: status.waiting_bytes,
            mempool_count: status.queued_count,
            mempool_bytes: status.queued_bytes,
            mempool_rejected: status.rejected_count,
            held_count,
            held_bytes,
            missing: status.wanted,
            seen_entries: self.checks.seen_entries(),
            keys_cached: self.checks.keys.len(),
            expanded_keys: self.checks.verifier.stats(),
            submissions: self.submitter.waiting(),
            machine_queue: self.queue.len(),
            subscribers: self.feed.subscribers(),
            disk_bytes: stats.disk_bytes,
            journals: stats.journals,
            committed: status.anchor.index.0,
            certified: status.certified.0,
            indexed: [&self.index.times, &self.index.series]
                .map(|index| index.state().map_or(0, |coverage| coverage.indexed.0)),
            epoch: status.epoch.current.number(),
            pending_epoch: status.epoch.pending.as_ref().map_or(0, |next| next.config.number),
            protocol: status.epoch.current.config.protocol,
            pending_protocol: status.epoch.pending.as_ref().map_or(0, |next| next.config.protocol),
            newest_protocol: self.machine.protocol_max,
            round: status.round.count(),
            unordered: status.unordered,
            open_bodies,
            missing_keys: self.missing_keys(),
            lowest: status.lowest.0,
            sync_target: status.sync.map_or(0, |sync| sync.to.0),
            signing: signing_kind(status.signing),
            disk: self.disk.usage(),
            clocks: self.wall.read(),
            expiries: Vec::new(),
            ready: self.readiness().ready,
            recovery_reports: self.split.status.borrow().reports.len(),
        }
    }
}
