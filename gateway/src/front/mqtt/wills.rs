//! Wills of disconnected clients, held for their Will Delay Interval (MQTT 5.0 section 3.1.3.2.2).
//!
//! Invariant: a will is stored at most once, and before the messages of the client's next session.
//!
//! Wills are in memory only. A shutdown stores the waiting wills. A shutdown drops the delayed
//! wills of connected clients, because those clients can resume their sessions after the restart.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::watch, task::AbortHandle, time::timeout};
use weft_registry::DeviceName;
use weft_tls::wait_until_set;

use crate::ingest::{Ingest, Submission};

/// Maximum waiting wills. A further will is stored without its delay.
const WAITING_MAX: usize = 16_384;

/// Time that a due will waits for space in the queue.
const STORE_TIME: Duration = Duration::from_secs(10);

/// Decoded will.
pub(super) struct Will {
    pub(super) device: DeviceName,
    pub(super) submission: Submission,
}

/// Wills that are not due yet.
pub(super) struct Wills {
    ingest: Arc<Ingest>,
    /// Will and timer, by the key of the client.
    waiting: Mutex<HashMap<[u8; 32], (Will, AbortHandle)>>,
}

impl Wills {
    pub(super) fn new(ingest: Arc<Ingest>) -> Self {
        Self { ingest, waiting: Mutex::default() }
    }

    /// Stores the will of `client` after `delay`, unless the client resumes its session before.
    pub(super) async fn schedule(
        self: &Arc<Self>,
        client: [u8; 32],
        will: Will,
        delay: Duration,
        mut stop: watch::Receiver<bool>,
    ) {
        if delay.is_zero() || self.waiting.lock().len() >= WAITING_MAX {
            return self.store(will).await;
        }
        if *stop.borrow() {
            return;
        }
        // Locked first, so that the timer finds the will.
        let mut waiting = self.waiting.lock();
        let wills = self.clone();
        let timer = tokio::spawn(async move {
            let _ = timeout(delay, wait_until_set(&mut stop)).await;
            let due = wills.waiting.lock().remove(&client);
            if let Some((will, _)) = due {
                wills.store(will).await;
            }
        });
        waiting.insert(client, (will, timer.abort_handle()));
    }

    /// Cancels the will of a resumed session (MQTT-3.1.3-9), and stores that of a replaced session.
    pub(super) async fn handle_connect(&self, client: [u8; 32], is_resumed: bool) {
        let Some((will, timer)) = self.waiting.lock().remove(&client) else { return };
        timer.abort();
        if !is_resumed {
            self.store(will).await;
        }
    }

    async fn store(&self, Will { device, submission }: Will) {
        if !self.ingest.devices.is_enabled(&device) {
            return;
        }
        let stored = async {
            let submission = submission.examined().await.ok()?;
            let mut space = self.ingest.reserve(vec![submission.bytes()]).await?;
            self.ingest.accepted(space.submit(submission).ok()?).await.ok()
        };
        if !matches!(timeout(STORE_TIME, stored).await, Ok(Some(_))) {
            tracing::warn!(%device, "cannot store a will; check the queue and the device's quota");
        }
    }
}
