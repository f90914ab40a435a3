//! Delivery check: counts how often each message of a device took effect on the ledger.
//!
//! Invariant: a message counts once for each body with an effect that contains it. Events name
//! each member of a bundle like a body. The result is complete only when all outcomes are known.

use std::{
    collections::HashMap,
    pin::pin,
    sync::{Mutex, MutexGuard},
};

use futures_util::StreamExt as _;
use tokio::{sync::watch, time::Instant};
use weft_benches::lock;
use weft_client::host::{
    ClientError, Cursor, EventFilter, EventKinds, NodeClient, NodeEvent, ReadingView, TxOutcome,
};
use weft_core::{codec::Decode as _, digest::BodyId, market::batch::Chunk, tx::ContentType};

use super::devices::{Plan, stream};
use crate::stats::Latencies;
use weft_cli::failure::Failure;

/// Follows the events of the node and counts messages.
pub(super) struct Ledger {
    plan: Plan,
    devices: HashMap<String, u32>,
    counted: Mutex<Counts>,
    is_complete: watch::Sender<bool>,
}

/// Counts of messages and bodies.
pub(super) struct Counts {
    /// Number of bodies with an effect for each message, by device and number.
    times: Vec<Vec<u8>>,
    /// Messages without an effect so far.
    missing: usize,
    /// Attached bodies without an outcome, with their messages.
    open: HashMap<BodyId, Vec<(u32, u32)>>,
    /// Highest attached message number by device.
    last: Vec<Option<u32>>,
    /// Messages that were attached after a later one of their device.
    pub(super) disordered: u64,
    /// Bodies with an effect. A bundle counts once.
    pub(super) bodies: u64,
    /// The last body with an effect. The members of a bundle follow each other.
    last_body: BodyId,
    /// Bodies without an effect, by reason.
    pub(super) without_effect: HashMap<String, u64>,
    /// Time from the schedule of a message to its commit, in microseconds.
    pub(super) latencies: Latencies,
}

impl Ledger {
    /// Expects the messages of `devices` devices.
    pub(super) fn new(devices: u32, plan: Plan) -> Self {
        let each = plan.messages as usize + 1;
        let count = devices as usize;
        let counted = Counts {
            times: vec![vec![0; each]; count],
            missing: each * count,
            open: HashMap::new(),
            last: vec![None; count],
            disordered: 0,
            bodies: 0,
            last_body: BodyId::ZERO,
            without_effect: HashMap::new(),
            latencies: Latencies::default(),
        };
        Self {
            plan,
            devices: (0..devices).map(|device| (stream(device), device)).collect(),
            counted: Mutex::new(counted),
            is_complete: watch::channel(false).0,
        }
    }

    /// Follows the transactions of `account` after `from`. Returns only on an error.
    pub(super) async fn watch(&self, node: NodeClient, account: String, from: Cursor) -> Failure {
        let kinds = EventKinds { certified: false, ..EventKinds::ALL };
        let filter = EventFilter { issuer: Some(account), after: Some(from), kinds, stream: None };
        let mut events = pin!(node.events(filter));
        loop {
            let followed: Result<NodeEvent, ClientError> = match events.next().await {
                Some(followed) => followed,
                None => return Failure::failed("the node's events ended"),
            };
            match followed {
                Ok(NodeEvent::Reading(reading)) => self.attached(reading.body, &reading.content),
                Ok(NodeEvent::Committed(committed)) => {
                    self.committed(committed.body, &committed.outcome);
                }
                Ok(NodeEvent::Certified(_) | NodeEvent::Cut { .. }) => {}
                Err(error) => return error.into(),
            }
        }
    }

    /// Waits until each message took effect and no body is without an outcome.
    pub(super) async fn complete(&self) {
        // Cannot fail: `self` owns the sender.
        let _ = self.is_complete.subscribe().wait_for(|complete| *complete).await;
    }

    /// Current counts.
    pub(super) fn counts(&self) -> MutexGuard<'_, Counts> {
        lock(&self.counted)
    }

    fn attached(&self, body: BodyId, content: &ReadingView) {
        let Some(device) = self.devices.get(&content.stream).copied() else { return };
        let messages = numbers(content).into_iter().map(|number| (device, number)).collect();
        self.counts().attached(body, messages);
    }

    fn committed(&self, body: BodyId, outcome: &TxOutcome) {
        let mut counted = self.counts();
        counted.committed(body, outcome, self.plan);
        let is_complete = counted.missing == 0 && counted.open.is_empty();
        drop(counted);
        self.is_complete.send_replace(is_complete);
    }
}

impl Counts {
    fn attached(&mut self, body: BodyId, messages: Vec<(u32, u32)>) {
        for (device, number) in &messages {
            let Some(last) = self.last.get_mut(*device as usize) else { continue };
            if last.is_some_and(|last| *number <= last) {
                self.disordered += 1;
            }
            *last = Some(last.map_or(*number, |last| last.max(*number)));
        }
        self.open.insert(body, messages);
    }

