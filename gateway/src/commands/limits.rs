//! Sender limits: a token bucket and a number of open commands, for each sender and device.
//!
//! Invariant: a command beyond a limit costs no write, so a flood takes no sync from other senders.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};
use weft_core::address::Address;

/// Time in which a sender earns one command.
const INTERVAL: Duration = Duration::from_millis(100);

/// Number of commands that a sender can save up, and that it can have open.
const BURST: u32 = 64;

/// The device, and the account of the sender or the Grant that all its users share.
pub(super) type LimitKey = (Address, [u8; 32]);

#[derive(Default)]
pub(super) struct Limits(Mutex<HashMap<LimitKey, Bucket>>);

struct Bucket {
    /// The time at which the bucket is full again.
    full_at: Instant,
    open: Arc<Semaphore>,
}

impl Limits {
    /// Returns the place of one open command; `None` beyond a limit.
    pub(super) fn admit(&self, key: LimitKey) -> Option<OwnedSemaphorePermit> {
        let mut buckets = self.0.lock();
        let now = Instant::now();
        let new = || Bucket { full_at: now, open: Arc::new(Semaphore::new(BURST as usize)) };
        let bucket = buckets.entry(key).or_insert_with(new);
        let full_at = bucket.full_at.max(now) + INTERVAL;
        let place = bucket.open.clone().try_acquire_owned().ok();
        place.filter(|_| full_at <= now + INTERVAL * BURST).inspect(|_| bucket.full_at = full_at)
    }

    pub(super) fn remove_idle(&self) {
        let now = Instant::now();
        self.0.lock().retain(|_, it| it.full_at > now || Arc::strong_count(&it.open) > 1);
    }
}
