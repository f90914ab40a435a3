//! Refund of one channel of a subscription that does not run.
//!
//! Invariant: a channel stays open while a paid chunk lacks its key, which a close would give up.

use std::{path::PathBuf, sync::Arc};

use tokio::task::spawn_blocking;
use weft_core::digest::BodyId;
use weft_market::store::{MarketStore, Store, StoreError, SubscriptionRecords};
use weft_readings::BuyerEndpoint;
use weft_sealed::store::group_commit::GroupCommitWriter;
use weft_text::Error;

use crate::{
    MarketAccount, MarketError,
    buy::{bought_file::BoughtFile, driver::MarketBuyer},
    context::{SUBSCRIPTION_PREFIX, entries_of, subscribed_stem},
};

/// A channel, with the locked store of the subscription that has opened it.
pub(in crate::buy) struct SubscribedChannel {
    store: Arc<dyn Store>,
    offer: BodyId,
    channel: BodyId,
}

impl SubscribedChannel {
    /// Searches the stopped subscriptions in `folders`.
    pub(in crate::buy) async fn find(
        folders: &[PathBuf],
        offer: BodyId,
        channel: BodyId,
    ) -> Result<Option<Self>, Error> {
        let paths = entries_of(folders);
        let found = spawn_blocking(move || Self::search(paths, offer, channel)).await;
        Ok(found.map_err(Error::failed)?.map_err(MarketError::from)?)
    }

    /// Asks the seller to close the channel, and waits for that.
    pub(in crate::buy) async fn refund(self, account: MarketAccount) -> Result<(), Error> {
        let Self { store, offer, channel } = self;
        // A seller with the same key signs the close.
        account.lock.share().await?;
        let dial = BuyerEndpoint::open().await?;
        let records = SubscriptionRecords::new(store.clone()).of_offer(offer);
        let writer = GroupCommitWriter::start(store).for_offer(offer);
        let buyer = MarketBuyer::with_records(records, writer, account.key, account.ledger, dial);
        let awaits_key = match buyer.awaits_key(offer).await {
            Err(MarketError::NoOffer) => false,
            awaits => awaits?,
        };
        if awaits_key {
            return Err(Error::failed(
                "a paid chunk is missing or was refused; `weft market subscribe` with --refund \
                 settles it",
            ));
        }
        let results = buyer.refund(offer, Some(channel)).await?;
        Ok(results.into_iter().try_for_each(|(_, closed)| closed)?)
    }

    fn search(
        paths: Vec<PathBuf>,
        offer: BodyId,
        channel: BodyId,
    ) -> Result<Option<Self>, StoreError> {
        let paths = paths.into_iter().filter(|path| {
            path.file_name().unwrap_or_default().to_string_lossy().starts_with(SUBSCRIPTION_PREFIX)
        });
        for path in paths.filter(|path| BoughtFile::exists(&subscribed_stem(path, offer))) {
            let store: Arc<dyn Store> = match MarketStore::open_small(&path) {
                Err(StoreError::Locked { .. }) => continue,
                store => Arc::new(store?),
            };
            let purchases = SubscriptionRecords::new(store.clone()).of_offer(offer).purchases()?;
            if purchases.iter().any(|purchase| purchase.channel() == channel) {
                return Ok(Some(Self { store, offer, channel }));
            }
        }
        Ok(None)
    }
}
