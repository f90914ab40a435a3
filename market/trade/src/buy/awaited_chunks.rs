//! Awaited chunks: those that another purchase of the directory has paid and not yet received.
//!
//! A buyer reads them from the stores of the other purchases, so that it does not pay them again.
//! A store that another command has open cannot be read.
//!
//! Invariant: a buyer passes over an open store only if that store awaits no chunk of the offer. A
//! subscription says so by the absence of its [`AwaitedMark`].

use std::{
    fs,
    io::{self, ErrorKind},
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use tokio::{sync::Mutex, task::spawn_blocking};
use weft_core::digest::BodyId;
use weft_durable::replace_file;
use weft_market::{
    purchase::ChunkSet,
    store::{BuyerRecords, MarketStore, StoreError, SubscriptionRecords},
};
use weft_text::{Error, files::beside};

use super::bought_file::BoughtFile;
use crate::{
    DIRECTORY_LOCKED, MarketError, await_release,
    context::{BUYER_PREFIX, SUBSCRIPTION_PREFIX, entries_of, file_prefix, subscribed_stem},
    ledger::{HttpLedger, Ledger as _},
};

/// Lets one task at a time open other stores, so that tasks do not lock each other out.
static STORE_TURN: Mutex<()> = Mutex::const_new(());

/// An empty file that exists while a subscription may await a chunk of one offer.
pub(super) struct AwaitedMark(PathBuf);

impl AwaitedMark {
    pub(super) fn of(store: &Path, offer: BodyId) -> Self {
        Self(beside(&subscribed_stem(store, offer), ".awaited"))
    }

    /// Puts the mark on disk, which must precede a payment. Blocks.
    pub(super) fn set(&self) -> Result<(), Error> {
        if self.0.exists() {
            return Ok(());
        }
        replace_file(&self.0, &[]).map_err(|error| self.failure(&error))
    }

    /// Removes the mark unless `records` await a chunk. No payment for `offer` may be in progress.
    pub(super) fn review(&self, records: &BuyerRecords, offer: BodyId) -> Result<(), Error> {
        if !records.awaited(&offer).map_err(MarketError::from)?.is_empty() {
            return self.set();
        }
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(self.failure(&error)),
            _ => Ok(()),
        }
    }

    fn failure(&self, error: &io::Error) -> Error {
        Error::failed(format!("cannot change {}: {error}", self.0.display()))
    }
}

/// The chunks of `offer` that another store in `folders` has paid and can still receive, as after
/// a kill. The caller has the lock of the stream, so no other purchase pays for further chunks.
pub(super) async fn awaited_elsewhere(
    own_store: &Path,
    folders: &[PathBuf],
    offer: BodyId,
    ledger: &HttpLedger,
) -> Result<ChunkSet, Error> {
    let mut awaited = ChunkSet::default();
    let mut stores = entries_of(folders);
    stores.retain(|path| path != own_store && path.is_dir());
    for store in stores {
        for (channel, chunks) in await_release(|| read_in_turn(store.clone(), offer)).await? {
            if ledger.channel(channel).await.map_err(MarketError::from)?.is_some() {
                awaited.insert(chunks);
            }
        }
    }
    Ok(awaited)
}

async fn read_in_turn(store: PathBuf, offer: BodyId) -> Result<Vec<(BodyId, Range<u64>)>, Error> {
    let turn = STORE_TURN.lock().await;
    let found = spawn_blocking(move || {
        let _turn = turn;
        read_awaited(&store, offer)
    });
    found.await.map_err(Error::failed)?
}

/// A purchase creates its file before its first payment, so a store without one stays closed.
fn read_awaited(store: &Path, offer: BodyId) -> Result<Vec<(BodyId, Range<u64>)>, Error> {
    let name = store.file_name().unwrap_or_default().to_string_lossy();
    let is_of_offer = name.strip_prefix(BUYER_PREFIX) == Some(file_prefix(&offer.to_string()));
    let records = if is_of_offer && BoughtFile::exists(store) {
        MarketStore::open(store).map(|store| BuyerRecords::new(Arc::new(store)))
    } else if name.starts_with(SUBSCRIPTION_PREFIX)
        && BoughtFile::exists(&subscribed_stem(store, offer))
    {
        let opened = MarketStore::open_small(store);
        opened.map(|store| SubscriptionRecords::new(Arc::new(store)).of_offer(offer))
    } else {
        return Ok(Vec::new());
    };
    match records {
        Err(StoreError::Locked { .. })
            if is_of_offer || AwaitedMark::of(store, offer).0.exists() =>
        {
            let cause = format!("{} is in use, and may await a paid chunk", store.display());
            Err(Error::failed(cause)
                .with_code(DIRECTORY_LOCKED)
                .next("retry when the other command has received that chunk, or has ended"))
        }
        Err(StoreError::Locked { .. }) => Ok(Vec::new()),
        records => Ok(records.and_then(|it| it.awaited(&offer)).map_err(MarketError::from)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OFFER: BodyId = BodyId::ZERO;

    fn is_refused(store: &Path) -> bool {
        read_awaited(store, OFFER).is_err_and(|error| error.code() == Some(DIRECTORY_LOCKED))
    }

    #[test]
    fn the_open_store_of_a_purchase_is_never_passed_over() {
        let market = tempfile::tempdir().unwrap();
        let dir = market.path().join(format!("{BUYER_PREFIX}{}", file_prefix(&OFFER.to_string())));
        let open = MarketStore::open(&dir).unwrap();
        fs::write(beside(&dir, ".readings"), []).unwrap();
        assert!(is_refused(&dir));
        drop(open);
        assert_eq!(read_awaited(&dir, OFFER).unwrap(), []);
    }

    #[test]
    fn the_open_store_of_a_subscription_is_passed_over_only_without_its_mark() {
        let market = tempfile::tempdir().unwrap();
        let dir = market.path().join(format!("{SUBSCRIPTION_PREFIX}1"));
        let open = SubscriptionRecords::new(Arc::new(MarketStore::open_small(&dir).unwrap()));
        fs::write(beside(&subscribed_stem(&dir, OFFER), ".readings"), []).unwrap();
        let mark = AwaitedMark::of(&dir, OFFER);
        mark.set().unwrap();
        assert!(is_refused(&dir));
        mark.review(&open.of_offer(OFFER), OFFER).unwrap();
        assert_eq!(read_awaited(&dir, OFFER).unwrap(), []);
    }
}
