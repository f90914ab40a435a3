//! Watches of a purchase: extends its channel in time, and notices that its session is in vain.

use std::{sync::Arc, time::Duration};

use tokio::{sync::oneshot, time::sleep};
use weft_core::{
    digest::BodyId,
    market::objects::{Channel, Listing},
};

use super::extend_channel;
use crate::ledger::Ledger;

/// Interval between two checks of the expiry of a channel in use.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(60);

/// Extends `channel` while its offer is listed, until the returned sender is dropped. A started
/// extension is completed, because it may hold the lock of the key.
pub(crate) fn keep_open(ledger: Arc<dyn Ledger>, mut channel: Channel) -> oneshot::Sender<()> {
    let (sender, mut dropped) = oneshot::channel();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = &mut dropped => return,
                () = sleep(EXTENSION_INTERVAL) => {}
            }
            if let Ok(Some(_)) = ledger.listing(channel.terms.offer).await
                && let Ok(expiry) = extend_channel(&*ledger, &channel).await
            {
                channel.terms.expiry = expiry;
            }
        }
    });
    sender
}

/// Whether the ledger shows that the offer or `channel` has ended, or that the seller has moved.
pub(crate) async fn is_outdated(ledger: Arc<dyn Ledger>, known: Listing, channel: BodyId) -> bool {
    let is_elsewhere = |Listing { offer, .. }| {
        offer.endpoint != known.offer.endpoint || offer.addresses != known.offer.addresses
    };
    ledger.listing(known.id).await.is_ok_and(|listed| listed.is_none_or(is_elsewhere))
        || matches!(ledger.channel(channel).await, Ok(None))
}
