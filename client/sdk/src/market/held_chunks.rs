//! Held chunks: those that a directory has from other purchases of the same stream and source.

use std::{
    fs,
    ops::Range,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use tokio::{sync::Mutex, task::spawn_blocking};
use weft_client::host::market::{HttpLedger, MarketError, find_held};
use weft_core::{digest::BodyId, market::objects::Listing};
use weft_market::{
    drive::{Dial, Ledger as _},
    purchase::{ChunkMark, ChunkSet, Held, Holdings, Omission, Subscribed},
    store::{BuyerRecords, FjallStore, SubscriptionRecords},
};

use super::{
    borrowed_store::borrow_store,
    bought_file::BoughtFile,
    context::{BUYER_PREFIX, SUBSCRIPTION_PREFIX, file_prefix, subscribed_stem},
    describe_gap,
};
use crate::Error;

/// Lets one task at a time borrow a store, so that the other tasks block no threads.
static STORE_TURN: Mutex<()> = Mutex::const_new(());

/// The files of one stream and source, as one purchase sees them.
#[derive(Clone)]
pub(super) struct StreamFiles {
    own: BoughtFile,
    others: Vec<BoughtFile>,
}

impl StreamFiles {
    pub(super) fn around(own: BoughtFile) -> Self {
        Self { others: own.of_other_offers(), own }
    }

    pub(super) fn index_of(&self, file: &BoughtFile) -> Option<usize> {
        self.others.iter().position(|other| other.is_same(file))
    }

    /// Finds the chunks that the purchase of `listing` need not buy. Asks the seller if another
    /// purchase has chunks.
    pub(super) async fn find_held(
        &self,
        subscribed: Option<Subscribed>,
        awaited: ChunkSet,
        listing: &Listing,
        ledger: &HttpLedger,
        dial: &dyn Dial,
    ) -> Result<Held, Error> {
        let files = self.clone();
        let mut holdings = spawn_blocking(move || files.read()).await.map_err(Error::failed)??;
        holdings.subscribed = subscribed;
        holdings.awaited = awaited;
        let read_mark = |offer, sequence| self.read_mark(offer, sequence);
        find_held(holdings, read_mark, listing, ledger, dial).await
    }

    fn read(&self) -> Result<Holdings, Error> {
        let mut holdings = Holdings::default();
        for (offer, file) in self.others.iter().enumerate() {
            file.read(|chunk| {
                holdings.add_other(offer, chunk.sequence, chunk.batch, &chunk.readings);
                Ok(())
            })?;
        }
        self.own.read(|chunk| {
            holdings.add_own(chunk.batch, &chunk.readings);
            Ok(())
        })?;
        Ok(holdings)
    }

    fn read_mark(&self, offer: usize, sequence: u64) -> Result<ChunkMark, Error> {
        let mut mark = None;
        self.others.get(offer).expect("an offer of the holdings").read(|chunk| {
            if chunk.sequence == sequence {
                mark = Some(ChunkMark::of(chunk.batch, &chunk.readings));
            }
            Ok(())
        })?;
        mark.ok_or_else(|| {
            Error::failed(format!("bought chunk {sequence} has left its file meanwhile"))
                .next("repeat the command")
        })
    }
}

/// The chunks of `offer` that a store beside `own_store` has paid and can still receive, as after
/// a kill.
pub(super) async fn awaited_elsewhere(
    own_store: &Path,
    offer: BodyId,
    ledger: &HttpLedger,
) -> Result<ChunkSet, Error> {
    let mut awaited = ChunkSet::default();
    for store in stores_beside(own_store) {
        let turn = STORE_TURN.lock().await;
        let found = spawn_blocking(move || {
            let _turn = turn;
            read_awaited(&store, offer)
        });
        for (channel, chunks) in found.await.map_err(Error::failed)?? {
            if ledger.channel(channel).await.map_err(MarketError::from)?.is_some() {
                awaited.insert(chunks);
            }
        }
    }
    Ok(awaited)
}

/// The text and the field of the note about `omission`.
pub(super) fn describe_omission(omission: &Omission) -> (String, (&'static str, Value)) {
    if omission.is_gap() {
        let (text, gap) = describe_gap(&omission.chunks, &omission.cause.to_string());
        (text, ("gap", gap))
    } else {
        (format!("note: {omission}"), ("code", json!("not_compared")))
    }
}

fn stores_beside(store: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(store.parent().unwrap_or(Path::new("."))).into_iter().flatten();
    let paths = entries.flatten().map(|entry| entry.path());
    paths.filter(|path| path.file_name() != store.file_name() && path.is_dir()).collect()
}

/// A purchase creates its file before its first payment, so a store without one stays closed.
fn read_awaited(store: &Path, offer: BodyId) -> Result<Vec<(BodyId, Range<u64>)>, Error> {
    let name = store.file_name().unwrap_or_default().to_string_lossy();
    let is_of_offer = name.strip_prefix(BUYER_PREFIX) == Some(file_prefix(&offer.to_string()));
    let records = if is_of_offer && BoughtFile::exists(store) {
        borrow_store(store, FjallStore::open)?.map(BuyerRecords::new)
    } else if name.starts_with(SUBSCRIPTION_PREFIX)
        && BoughtFile::exists(&subscribed_stem(store, offer))
    {
        let borrowed = borrow_store(store, FjallStore::open_small)?;
        borrowed.map(|store| SubscriptionRecords::new(store).of_offer(offer))
    } else {
        None
    };
    // A running purchase keeps the lock of its stream while it lacks a key.
    let Some(records) = records else { return Ok(Vec::new()) };
    Ok(records.awaited(&offer).map_err(MarketError::from)?)
}
