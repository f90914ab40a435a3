//! Payment channels of the buyer: opens a channel, and extends an open one.
//!
//! Invariant: the secret of the pay chain and the signed body are on disk before the body is sent.
//! A crash at any point therefore leads to one channel: the buyer sends the stored body again, and
//! the ledger applies it once. Only an outcome of the ledger removes the stored body.

use std::time::Duration;

use tokio::task::spawn_blocking;
use weft_core::{
    digest::Salt,
    market::{
        chain::{CHAIN_MAX, PayChain},
        objects::{Channel, Listing},
        terms::GRACE_MAX,
    },
    outcome::Outcome,
    time::{Span, Time},
    tx::{ChannelOpen, ChannelTopUp, Payload},
    units::Amount,
};
use weft_market::{
    buyer::Counter,
    store::{BuyerRecords, Purchase, StoreError},
};
use weft_sealed::ledger_error::LedgerError;

use super::chain_seed::ChainSeed;
use crate::ledger::{Ledger, post_sealed, retry_transient};

/// Default time to the expiry. A buyer that stops gets its deposit back after it, and the grace.
const LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// Outcomes after which the opening of a channel can never take effect.
pub(super) const FINAL_REFUSALS: &[Outcome] = &[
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

/// Failure to open or resume a channel.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The market store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The ledger rejected the channel.
    #[error("cannot open a channel: {0}")]
    Ledger(#[from] LedgerError),
    /// The deposit does not cover one tick.
    #[error("deposit too small: {deposit} does not cover one paid unit of {price}; deposit more")]
    TooSmall {
        /// Requested deposit.
        deposit: Amount,
        /// Price of a tick.
        price: Amount,
    },
    /// The operating system provides no random bytes for a secret.
    #[error("the operating system provides no random bytes")]
    NoRandomness,
    /// The program is shutting down.
    #[error("the program is shutting down")]
    Stopping,
}

/// Moves the expiry of `channel` to a full lifetime once half of that lifetime is left, and
/// returns the new expiry. Adds nothing to the deposit, so a repetition does no harm.
pub async fn extend_channel(ledger: &dyn Ledger, channel: &Channel) -> Result<Time, LedgerError> {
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
) -> Result<BuyerChannel, OpenError> {
    let now = retry_transient(|| ledger.committed(Time::ZERO)).await?;
    let seed = ChainSeed::load(records).await?;
    let salt = seed.create_salt()?;
    let secret = seed.secret(&salt);
    let (terms, chain) = create_terms(listing, settings, now, secret, salt)?;
    let sealed = retry_transient(|| ledger.seal(Payload::ChannelOpen(terms.clone()))).await?;
    let purchase = Purchase { secret, sealed };
    let counter = Counter::starting_at(first);
    let stored = (purchase.clone(), counter.clone());
    blocking(records, move |records| records.put(&stored.0, &stored.1)).await?;
    let posted = post_sealed(ledger, &purchase.sealed).await;
    // The ledger's state decides, because the node may have pruned the outcome.
    match (retry_transient(|| ledger.channel(purchase.channel())).await?, posted) {
        (Some(found), _) => Ok(BuyerChannel { channel: found.channel, chain, counter }),
        (None, Ok(())) => {
            let cause = "the new channel is already closed; retry".to_owned();
            Err(LedgerError::refused(Outcome::NoChannel.code(), cause).into())
        }
        (None, Err(error)) => {
            // After any other error the deposit can be locked, and the next run needs the secret.
            if error.has_outcome(FINAL_REFUSALS) {
                blocking(records, move |records| records.remove_rejected(&purchase)).await?;
            }
            Err(error.into())
        }
    }
}

fn create_terms(
    listing: &Listing,
    settings: ChannelSettings,
    now: Time,
    secret: [u8; 32],
    salt: Salt,
) -> Result<(ChannelOpen, PayChain), OpenError> {
    let deposit = settings.deposit;
    let price = listing.offer.price;
    let ticks = deposit.0.checked_div(price.0).unwrap_or(0).min(CHAIN_MAX.into());
    let length = u32::try_from(ticks).unwrap_or(CHAIN_MAX);
    let too_small = OpenError::TooSmall { deposit, price };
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

fn span(time: Duration) -> Span {
    Span::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

pub(super) async fn blocking<T: Send + 'static>(
    records: &BuyerRecords,
    work: impl FnOnce(&BuyerRecords) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, OpenError> {
    let records = records.clone();
    let done = spawn_blocking(move || work(&records)).await;
    Ok(done.map_err(|_| OpenError::Stopping)??)
}
