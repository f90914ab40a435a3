//! Interface to the ledger for buyer and seller.
//!
//! Invariant: all results are final facts, as reported by the node in use. An implementation can
//! verify proofs instead of trusting the node. Sealing and sending are separate steps, so a signed
//! body can be stored before it is sent. Sending the same body again has no further effect.
//!
//! ```text
//!  http         the implementation over a node's API, and the guard of its signatures
//!  convert      answers of the node as the types of the machines
//!  history      lookups whose answer depends on the history that a node has
//!  kept_proofs  the proofs of batches that sellers keep
//!  other_work   sequences that other programs have used beside a seller
//!  resume       a key that is not in force, or a missing membership
//!  retry        repeats requests after transient errors
//! ```

mod convert;
pub(crate) mod history;
mod http;
mod kept_proofs;
pub(crate) mod other_work;
mod resume;
mod retry;

use weft_core::{
    address::Address,
    digest::BodyId,
    market::objects::{Channel, Listing},
    time::Time,
    tx::{Data, NetworkId, Offer, Payload, SealedBody},
    units::Amount,
};
use weft_formats::offer::Sensor;
use weft_market::ledger::OpenChannel;
use weft_sealed::ledger_error::LedgerFuture;

use crate::MarketError;

pub(crate) use self::retry::post_sealed;
pub use self::{
    http::{HttpLedger, INVALID_CALL, LOCAL_FAILURE, SealGuard},
    retry::retry_transient,
};

/// Access to the ledger with one account.
pub trait Ledger: Send + Sync {
    /// Network of the ledger.
    fn network(&self) -> NetworkId;

    /// Account that signs.
    fn account(&self) -> Address;

    /// Signs `payload` for the account without sending it.
    fn seal(&self, payload: Payload) -> LedgerFuture<'_, SealedBody>;

    /// Submits a body to a node. On return the body is on the disk of the node. Idempotent.
    fn send<'a>(&'a self, sealed: &'a SealedBody) -> LedgerFuture<'a, ()>;

    /// Waits until a submitted body has taken effect. An error if the ledger rejected the body.
    fn finish(&self, body: BodyId) -> LedgerFuture<'_, ()>;

    /// Looks up a listed offer.
    fn listing(&self, offer: BodyId) -> LedgerFuture<'_, Option<Listing>>;

    /// Looks up an open channel with the key of its payer.
    fn channel(&self, id: BodyId) -> LedgerFuture<'_, Option<Box<OpenChannel>>>;

    /// Looks up the issuer and the data payload of a body that has taken effect.
    fn data(&self, body: BodyId) -> LedgerFuture<'_, Option<(Address, Data)>>;

    /// Whether [`Self::data`] verifies a proof of the committee.
    fn is_proving(&self) -> bool;

    /// Waits for a commit with another time than `last`, and returns the time of the newest commit.
    /// Returns `last` again if no such commit arrives within some seconds.
    fn committed(&self, last: Time) -> LedgerFuture<'_, Time>;

    /// Whether a listed offer is priced per net reading.
    fn is_net(&self, _offer: BodyId) -> LedgerFuture<'_, bool> {
        Box::pin(async { Ok(false) })
    }

    /// The sensor that a listed offer names as the signer of its readings.
    fn sensor(&self, _offer: BodyId) -> LedgerFuture<'_, Option<Sensor>> {
        Box::pin(async { Ok(None) })
    }

    /// Minimum deposit of a channel.
    fn deposit_min(&self) -> LedgerFuture<'_, Amount> {
        Box::pin(async { Ok(Amount::ZERO) })
    }

    /// Lists the open channels in which the account pays for `offer`.
    fn channels_for(&self, _offer: BodyId) -> LedgerFuture<'_, Vec<Channel>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Looks up the claimed ticks of a settled channel; `None` if its record is pruned.
    fn settled_ticks(&self, _channel: BodyId) -> LedgerFuture<'_, Option<u32>> {
        Box::pin(async { Ok(None) })
    }

    /// The first chunk of `offer`, at or after `from`, whose batch the node has not pruned;
    /// `u64::MAX` if the node has none of these batches. Tells a pruned batch from an invented one.
    fn first_unpruned<'a>(&'a self, _offer: &'a Offer, from: u64) -> LedgerFuture<'a, u64> {
        Box::pin(async move { Ok(from) })
    }

    /// The proof file of a batch, for a seller to keep. `None` if the node will never give one.
    fn batch_proof(&self, _body: BodyId) -> LedgerFuture<'_, Option<Vec<u8>>> {
        Box::pin(async { Ok(None) })
    }

    /// Verifies a proof file that a seller has kept. Returns the id, the issuer and the data
    /// payload of its body, if the committee proves that this body has taken effect.
    fn verify_proof<'a>(
        &'a self,
        _file: &'a [u8],
    ) -> LedgerFuture<'a, Option<(BodyId, Address, Data)>> {
        Box::pin(async { Ok(None) })
    }

    /// Decides how to continue with a body that the ledger has refused for its key, its membership
    /// or its sequence. Fails as passing while key or membership are the obstacle. `None` if the
    /// refusal stays.
    fn resume<'a>(&'a self, _refused: &'a SealedBody) -> LedgerFuture<'a, Option<Resumption>> {
        Box::pin(async { Ok(None) })
    }

    /// Attaches a body of [`Self::resume`] anew, and waits until the body has taken effect.
    fn post_anew<'a>(&'a self, sealed: &'a SealedBody) -> LedgerFuture<'a, ()> {
        Box::pin(async move {
            self.send(sealed).await?;
            self.finish(sealed.body.id()).await
        })
    }
}

/// The next step for a body that the ledger has refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resumption {
    /// This version of the body took effect meanwhile.
    Applied(BodyId),
    /// No version can take effect any more. The content needs a new sequence.
    Void,
    /// The body with the same sequence, under the key in force.
    Send(Box<SealedBody>),
}

/// Posts a payload for the ledger's account, and waits until it took effect.
pub async fn post(ledger: &HttpLedger, payload: Payload) -> Result<(), MarketError> {
    let sealed = ledger.seal(payload).await?;
    ledger.send(&sealed).await?;
    Ok(ledger.finish(sealed.body.id()).await?)
}
