//! Payment channels of the buyer: opens and extends them, and compares them with the ledger.
//!
//! Invariants:
//! - The secret of the pay chain and the signed body are on disk before the body is sent. A crash
//!   at any point therefore leads to one channel: the buyer sends the stored body again, and the
//!   ledger applies it once. Only an outcome of the ledger removes the stored body.
//! - The state of the ledger decides whether a channel is open. The history of its opening may be
//!   pruned.

use std::time::Duration;

use weft_core::{
    digest::Salt,
    market::{
        chain::{CHAIN_MAX, PayChain},
        objects::{Channel, Listing},
        terms::{GRACE_MAX, Unit},
    },
    outcome::Outcome,
    time::{Span, Time},
    tx::{ChannelOpen, ChannelTopUp, Payload},
    units::Amount,
};
use weft_market::{
    buyer::Counter,
    store::{BuyerRecords, Purchase, StoreError, StoredChannel},
};
use weft_sealed::ledger_error::LedgerError;

use super::chain_seed::ChainSeed;
use crate::{
    MarketError, blocking,
    ledger::{Ledger, post_sealed, retry_transient},
};

/// Default time to the expiry. A buyer that stops gets its deposit back after it, and the grace.
const LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// Outcomes after which the opening of a channel can never take effect.
const FINAL_REFUSALS: &[Outcome] = &[
    Outcome::Insufficient,
    Outcome::NoOffer,
    Outcome::OfferDiffers,
    Outcome::BadExpiry,
    Outcome::SmallDeposit,
    Outcome::NotAllowed,
    Outcome::Expired,
    Outcome::SeqUsed,
];

/// Settings of a new channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChannelSettings {
    /// Deposit in base units. The unspent rest is refunded at the end.
    pub deposit: Amount,
    /// Time from the newest commit to the expiry.
    pub lasts: Duration,
    /// Time for claims after the expiry.
    pub grace: Duration,
}

impl ChannelSettings {
    /// Settings of a channel with this deposit, a lifetime of one day and a grace of one hour.
    pub const fn of(deposit: Amount) -> Self {
        Self { deposit, lasts: LIFETIME, grace: Duration::from_secs(60 * 60) }
    }
}

/// Open channel with its pay chain and payment counter.
#[derive(Clone)]
pub struct BuyerChannel {
    /// Channel, as on the ledger.
    pub channel: Channel,
    /// Pay chain of the channel.
    pub chain: PayChain,
    /// Payments and received keys.
    pub counter: Counter,
}

/// Moves the expiry of `channel` to a full lifetime once half of that lifetime is left, and
/// returns the new expiry. Adds nothing to the deposit, so a repetition does no harm.
pub(super) async fn extend_channel(
    ledger: &dyn Ledger,
    channel: &Channel,
) -> Result<Time, LedgerError> {
    let now = ledger.committed(Time::ZERO).await?;
    if channel.terms.expiry > now + span(LIFETIME / 2) {
        return Ok(channel.terms.expiry);
    }
    let expiry = now + span(LIFETIME);
    let top_up = ChannelTopUp { channel: channel.id, amount: Amount::ZERO, expiry };
    let sealed = ledger.seal(Payload::ChannelTopUp(top_up)).await?;
    ledger.send(&sealed).await?;
    ledger.finish(sealed.body.id()).await.map(|()| expiry)
}

/// Opens a channel for `listing`. `first` is the sequence of the first chunk to buy.
pub async fn open_channel(
    ledger: &dyn Ledger,
    records: &BuyerRecords,
    listing: &Listing,
    settings: ChannelSettings,
    first: u64,
) -> Result<BuyerChannel, MarketError> {
    let now = retry_transient(|| ledger.committed(Time::ZERO)).await.map_err(MarketError::Open)?;
    let seed = ChainSeed::load(records).await?;
    let salt = seed.create_salt()?;
    let secret = seed.secret(&salt);
    let (terms, chain) = create_terms(listing, settings, now, secret, salt)?;
    let sealed = retry_transient(|| ledger.seal(Payload::ChannelOpen(terms.clone()))).await;
    let purchase = Purchase { secret, sealed: sealed.map_err(MarketError::Open)? };
    let counter = Counter::starting_at(first);
    let stored = (purchase.clone(), counter.clone());
    use_records(records, move |records| records.put(&stored.0, &stored.1)).await?;
    let posted = post_sealed(ledger, &purchase.sealed).await;
    // The ledger's state decides, because the node may have pruned the outcome.
    let found = retry_transient(|| ledger.channel(purchase.channel())).await;
    match (found.map_err(MarketError::Open)?, posted) {
        (Some(found), _) => Ok(BuyerChannel { channel: found.channel, chain, counter }),
        (None, Ok(())) => {
            let cause = "the new channel is already closed; retry".to_owned();
            Err(MarketError::Open(LedgerError::refused(Outcome::NoChannel.code(), cause)))
        }
        (None, Err(error)) => {
            // After any other error the deposit can be locked, and the next run needs the secret.
            if error.has_outcome(FINAL_REFUSALS) {
                use_records(records, move |records| records.remove_rejected(&purchase)).await?;
            }
            Err(MarketError::Open(error))
        }
    }
}

