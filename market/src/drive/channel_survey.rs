//! Survey of a buyer's channels: compares the stored channels of an offer with the ledger.
//!
//! Invariant: the state of the ledger decides whether a channel is open. The history of its opening
//! may be pruned.

use weft_core::{
    digest::BodyId,
    market::{
        chain::PayChain,
        objects::{Channel, Listing},
        terms::Unit,
    },
    time::Time,
    units::Amount,
};

use super::{
    chain_seed::ChainSeed,
    channel::{BuyerChannel, FINAL_REFUSALS, OpenError, blocking},
    ledger::Ledger,
    retry::{post_sealed, retry_transient},
};
use crate::{
    purchase::ChannelRecord,
    store::{BuyerRecords, StoredChannel},
};

/// Earlier purchases from one offer.
pub struct PurchaseHistory {
    /// Open channel to resume, if there is one.
    pub resumed: Option<BuyerChannel>,
    /// Amount spent through all other channels.
    pub spent: Amount,
}

/// All channels of one offer.
#[non_exhaustive]
pub struct ChannelSurvey {
    /// Open channels, in ascending order of their expiries.
    pub open: Vec<BuyerChannel>,
    /// Amount spent through settled channels.
    pub settled: Amount,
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
        let settled = blocking(records, move |records| records.spent(&offer)).await?;
        Ok(Self { open, settled })
    }

    /// Removes and returns the newest channel that can continue and is not among `used_up`.
    pub fn take_resumable(&mut self, used_up: &[BodyId]) -> Option<BuyerChannel> {
        let is_resumable = |open: &BuyerChannel| {
            open.record().can_continue() && !used_up.contains(&open.channel.id)
        };
        Some(self.open.remove(self.open.iter().rposition(is_resumable)?))
    }

    /// Amount spent through the settled and the open channels.
    pub fn amount_spent(&self) -> Amount {
        let open = self.open.iter().map(|open| open.amount_spent().0);
        Amount(open.fold(self.settled.0, u64::saturating_add))
    }
}

impl BuyerChannel {
    /// Amount paid so far, by this store or by a newer copy of it.
    pub fn amount_spent(&self) -> Amount {
        self.record().funds().spent
    }

    /// Amount that the channel can pay in total.
    pub fn capacity(&self) -> Amount {
        self.record().funds().capacity
    }

    fn record(&self) -> ChannelRecord {
        ChannelRecord::new(&self.channel, self.counter.clone(), 0)
    }
}

/// Finds the channel to resume for `listing`, and the amount that all other channels have spent.
///
/// Of the channels that can still pay, the one with the latest expiry is resumed. Updates the
/// records as [`ChannelSurvey::take`] does.
pub async fn resume_channel(
    ledger: &dyn Ledger,
    records: &BuyerRecords,
    listing: &Listing,
) -> Result<PurchaseHistory, OpenError> {
    let mut survey = ChannelSurvey::take(ledger, records, listing).await?;
    let resumed = survey.take_resumable(&[]);
    Ok(PurchaseHistory { resumed, spent: survey.amount_spent() })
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
