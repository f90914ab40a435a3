//! Deletion rules: follows `retention.toml`, and copies its erasures into the private store.
//!
//! Invariant: an erasure that has reached the store holds for good, whatever happens to the file.
//! A store from an older backup gets the erasures of the file before its first read.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use tokio::{
    sync::{Mutex as AsyncMutex, watch},
    task::spawn_blocking,
};
use weft_core::{
    device::AccountRef,
    time::{Span, Time},
    tx::StreamName,
};
use weft_registry::{ErasedSpan, RegistryError, Retention, Retentions, parse_address};
use weft_sealed::{
    access::{Erasure, PrivateStore},
    store::StoreError,
};

use crate::device::FileWatch;

/// The rules of all private devices.
pub(crate) struct DeletionRules {
    registry: PathBuf,
    file: Mutex<FileWatch>,
    /// The last valid content of the file. Locked until the store has its erasures.
    content: AsyncMutex<Retentions>,
    /// The retention of each device that has one. Sent after each load of the file.
    pub(super) retentions: watch::Sender<Vec<(AccountRef, Span)>>,
}

impl DeletionRules {
    pub(crate) fn open(registry: &Path) -> Result<Self, RegistryError> {
        let file = Mutex::new(FileWatch::new(Retentions::path(registry)));
        let content = AsyncMutex::new(Retentions::load(registry)?);
        Ok(Self { registry: registry.into(), file, content, retentions: watch::Sender::default() })
    }

    /// Whether the file has changed since the last call.
    pub(super) fn has_changed(&self) -> bool {
        self.file.lock().has_changed()
    }

    /// The time for which the readings of `device` are kept; `None` without a limit.
    pub(crate) fn retention_of(&self, device: AccountRef) -> Option<Span> {
        self.retentions.borrow().iter().find(|(own, _)| *own == device).map(|(_, keep)| *keep)
    }

    /// Returns why the rules in force may differ from the file.
    pub(crate) fn problem(&self) -> Option<String> {
        self.file.lock().problem()
    }

    /// Reads the file, and returns after `store` has its erasures. An invalid file changes nothing.
    pub(crate) async fn apply(&self, store: &PrivateStore) -> Result<(), StoreError> {
        let mut content = self.content.lock().await;
        let registry = self.registry.clone();
        let loaded = spawn_blocking(move || Retentions::load(&registry)).await;
        let loaded = loaded.map_err(|error| StoreError::Stopped { cause: error.to_string() })?;
        self.file.lock().set_failed(loaded.is_err());
        match loaded {
            Ok(loaded) => *content = loaded,
            Err(error) => tracing::error!(%error, "the earlier retentions stay in force"),
        }
        let mut retentions = Vec::new();
        for Retention { claim, keep_ms, erased, .. } in content.devices.values() {
            let address = parse_address(&claim.address).expect("the load has checked the address");
            // The rules name one generation, so the buyer of a device does not inherit them.
            let device = AccountRef { address, generation: claim.generation };
            retentions.extend(keep_ms.map(|ms| (device, Span::from_millis(ms))));
            if !erased.is_empty() {
                store.add_erasures(device, &Vec::from_iter(erased.iter().map(erasure))).await?;
            }
        }
        self.retentions.send_replace(retentions);
        Ok(())
    }
}

fn erasure(span: &ErasedSpan) -> Erasure {
    let parse = |name| StreamName::parse(name).expect("the load has checked the name");
    let stream = span.stream.as_deref().map(parse);
    Erasure::new(stream.as_ref(), Time::from_millis(span.since)..Time::from_millis(span.until))
}