    fn committed(&mut self, body: BodyId, outcome: &TxOutcome, plan: Plan) {
        // Such a body is attached again and gets an outcome later.
        if !outcome.is_settled() {
            return;
        }
        let Some(messages) = self.open.remove(&body) else { return };
        if !outcome.is_applied() {
            *self.without_effect.entry(outcome.code.clone()).or_default() += 1;
            return;
        }
        let last = std::mem::replace(&mut self.last_body, body);
        let shared = body.as_bytes().iter().zip(last.as_bytes()).take_while(|(a, b)| a == b);
        self.bodies += u64::from(shared.count() < BodyId::BUNDLE_PREFIX_BYTES);
        for (device, number) in messages {
            let times = self.times.get_mut(device as usize);
            let Some(times) = times.and_then(|of| of.get_mut(number as usize)) else { continue };
            if *times == 0 {
                self.missing -= 1;
                if number < plan.messages {
                    let late = Instant::now().saturating_duration_since(plan.due(device, number));
                    self.latencies.record(late);
                }
            }
            *times = times.saturating_add(1);
        }
    }

    /// Number of the first `acknowledged` messages of a device that had no effect.
    pub(super) fn lost(&self, device: usize, acknowledged: u32) -> usize {
        let times = self.times.get(device).map_or(&[][..], Vec::as_slice);
        times.iter().take(acknowledged as usize).filter(|times| **times == 0).count()
    }

    /// Number of messages with more than one effect.
    pub(super) fn doubled(&self) -> usize {
        self.times.iter().flatten().filter(|times| **times > 1).count()
    }
}

/// The message numbers in a reading or a batch.
fn numbers(content: &ReadingView) -> Vec<u32> {
    let Some(bytes) = content.bytes() else { return Vec::new() };
    let number = |bytes: &[u8]| str::from_utf8(bytes).ok()?.parse().ok();
    if content.content_type != ContentType::BATCH.0 {
        return number(&bytes).into_iter().collect();
    }
    let readings = Chunk::from_bytes(&bytes).map(Chunk::into_readings).unwrap_or_default();
    readings.iter().filter_map(|reading| number(&reading.bytes)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ledger() -> Ledger {
        Ledger::new(
            2,
            Plan {
                port: 1,
                messages: 2,
                is_paced: true,
                interval: std::time::Duration::from_secs(1),
                start: Instant::now(),
            },
        )
    }

    fn text(device: u32, text: &str) -> ReadingView {
        let (stream, text) = (stream(device), Some(text.to_owned()));
        let content_type = ContentType::TEXT.0;
        ReadingView { stream, content_type, content_type_name: None, text, data: None }
    }

    fn outcome(code: &str) -> TxOutcome {
        TxOutcome { code: code.to_owned(), detail: String::new() }
    }

    #[test]
    fn counts_lost_and_duplicate_messages_by_outcome() {
        let ledger = ledger();
        let body = |n| BodyId([n; 32]);
        ledger.attached(body(1), &text(0, "0"));
        ledger.attached(body(2), &text(0, "1"));
        ledger.attached(body(3), &text(0, "1"));
        ledger.committed(body(1), &outcome("applied"));
        ledger.committed(body(1), &outcome("applied"));
        ledger.committed(body(2), &outcome("applied"));
        let lost = |device, acknowledged| ledger.counts().lost(device, acknowledged);
        assert_eq!((lost(0, 2), lost(1, 2), ledger.counts().doubled()), (0, 2, 0));
        ledger.committed(body(3), &outcome("seq_used"));
        assert_eq!(ledger.counts().doubled(), 0, "it took no effect");
        ledger.attached(body(4), &text(0, "0"));
        assert_eq!(ledger.counts().disordered, 2, "1 again, then 0");
        ledger.committed(body(4), &outcome("applied"));
        let counted = ledger.counts();
        assert_eq!((counted.doubled(), counted.bodies), (1, 3));
    }

    #[test]
    fn is_complete_when_all_messages_took_effect() {
        let ledger = ledger();
        let mut id = 0;
        let mut post = |device, number: &str| {
            id += 1;
            ledger.attached(BodyId([id; 32]), &text(device, number));
            BodyId([id; 32])
        };
        let is_complete = || *ledger.is_complete.subscribe().borrow();
        for (device, number) in [(0, "0"), (0, "1"), (0, "2"), (1, "0"), (1, "1"), (1, "2")] {
            assert!(!is_complete());
            let body = post(device, number);
            ledger.committed(body, &outcome("applied"));
        }
        assert!(is_complete());
        let (one, two) = (post(1, "2"), post(1, "1"));
        ledger.committed(one, &outcome("no_account"));
        assert!(!is_complete());
        ledger.committed(one, &outcome("seq_used"));
        ledger.committed(two, &outcome("applied"));
        assert!(is_complete());
        assert_eq!(ledger.counts().doubled(), 1);
    }
}
