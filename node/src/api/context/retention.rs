//! Retention in the API: its status, the refusal of readings, and errors about pruned data.

use std::time::Duration;

use axum::http::StatusCode;
use weft_api::{codes, status::RetentionStatus};
use weft_core::{
    time::Span,
    tx::{Body, ContentType},
};
use weft_storage::read_for_client;

use super::Api;
use crate::{
    api::{
        http::problem::{ApiResult, Problem},
        services::pruned::pruned_before,
    },
    ops::{config::ByteSize, retention::RetentionState},
};

/// Pause that a client should make after a refusal for lack of space.
const RETRY_AFTER: Duration = Duration::from_secs(5);

impl Api {
    pub(crate) fn retention(&self) -> RetentionStatus {
        let usage = self.disk.usage();
        let days = |seconds: u64| (seconds as f64 / 86_400.0 * 100.0).round() / 100.0;
        let state = match usage.state {
            RetentionState::Keeping => "keeping",
            RetentionState::Pruning => "pruning",
            RetentionState::Refusing => "refusing",
        };
        RetentionStatus {
            archive: usage.policy.archive,
            max_age_ms: usage.policy.max_age.map(Span::as_millis),
            disk_max_bytes: usage.policy.disk_max_bytes,
            used_bytes: usage.space.used_bytes,
            limit_bytes: usage.capacity_bytes(),
            free_bytes: usage.space.free_bytes,
            total_bytes: usage.space.total_bytes,
            bytes_per_reading: usage.bytes_per_reading,
            days_until_full: usage.seconds_until_full.map(days),
            pruned_before: self.history_start_ms(),
            state: state.to_owned(),
        }
    }

    pub(crate) fn refuses_readings(&self) -> bool {
        self.disk.usage().state == RetentionState::Refusing
    }

    /// Rejects a new reading while the node lacks space. Other payloads pass: a key rotation or the
    /// claim of a channel cannot wait.
    pub(crate) fn check_space(&self, body: &Body) -> ApiResult<()> {
        let usage = self.disk.usage();
        if !body.payload.has_readings() || usage.state != RetentionState::Refusing {
            return Ok(());
        }
        if self.is_own_batch(body) && !usage.policy.refuses_own_batches(&usage.space) {
            return Ok(());
        }
        let limit_bytes = usage.capacity_bytes();
        let [used, limit, free] = [usage.space.used_bytes, limit_bytes, usage.space.free_bytes]
            .map(|bytes| ByteSize(bytes).rounded());
        let detail = if usage.policy.is_site && usage.policy.disk_max_bytes != Some(limit_bytes) {
            format!(
                "disk nearly full: this site has {free} free, and refuses public posts; retry \
                 after its owner has freed disk space"
            )
        } else {
            format!(
                "disk limit reached: the store of this node has {used}, the limit is {limit}; use \
                 another node, or retry after the operator has freed disk space or raised \
                 node.disk_max"
            )
        };
        let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "disk_full", detail);
        self.metrics.refusal("local", problem.code());
        Err(problem.retry_after(RETRY_AFTER))
    }

    /// Whether the body has readings that this site has acknowledged or sells. Its gateway refuses
    /// public readings as they arrive, and so passes on only those that it had taken before.
    fn is_own_batch(&self, body: &Body) -> bool {
        let is_sealed =
            || body.readings().all(|it| it.data.content_type == ContentType::SEALED_BATCH);
        self.disk.site_gateway.get() == Some(&body.issuer)
            || (self.site_owner.get() == Some(&body.issuer) && is_sealed())
    }

    /// The error for data that this node may have pruned.
    pub(crate) fn pruned_problem(&self, status: StatusCode, detail: String) -> Problem {
        Problem::new(status, codes::PRUNED, detail).pruned_before(self.history_start_ms())
    }

    /// Reads two records, which the retention task keeps in the cache.
    fn history_start_ms(&self) -> Option<u64> {
        self.pruned_at()?;
        read_for_client(&*self.checks.store, pruned_before).ok()?
    }
}
