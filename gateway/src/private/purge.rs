//! Purge for a backup: removes the erased readings from the files at once.
//!
//! Invariant: after a success, neither store has a reading of an erasure from before the call.
//! Trace events are the exception, because their company can still need its chunks.

use std::{collections::BTreeMap, error::Error, sync::Arc};

use tokio::{runtime::Handle, task::spawn_blocking};
use weft_core::{codec::Encode as _, device::AccountRef};
use weft_registry::EventStream;
use weft_sealed::access::{Deletion, PrivateStore, PrivateStream};

use crate::queue::{Content, Store};

type Failure = Box<dyn Error + Send + Sync>;

/// The caller has copied the erasures into `store`, and keeps all other deletions out.
pub(crate) async fn purge_erased(store: &PrivateStore, queue: Arc<Store>) -> Result<(), Failure> {
    let devices = store.devices_with_erasures().await?;
    // First the queue: a message that leaves it is in a final chunk, which the sweep then finds.
    if !devices.is_empty() {
        let store = store.clone();
        let queue = queue.clone();
        spawn_blocking(move || require_none_waiting(&store, &queue)).await??;
    }
    for device in devices {
        sweep(store, device).await?;
    }
    // Each erasure sets this mark too.
    if !store.needs_purge(Deletion::Expiry).await? {
        return Ok(());
    }
    if !store.purge().await? || !spawn_blocking(move || queue.purge()).await?? {
        return Err("the disk lacks the room to rewrite the stores".into());
    }
    // The marks end only after both stores are rewritten, so a failure or a crash repeats the
    // purge.
    store.mark_purged(Deletion::Erasure).await?;
    store.mark_purged(Deletion::Expiry).await?;
    tracing::info!("deleted readings are purged from the files");
    Ok(())
}

/// An erased reading stays in the queue until its batch is final. Blocks.
fn require_none_waiting(store: &PrivateStore, queue: &Store) -> Result<(), Failure> {
    let mut filters = BTreeMap::new();
    for entry in queue.messages() {
        let (device, stream, readings) = match entry?.content {
            Content::Private { device, stream, reading } => (device, stream, vec![reading]),
            Content::History { device, stream, readings } => (device, stream, readings),
            Content::Reading { .. } | Content::Sealed(_) | Content::Fleet(_) => continue,
        };
        let key = (device.to_bytes(), stream.clone());
        if !filters.contains_key(&key) {
            let found = store.erasure_filters(vec![PrivateStream { device, name: stream }]);
            filters.insert(key.clone(), Handle::current().block_on(found)?);
        }
        let mut own = filters.get(&key).into_iter().flatten();
        if own.any(|filter| readings.iter().any(|reading| !filter.allows(reading))) {
            return Err("some of them still wait for the ledger".into());
        }
    }
    Ok(())
}

async fn sweep(store: &PrivateStore, device: AccountRef) -> Result<(), Failure> {
    let mut page = store.streams_of(device, None).await?;
    while !page.is_empty() {
        for stream in page.iter().filter(|it| EventStream::parse(it.name.as_str()).is_none()) {
            store.sweep(stream).await?;
        }
        page = store.streams_of(device, page.last()).await?;
    }
    Ok(())
}
