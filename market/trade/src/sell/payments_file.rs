//! Payments file: the unclaimed payments of a seller, for commands that cannot open its store.
//!
//! The file is derived from the store, and lags by some seconds. No claim depends on it.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, task::spawn_blocking, time::sleep};
use weft_core::digest::BodyId;
use weft_text::files::beside;

use crate::context::seller_dirs;

const SUFFIX: &str = ".payments.json";

/// Shortest time between two writes.
const WRITE_PAUSE: Duration = Duration::from_secs(1);

/// Paid ticks by the id of the channel.
pub type PaidTicks = BTreeMap<String, u32>;

pub(super) struct PaymentsFile {
    path: PathBuf,
    ticks: Mutex<PaidTicks>,
    changed: Notify,
}

impl PaymentsFile {
    /// The file beside the store `dir`.
    pub(super) fn new(dir: &Path) -> Self {
        Self { path: beside(dir, SUFFIX), ticks: Mutex::default(), changed: Notify::new() }
    }

    pub(super) fn handle_paid(&self, channel: BodyId, ticks: u32) {
        self.ticks().insert(channel.to_string(), ticks);
        self.changed.notify_one();
    }

    pub(super) fn handle_claimed(&self, channel: BodyId, ticks: u32) {
        let mut all = self.ticks();
        let channel = channel.to_string();
        // The buyer can have paid further ticks while the claim was in flight.
        if all.get(&channel).is_some_and(|paid| *paid <= ticks) {
            all.remove(&channel);
        }
    }

    pub(super) async fn keep_writing(&self) {
        loop {
            self.changed.notified().await;
            let path = self.path.clone();
            let json = serde_json::to_vec(&*self.ticks());
            // The store reports a disk that fails.
            let _ = spawn_blocking(move || weft_durable::replace_file(&path, &json?)).await;
            sleep(WRITE_PAUSE).await;
        }
    }

    fn ticks(&self) -> MutexGuard<'_, PaidTicks> {
        self.ticks.lock()
    }
}

/// The payments that the sellers in `folders` have noted. The ledger may show them as claimed.
pub fn noted_payments(folders: &[PathBuf]) -> PaidTicks {
    let text = |dir: &PathBuf| weft_durable::read_text(beside(dir, SUFFIX)).ok();
    let mut all = PaidTicks::new();
    for text in seller_dirs(folders).iter().filter_map(text) {
        for (channel, ticks) in serde_json::from_str::<PaidTicks>(&text).unwrap_or_default() {
            let known = all.entry(channel).or_default();
            *known = ticks.max(*known);
        }
    }
    all
}
