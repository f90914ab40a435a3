//! Waiting requests: `?wait_final=SECONDS` holds the response until its message has an outcome.
//!
//! Invariant: a request subscribes before it reads the store, so it misses no outcome. A wait that
//! ends early returns the present receipt, as a request without a wait does.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, sleep_until},
};
use weft_registry::DeviceName;
use weft_tls::wait_until_set;

use crate::{
    ingest::Ingest,
    queue::CurrentStore,
    receipt::{Receipt, Stage},
    upload::{Accepted, MessageId, Refusal},
};

/// Longest wait, in seconds. A CoAP client gives up after 62 s at the earliest.
const WAIT_SECONDS_MAX: u64 = 60;

/// Waiting requests of one device, with room for retransmissions. Further ones do not wait.
const DEVICE_WAITS_MAX: usize = 8;

/// Text of the status 404 for a receipt.
pub(crate) const UNKNOWN_MESSAGE: &str =
    "unknown message: it does not exist, belongs to another device, or its receipt has expired";

/// Refusal of the value of `wait_final`.
#[derive(Debug, thiserror::Error)]
#[error("invalid wait_final: pass whole seconds from 0 to {WAIT_SECONDS_MAX}")]
pub(crate) struct InvalidWait;

/// Returns the wait that the fields of a query ask for.
pub(crate) fn requested_wait<'a>(
    mut fields: impl Iterator<Item = &'a str>,
) -> Result<Option<Duration>, InvalidWait> {
    let Some(value) = fields.find_map(|it| it.strip_prefix("wait_final=")) else { return Ok(None) };
    match value.parse() {
        Ok(seconds @ 0..=WAIT_SECONDS_MAX) => Ok(Some(Duration::from_secs(seconds))),
        _ => Err(InvalidWait),
    }
}

/// One channel for each device that has waited since its last outcome.
#[derive(Default)]
pub(crate) struct Waiters(Mutex<HashMap<DeviceName, watch::Sender<()>>>);

impl Waiters {
    /// Announces that the final receipt of a message of `device` is stored.
    pub(crate) fn wake(&self, device: &DeviceName) {
        self.0.lock().remove(device);
    }

    /// Returns a channel that closes at the next outcome of `device`.
    fn subscribe(&self, device: &DeviceName) -> Option<watch::Receiver<()>> {
        let mut devices = self.0.lock();
        let sender = devices.entry(device.clone()).or_insert_with(|| watch::Sender::new(()));
        (sender.receiver_count() < DEVICE_WAITS_MAX).then(|| sender.subscribe())
    }
}

/// Reads receipts for the waiting requests of one protocol.
pub(crate) struct FinalWait {
    pub(crate) ingest: Arc<Ingest>,
    current: Arc<CurrentStore>,
    stop: watch::Receiver<bool>,
    slots: Semaphore,
}

impl FinalWait {
    /// At most half of `requests_max` wait, so that a stalled ledger keeps no reading out.
    pub(crate) fn new(
        ingest: Arc<Ingest>,
        current: Arc<CurrentStore>,
        requests_max: usize,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self { ingest, current, stop, slots: Semaphore::new(requests_max / 2) }
    }

    /// Returns the response to a stored message: its final receipt, or else its acceptance.
    pub(crate) async fn after_post(
        &self,
        device: DeviceName,
        accepted: Accepted,
        wait: Duration,
    ) -> Vec<u8> {
        match self.receipt(&device, accepted.id, wait).await {
            Ok(Some(mut receipt)) if !is_pending(&receipt) => {
                // A device with an erased flash needs this member of the acceptance.
                let next = accepted.remarks.next;
                receipt.extend(next.map(|next| ("next_sequence".into(), next.0.into())));
                Value::Object(receipt).to_string().into_bytes()
            }
            _ => {
                let stage = Stage::Accepted(accepted.remarks);
                Receipt { device, messages: vec![accepted.id], stage }.to_json()
            }
        }
    }

    /// Returns the receipt of a message, once it is final or `wait` has passed.
    pub(crate) async fn fetch(
        &self,
        device: &DeviceName,
        id: MessageId,
        wait: Duration,
    ) -> Result<Option<Vec<u8>>, Refusal> {
        let receipt = self.receipt(device, id, wait).await?;
        Ok(receipt.map(|receipt| Value::Object(receipt).to_string().into_bytes()))
    }

    /// Returns the present receipt as it is stored, with all messages of its body.
    pub(crate) fn stored(
        &self,
        device: &DeviceName,
        id: MessageId,
    ) -> Result<Option<Vec<u8>>, Refusal> {
        self.current.store().and_then(|store| store.receipt(device, id)).map_err(|error| {
            tracing::error!(%error, "cannot read a receipt");
            Refusal::Storage
        })
    }

    async fn receipt(
        &self,
        device: &DeviceName,
        id: MessageId,
        wait: Duration,
    ) -> Result<Option<Map<String, Value>>, Refusal> {
        let slot = self.slots.try_acquire();
        let deadline = Instant::now() + if slot.is_ok() { wait } else { Duration::ZERO };
        let mut stop = self.stop.clone();
        loop {
            let outcome = self.ingest.waiters.subscribe(device);
            let Some(json) = self.stored(device, id)? else { return Ok(None) };
            let mut receipt: Map<_, _> =
                serde_json::from_slice(&json).map_err(|_| Refusal::Storage)?;
            // The 256 messages of a batch would not fit into a datagram.
            receipt.insert("messages".into(), json!([id.to_string()]));
            let (Some(mut outcome), true) = (outcome, is_pending(&receipt)) else {
                return Ok(Some(receipt));
            };
            tokio::select! {
                _ = outcome.changed() => {}
                () = sleep_until(deadline) => return Ok(Some(receipt)),
                () = wait_until_set(&mut stop) => return Ok(Some(receipt)),
            }
        }
    }
}

fn is_pending(receipt: &Map<String, Value>) -> bool {
    receipt.get("state").is_some_and(|state| state == "accepted")
}
