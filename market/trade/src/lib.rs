//! Market client: sells and buys paid streams in a few calls.
//!
//! ```text
//!  sell      a stream of readings -> an offer, chunks on the ledger, buyers served
//!  buy       an offer and a budget -> readings, each verified against the ledger
//!  buyer     prices of periods, and refunds; `purchase_driver` does the I/O for it and for `buy`
//!  resume    seller and buyer under a key that is not in force, or without a membership
//!  ledger    ledger interface of both
//!  history   lookups whose answer depends on the history that a node has
//!  kept_proofs  the proofs of batches that sellers keep
//! ```
//! Invariant: all state that must survive a crash is stored in the directory that the caller names.
//! Another call with the same directory resumes there: nothing is paid twice, and no acknowledged
//! payment is lost.
//!
//! Left out on purpose: choosing offers, and encryption of stored keys.

mod budget;
mod buy;
mod buyer;
mod channel_watch;
mod convert;
pub mod drive;
mod history;
mod kept_proofs;
mod ledger;
mod other_work;
mod purchase_driver;
mod resume;
pub mod sell;

use crate::drive::{
    BuyerSessionError, Ledger as _, LedgerError, OpenError, SellerTerms, TermsRequestError,
    request_terms,
};
use crate::sell::SellerServiceError;
use tokio::task::spawn_blocking;
use weft_core::digest::BodyId;
use weft_core::keys::KeyError;
use weft_core::market::batch::SealLevel;
use weft_core::tx::Payload;
use weft_market::buyer::EndReason;
use weft_market::store::StoreError;
use weft_readings::{BuyerEndpoint, EndpointError};

use weft_api::{ClientError, PostError};

pub use self::{
    budget::{Budget, PurchaseEvent, PurchasedReading},
    buy::StreamPurchase,
    buyer::{MarketBuyer, PeriodPrice},
    ledger::{HttpLedger, SealGuard},
};

#[doc(hidden)]
pub use self::purchase_driver::{find_held, locate_gap};

/// Error of a sale or a purchase.
#[derive(Debug, thiserror::Error)]
pub enum MarketError {
    /// The node refused a request or cannot be reached.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A body was not posted.
    #[error(transparent)]
    Post(#[from] PostError),
    /// The ledger refused a body.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The store in the directory cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The seller stopped.
    #[error(transparent)]
    Seller(#[from] SellerServiceError),
    /// The buyer stopped.
    #[error(transparent)]
    Buyer(#[from] BuyerSessionError),
    /// No channel could be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The seller sent no terms.
    #[error(transparent)]
    TermsRequest(#[from] TermsRequestError),
    /// The purchase ended early.
    #[error(transparent)]
    Ended(#[from] EndReason),
    /// No socket could be opened.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// The offer is not listed.
    #[error("offer not found: it never existed, was withdrawn, or has expired")]
    NoOffer,
    /// A field of the offer is invalid.
    #[error("invalid {what}: {rule}")]
    Terms {
        /// Name of the field.
        what: &'static str,
        /// Violated rule.
        rule: String,
    },
    /// The operating system returned no random bytes.
    #[error("the operating system returned no random bytes")]
    NoRandomness,
}

impl MarketError {
    /// The cause, if the account's key gave no signature.
    pub const fn key_error(&self) -> Option<&KeyError> {
        match self {
            Self::Ledger(LedgerError::Key(error))
            | Self::Open(OpenError::Ledger(LedgerError::Key(error)))
            | Self::Ended(EndReason::Unsigned(error)) => Some(error),
            _ => None,
        }
    }
}

/// Posts a payload for the ledger's account, and waits until it took effect.
pub async fn post(ledger: &HttpLedger, payload: Payload) -> Result<(), MarketError> {
    let sealed = ledger.seal(payload).await?;
    ledger.send(&sealed).await?;
    Ok(ledger.finish(sealed.body.id()).await?)
}

/// Requests terms and sample readings from the seller of `offer`, and verifies them against the
/// ledger.
pub async fn sample(offer: BodyId, ledger: &HttpLedger) -> Result<SellerTerms, MarketError> {
    let listing = ledger.listing(offer).await?.ok_or(MarketError::NoOffer)?;
    let caller = BuyerEndpoint::open().await?;
    Ok(request_terms(ledger, &*caller, &listing, SealLevel::Gateway, true).await?)
}

/// Runs blocking `work` on a copy of `records`.
async fn blocking<R: Clone + Send + 'static, T: Send + 'static>(
    records: &R,
    work: impl FnOnce(R) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, MarketError> {
    let records = records.clone();
    Ok(spawn_blocking(move || work(records)).await.map_err(|_| OpenError::Stopping)??)
}

/// Returns 32 random bytes for a key.
fn random_secret() -> Result<[u8; 32], MarketError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|_| MarketError::NoRandomness)?;
    Ok(bytes)
}
