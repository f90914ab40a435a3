//! Log replay: reads the newest checkpoint and the entries after it.
//!
//! Invariant: `_last_checkpoint` only saves a listing. A missing or outdated one changes no result.

use bytes::Bytes;
use serde::Deserialize;

use super::{DeltaLog, action::Action, checkpoint};
use crate::{failure::Failure, rows::Table, store::HistoryStore};

/// File that names the newest checkpoint.
pub(super) const POINTER: &str = "_last_checkpoint";

/// Identity of a checkpoint, and the content of [`POINTER`].
#[derive(Clone, Copy, Deserialize)]
pub(super) struct CheckpointId {
    pub(super) version: u64,
    pub(super) parts: Option<u32>,
}

impl CheckpointId {
    /// The name of a part, from 1.
    pub(super) fn file(self, part: u32) -> String {
        let part = self.parts.map(|count| format!(".{part:010}.{count:010}")).unwrap_or_default();
        format!("{:020}.checkpoint{part}.parquet", self.version)
    }

    /// The checkpoint that begins with this file.
    fn of_file(name: &str) -> Option<Self> {
        let parts = name.split('.').nth(3).and_then(|count| count.parse().ok());
        Some(Self { version: version_of(name)?, parts }).filter(|id| id.file(1) == name)
    }
}

impl DeltaLog {
    pub(super) async fn replay(store: &HistoryStore, table: Table) -> Result<Self, Failure> {
        let mut log = Self::empty(store, table);
        let pointer = store.read(&log.name(POINTER)).await?;
        if let Some(id) = pointer.and_then(|bytes| serde_json::from_slice(&bytes).ok())
            && let Some(mut log) = Self::at_checkpoint(store, table, id).await?
            // A cleanup deletes the oldest entries first, so all later ones exist.
            && log.last_entry.is_some()
        {
            return log.read_entries().await.map(|()| log);
        }
        let mut names = store.list(&log.name("")).await?;
        names.sort_unstable();
        for id in names.iter().rev().filter_map(|name| CheckpointId::of_file(name)) {
            if let Some(found) = Self::at_checkpoint(store, table, id).await? {
                log = found;
                break;
            }
        }
        log.read_entries().await?;
        let entries = names.iter().filter(|name| name.ends_with(".json"));
        if entries.filter_map(|name| version_of(name)).any(|version| version >= log.next) {
            return Err(store.damaged(&log.entry_name(log.next), "missing before later entries"));
        }
        Ok(log)
    }

    /// Reads entries up to the first missing one.
    pub(super) async fn read_entries(&mut self) -> Result<(), Failure> {
        loop {
            let Some((entry, actions)) = self.read_entry(self.next).await? else { return Ok(()) };
            actions.into_iter().for_each(|action| self.apply(action));
            self.next += 1;
            self.last_entry = Some(entry);
        }
    }

    /// The bytes and the actions of an entry; `None` if the entry does not exist.
    pub(super) async fn read_entry(
        &self,
        version: u64,
    ) -> Result<Option<(Bytes, Vec<Action>)>, Failure> {
        let name = self.entry_name(version);
        let Some(entry) = self.store.read(&name).await? else { return Ok(None) };
        let actions = serde_json::Deserializer::from_slice(&entry).into_iter();
        let actions: Result<_, _> = actions.collect();
        Ok(Some((entry, actions.map_err(|error| self.store.damaged(&name, error))?)))
    }

    /// Returns `None` if a part of the checkpoint is missing.
    async fn at_checkpoint(
        store: &HistoryStore,
        table: Table,
        id: CheckpointId,
    ) -> Result<Option<Self>, Failure> {
        let mut log = Self::empty(store, table);
        for part in 1..=id.parts.unwrap_or(1).max(1) {
            let name = log.name(&id.file(part));
            let Some(bytes) = store.read(&name).await? else { return Ok(None) };
            let decoded = checkpoint::decode(bytes, |action| log.apply(action));
            decoded.map_err(|error| store.damaged(&name, error))?;
        }
        log.last_entry = store.read(&log.entry_name(id.version)).await?;
        log.next = id.version.saturating_add(1);
        Ok(Some(log))
    }
}

fn version_of(name: &str) -> Option<u64> {
    name.split('.').next()?.parse().ok()
}
