//! Interface to the ledger for buyer and seller.
//!
//! Invariant: all results are final facts, as reported by the node in use. An implementation can
//! verify proofs instead of trusting the node. Sealing and sending are separate steps, so a signed
//! body can be stored before it is sent. Sending the same body again has no further effect.
//!
//! Left out on purpose: HTTP (`weft-client`), accounts and their keys.

use std::{pin::Pin, time::Duration};

use weft_core::{
    address::Address,
    digest::BodyId,
    market::objects::{Channel, Listing},
    outcome::Outcome,
    time::Time,
    tx::{Data, NetworkId, Offer, Payload, SealedBody},
    units::Amount,
};

use crate::ledger::OpenChannel;

/// Codes by which a node declines a request. They are no outcomes of the ledger.
const NOT_FOUND: &str = "not_found";
const PRUNED: &str = "pruned";
const UNKNOWN_KEY: &str = "unknown_key";

/// Future of a ledger request.
pub type LedgerFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, LedgerError>> + Send + 'a>>;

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
    #[doc(hidden)]
    fn batch_proof(&self, _body: BodyId) -> LedgerFuture<'_, Option<Vec<u8>>> {
        Box::pin(async { Ok(None) })
    }

    /// Verifies a proof file that a seller has kept. Returns the id, the issuer and the data
    /// payload of its body, if the committee proves that this body has taken effect.
    #[doc(hidden)]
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

/// Failure of a ledger request.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LedgerError {
    /// Transient failure: the same request may succeed later.
    #[error("{cause}")]
    Passing {
        /// Cause of the failure.
        cause: String,
        /// Delay before the next attempt, if the node named one.
        retry_after: Option<Duration>,
    },
    /// Permanent refusal: the same request would be refused again.
    #[error("{cause}")]
    Refused {
        /// Machine-readable code of the node or of the outcome.
        code: String,
        /// Cause of the refusal, and the next step.
        cause: String,
    },
}

impl LedgerError {
    /// Whether the same request may succeed later.
    pub const fn is_passing(&self) -> bool {
        matches!(self, Self::Passing { .. })
    }

    /// Whether this refusal leaves the result of the body to [`Ledger::resume`].
    #[doc(hidden)]
    pub fn is_resumable(&self) -> bool {
        self.is_obstructed() || self.has_outcome(&[Outcome::SeqUsed])
    }

    /// Whether the ledger has refused a body with one of `outcomes`.
    #[doc(hidden)]
    pub fn has_outcome(&self, outcomes: &[Outcome]) -> bool {
        self.outcome().is_some_and(|outcome| outcomes.contains(&outcome))
    }

    /// Whether the node has deleted the history that the request needs.
    #[doc(hidden)]
    pub fn is_pruned(&self) -> bool {
        self.has_code_in(&[PRUNED])
    }

    /// Whether this is a refusal with one of `codes`.
    pub fn has_code_in(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Refused { code, .. } if codes.contains(&code.as_str()))
    }

    /// Whether the refusal lasts while the key or the membership does not count. The body then
    /// stays stored.
    pub(super) fn is_obstructed(&self) -> bool {
        self.outcome().is_some_and(Outcome::is_revocable) || self.has_code_in(&[UNKNOWN_KEY])
    }

    /// Whether the node does not have the body.
    pub(super) fn is_missing(&self) -> bool {
        self.has_code_in(&[NOT_FOUND])
    }

    fn outcome(&self) -> Option<Outcome> {
        match self {
            Self::Refused { code, .. } => Outcome::from_code(code),
            Self::Passing { .. } => None,
        }
    }
}
