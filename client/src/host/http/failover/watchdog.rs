//! Watchdog: ends a wait for a hanging node as soon as another node of the list responds.
//!
//! A shorter timeout would also end long polls, and requests over a slow link.

use std::{future::pending, time::Duration};

use futures_util::future::{BoxFuture, select_ok};
use serde::Deserialize;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

use super::is_unavailable;
use crate::host::{ClientError, NodeClient};

/// Wait after which a node is probed, and the time for which the result holds.
const PROBE_EVERY: Duration = Duration::from_secs(1);
/// Time within which a working node answers a probe, and ends a step of its machine.
const RESPONSE_MAX: Duration = Duration::from_millis(1_500);

/// Time and result of the last probe of a node, which all waiting requests share.
pub(super) type LastProbe = Mutex<Option<(Instant, bool)>>;

#[derive(Deserialize)]
struct Health {
    #[serde(default)]
    busy_ms: u64,
}

impl NodeClient {
    /// Waits for `work` at the current node, unless that node hangs and another one does not.
    pub(in crate::host) async fn unless_hanging<T>(
        &self,
        work: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        tokio::select! {
            biased;
            done = work => done,
            error = self.hanging() => Err(error),
        }
    }

    /// Boxed, so that the future of each request does not contain it.
    fn hanging(&self) -> BoxFuture<'_, ClientError> {
        Box::pin(async move {
            let count = self.nodes.endpoints.len();
            if count == 1 {
                return pending().await;
            }
            let other = |index| {
                Box::pin(async move { self.pin_to(index).responds().await.then_some(()).ok_or(()) })
            };
            // A node that has just failed a probe gets no second wait.
            let has_failed = self
                .endpoint()
                .last_probe
                .try_lock()
                .is_ok_and(|last| matches!(*last, Some((_, false))));
            if !has_failed {
                sleep(PROBE_EVERY).await;
            }
            while self.responds().await || select_ok((0..count).map(other)).await.is_err() {
                sleep(PROBE_EVERY).await;
            }
            let reason = "timeout: the node hangs".to_owned();
            ClientError::Unreachable { url: self.url().to_owned(), reason }
        })
    }

    async fn responds(&self) -> bool {
        let mut last = self.endpoint().last_probe.lock().await;
        if let Some((_, responds)) = last.filter(|(at, _)| at.elapsed() < PROBE_EVERY) {
            return responds;
        }
        let probe = async {
            self.verify_network().await?;
            self.parsed::<Health>(&self.exchange(self.get(&["healthz"], &[])).await?)
        };
        let responds = match timeout(RESPONSE_MAX, probe).await {
            Ok(Ok(health)) => Duration::from_millis(health.busy_ms) < RESPONSE_MAX,
            Ok(Err(error)) => !is_unavailable(&error),
            Err(_) => false,
        };
        *last = Some((Instant::now(), responds));
        responds
    }
}
