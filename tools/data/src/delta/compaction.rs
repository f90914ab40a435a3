//! Log compaction: writes checkpoints, and deletes obsolete checkpoints and tombstones.
//!
//! Invariant: the size of the log is linear in its entries, although a checkpoint names all files.

use serde_json::json;
use weft_api::machine_time;

use super::{
    DeltaLog,
    action::Action,
    checkpoint,
    replay::{CheckpointId, POINTER},
};
use crate::failure::Failure;

/// Number of entries between two checkpoints.
const INTERVAL: u64 = 100;

/// Number of checkpoints that stay. A reader may still load the one before the newest.
const KEPT: usize = 2;

/// Table property with the lifetime of tombstones, and its default.
const RETENTION: (&str, &str) = ("delta.deletedFileRetentionDuration", "interval 1 week");

impl DeltaLog {
    /// Writes a checkpoint if one is due after the entry `version`.
    pub(super) async fn compact(&mut self, version: u64) -> Result<(), Failure> {
        if version == 0 || !version.is_multiple_of(INTERVAL) {
            return Ok(());
        }
        self.expire_tombstones();
        self.write_checkpoint(version).await?;
        for old in (1..=version / INTERVAL).rev().skip(KEPT).map(|number| number * INTERVAL) {
            // Without the earlier entries, time travel needs the checkpoint.
            let is_obsolete = self.store.size(&self.checkpoint_name(old)).await?.is_some()
                && self.store.size(&self.entry_name(old - 1)).await?.is_some();
            if !is_obsolete || !self.store.discard(&self.checkpoint_name(old)).await {
                break;
            }
        }
        Ok(())
    }

    fn expire_tombstones(&mut self) {
        let retention_ms = interval_ms(self.property(RETENTION.0).unwrap_or(RETENTION.1));
        let oldest = machine_time().as_millis().saturating_sub(retention_ms.unwrap_or(u64::MAX));
        self.tombstones.retain(|_, remove| remove.deletion_timestamp.unwrap_or(0) >= oldest);
    }

    async fn write_checkpoint(&self, version: u64) -> Result<(), Failure> {
        let none = Action::default;
        let head = [
            Action { protocol: Some(self.protocol.clone()), ..none() },
            Action { meta_data: self.metadata.clone(), ..none() },
        ];
        let cursors = self.cursors.values().map(|it| Action { txn: Some(it.clone()), ..none() });
        let files = self.files.values().map(|it| Action { add: Some(it.clone()), ..none() });
        let removed =
            self.tombstones.values().map(|it| Action { remove: Some(it.clone()), ..none() });
        let domains = self.domains.values().filter(|it| !it.removed);
        let domains = domains.map(|it| Action { domain_metadata: Some(it.clone()), ..none() });
        let all = head.into_iter().chain(cursors).chain(domains).chain(files).chain(removed);
        let mut size = 0;
        let bytes = checkpoint::encode(all.inspect(|_| size += 1));
        self.store.create(&self.checkpoint_name(version), bytes.map_err(Failure::failed)?).await?;
        let pointer = json!({ "version": version, "size": size }).to_string();
        self.store.replace(&self.name(POINTER), pointer.into()).await
    }

    fn checkpoint_name(&self, version: u64) -> String {
        self.name(&CheckpointId { version, parts: None }.file(1))
    }
}

/// Parses a duration such as `interval 30 days`.
fn interval_ms(text: &str) -> Option<u64> {
    let text = text.to_lowercase();
    let (count, unit) = text.trim().trim_start_matches("interval").trim().split_once(' ')?;
    let unit_ms = match unit.trim().trim_end_matches('s') {
        "second" => 1_000,
        "minute" => 60_000,
        "hour" => 3_600_000,
        "day" => 86_400_000,
        "week" => 604_800_000,
        _ => return None,
    };
    count.parse::<u64>().ok()?.checked_mul(unit_ms)
}