/// Compares the stored channels of `listing` with the ledger, and returns the open ones in
/// ascending order of their expiries.
///
/// Deletes the records of settled channels, sends a stored channel that was possibly never sent,
/// and adds the open channels of a newer copy of the store.
pub async fn survey_channels(
    ledger: &dyn Ledger,
    records: &BuyerRecords,
    listing: &Listing,
) -> Result<Vec<BuyerChannel>, MarketError> {
    let offer = listing.id;
    let is_per_chunk = listing.offer.unit == Unit::Chunk;
    let seed = ChainSeed::load(records).await?;
    let stored = use_records(records, move |records| records.channels_of(&offer)).await?;
    let mut found = Vec::new();
    for stored in stored.into_iter().filter(|stored| stored.payer == ledger.account()) {
        match find(ledger, &stored).await {
            Ok(Some(channel)) => {
                found.push((channel, stored.purchase.map(|purchase| purchase.secret)));
                continue;
            }
            Ok(None) => {}
            Err(error) if error.is_obstructed() => continue,
            Err(error) => return Err(MarketError::Open(error)),
        }
        let claimed = retry_transient(|| ledger.settled_ticks(stored.id)).await;
        let claimed = claimed.map_err(MarketError::Open)?;
        use_records(records, move |records| records.settle(&stored, claimed, is_per_chunk)).await?;
    }
    let listed = retry_transient(|| ledger.channels_for(offer)).await;
    for channel in listed.map_err(MarketError::Open)? {
        let is_known = found.iter().any(|(known, _)| known.id == channel.id);
        if !is_known && seed.has_created(&channel.terms.salt) {
            found.push((channel.clone(), None));
            use_records(records, move |records| {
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
        let counter = use_records(records, move |records| records.counter(&id)).await?;
        let chain = PayChain::new(salt, secret, channel.terms.length);
        open.extend(chain.map(|chain| BuyerChannel { channel, chain, counter }));
    }
    open.sort_by_key(|open| open.channel.terms.expiry);
    Ok(open)
}

/// Looks up a stored channel, and sends its opening again if that can still take effect. `None` if
/// the channel is settled or was rejected. Fails if the opening has no outcome.
async fn find(ledger: &dyn Ledger, stored: &StoredChannel) -> Result<Option<Channel>, LedgerError> {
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
            return Err(error);
        }
    }
    Ok(found.map(|found| found.channel))
}

fn create_terms(
    listing: &Listing,
    settings: ChannelSettings,
    now: Time,
    secret: [u8; 32],
    salt: Salt,
) -> Result<(ChannelOpen, PayChain), MarketError> {
    let deposit = settings.deposit;
    let price = listing.offer.price;
    let ticks = deposit.0.checked_div(price.0).unwrap_or(0).min(CHAIN_MAX.into());
    let length = u32::try_from(ticks).unwrap_or(CHAIN_MAX);
    let too_small = MarketError::TooSmall { deposit, price };
    let chain = PayChain::new(salt, secret, length).ok_or(too_small)?;
    let terms = ChannelOpen {
        offer: listing.id,
        payee: listing.seller,
        salt,
        deposit,
        price,
        length,
        root: chain.root(),
        expiry: now + span(settings.lasts),
        grace: span(settings.grace).min(GRACE_MAX),
    };
    Ok((terms, chain))
}

/// Runs blocking `work` on the records of channels.
pub(super) async fn use_records<T: Send + 'static>(
    records: &BuyerRecords,
    work: impl FnOnce(BuyerRecords) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, MarketError> {
    blocking(records, work).await.map_err(MarketError::in_channel)
}

fn span(time: Duration) -> Span {
    Span::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}
