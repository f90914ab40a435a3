//! Survey of a buyer's channels: compares the stored channels of an offer with the ledger.
//!
//! Invariant: the state of the ledger decides whether a channel is open. The history of its opening
//! may be pruned.

use weft_core::{
    market::{
        chain::PayChain,
        objects::{Channel, Listing},
        terms::Unit,
    },
    time::Time,
};
use weft_market::store::{BuyerRecords, StoredChannel};

use super::{
    chain_seed::ChainSeed,
    channel::{BuyerChannel, FINAL_REFUSALS, OpenError, blocking},
};
use crate::ledger::{Ledger, post_sealed, retry_transient};

/// The open channels of one offer.
pub struct ChannelSurvey {
    /// Open channels, in ascending order of their expiries.
    pub open: Vec<BuyerChannel>,
}

impl ChannelSurvey {
    /// Deletes the records of settled channels, sends a stored channel that was possibly never
    /// sent, and adds the open channels of a newer copy of the store.
    pub async fn take(
        ledger: &dyn Ledger,
        records: &BuyerRecords,
        listing: &Listing,
    ) -> Result<Self, OpenError> {
        let offer = listing.id;
        let is_per_chunk = listing.offer.unit == Unit::Chunk;
        let seed = ChainSeed::load(records).await?;
        let stored = blocking(records, move |records| records.channels_of(&offer)).await?;
        let mut found = Vec::new();
        for stored in stored.into_iter().filter(|stored| stored.payer == ledger.account()) {
            match find(ledger, &stored).await {
                Ok(Some(channel)) => {
                    found.push((channel, stored.purchase.map(|purchase| purchase.secret)));
                    continue;
                }
                Ok(None) => {}
                Err(OpenError::Ledger(error)) if error.is_obstructed() => continue,
                Err(error) => return Err(error),
            }
            let claimed = retry_transient(|| ledger.settled_ticks(stored.id)).await?;
            blocking(records, move |records| records.settle(&stored, claimed, is_per_chunk))
                .await?;
        }
        for channel in retry_transient(|| ledger.channels_for(offer)).await? {
            let is_known = found.iter().any(|(known, _)| known.id == channel.id);
            if !is_known && seed.has_created(&channel.terms.salt) {
                found.push((channel.clone(), None));
                blocking(records, move |records| {
                    let next = records.position(&offer)?.map_or(0, |position| position.next);
                    records.put_found(&channel, next)
                })
                .await?;
            }
        }
        let mut open = Vec::new();
        for (channel, secret) in found {
            let id = channel.id;
            let salt = channel.terms.salt;
            let secret = secret.unwrap_or_else(|| seed.secret(&salt));
            let counter = blocking(records, move |records| records.counter(&id)).await?;
            let chain = PayChain::new(salt, secret, channel.terms.length);
            open.extend(chain.map(|chain| BuyerChannel { channel, chain, counter }));
        }
        open.sort_by_key(|open| open.channel.terms.expiry);
        Ok(Self { open })
    }
}

/// Looks up a stored channel, and sends its opening again if that can still take effect. `None` if
/// the channel is settled or was rejected. Fails if the opening has no outcome.
async fn find(ledger: &dyn Ledger, stored: &StoredChannel) -> Result<Option<Channel>, OpenError> {
    let look_up = || retry_transient(|| ledger.channel(stored.id));
    let mut found = look_up().await?;
    if found.is_none()
        && let Some(purchase) = &stored.purchase
    {
        let mut posted = Ok(());
        if retry_transient(|| ledger.committed(Time::ZERO)).await? < stored.terms.expiry {
            posted = post_sealed(ledger, &purchase.sealed).await;
        }
        // A refusal does not show that an earlier attempt had no effect.
        found = look_up().await?;
        if let Err(error) = posted
            && found.is_none()
            && !error.has_outcome(FINAL_REFUSALS)
        {
            return Err(error.into());
        }
    }
    Ok(found.map(|found| found.channel))
}
