//! Signed bodies of devices: decides before the acknowledgement whether one can take effect.
//!
//! ```text
//! lookup (node: key, membership, sequences) -> Finding -> queued (earlier bodies) -> verdict
//! ```
//!
//! The gateway cannot sign such a body again, and the device forgets it once it is accepted. The
//! bodies of a private device stay off the ledger, and have rules of their own (`private`).
//!
//! Invariant: a body is accepted without a [`Doubt`] only if its signature is valid, its key is in
//! force, and its sequence is fresh after all bodies that the device has queued before it. A repeat
//! of a body that is queued or has used its sequence is accepted, or its device would sign again.

mod disclosure;
mod lookup;
mod private;
mod queued;

use std::{fmt, time::Instant};

use serde_json::{Value, json};
use weft_api::codes;
use weft_core::{
    account::Account,
    address::Address,
    digest::{BodyId, KeyId},
    units::Sequence,
};

pub(crate) use self::{
    disclosure::watch_disclosures,
    lookup::Lookup,
    private::{Pin, PrivateBody, UsedSequences},
    queued::QueuedBodies,
};

/// Result of the questions to the node about a body.
#[derive(Clone, Debug)]
pub(crate) struct Finding {
    pub(crate) body: BodyId,
    pub(crate) issuer: Address,
    sequence: Sequence,
    key: KeyId,
    /// Digest of the signature.
    signature: [u8; 32],
    /// `None` if the node did not answer.
    ledger: Option<LedgerView>,
    verdict: Verdict,
    pub(crate) private: Option<PrivateBody>,
}

/// Sequences of an issuer at the node.
#[derive(Clone, Debug)]
struct LedgerView {
    /// Start of the request. The view contains each outcome that was known before.
    asked: Instant,
    account: Account,
    /// One above all sequences that the node has, also those that are not ordered yet.
    next: Sequence,
    lacks_registration: bool,
}

/// Decision about a body, without regard to the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Valid,
    /// The sequence needs no check: the body itself has used it, or is a further registration.
    Decided(Option<Doubt>),
    Doubtful(Doubt),
    Invalid(Fault),
}

/// Statements of the gateway about an accepted body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Remarks {
    pub(crate) doubt: Option<Doubt>,
    /// For a registration: the next free sequence, which a device with an erased flash needs.
    pub(crate) next: Option<Sequence>,
    /// The id of a private body, which is final as soon as it is accepted.
    pub(crate) kept: Option<BodyId>,
}

/// Reason why an accepted body can still be without effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    NoNode,
    UnknownKey,
    Disabled,
    Membership,
    Registered,
    Queue,
}

impl Doubt {
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::NoNode => "no recent answer of the node",
            Self::UnknownKey => "the node lacks the key",
            Self::Disabled => "the device is disabled",
            Self::Membership => "the account is no member, so only a running agreement admits it",
            Self::Registered => "the account has used sequence 0",
            Self::Queue => "the outcome depends on bodies in the queue",
        }
    }
}

/// Reason why a body cannot take effect at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Signature,
    Unregistered,
    Key,
    /// Another account signs for the private device.
    OtherSigner,
    Membership,
    Expired,
    SequenceUsed,
    /// The sequence is used, and neither node nor gateway still knows by which body.
    Pruned,
}

impl Fault {
    /// Returns the code, which is that of the ledger's outcome where one exists, and the text.
    const fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Signature => ("bad_signature", "the signature is invalid; send the body again"),
            Self::Unregistered => {
                ("no_account", "the account is not registered; send its registration first")
            }
            Self::Key => (codes::BAD_KEY, "the key is not in force; sign with the current key"),
            Self::OtherSigner => (
                codes::BAD_KEY,
                "another key signs for this private device; after a change of the board, get a new \
                 token with `weft device token`",
            ),
            Self::Membership => (
                codes::NOT_MEMBER,
                "the account is no member of the network; have it claimed or added",
            ),
            Self::Expired => ("expired", "the body has expired; sign the content again"),
            Self::SequenceUsed => ("seq_used", "the sequence is used; sign the content again"),
            Self::Pruned => (
                codes::PRUNED,
                "the sequence is used, and its body is no longer known; sign the content again \
                 unless you have sent this body before",
            ),
        }
    }
}

/// Refusal of a signed body. It stores nothing, so the same body can be accepted later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    body: BodyId,
    fault: Fault,
    /// The next free sequence; `None` if the node did not answer.
    next: Option<Sequence>,
}

impl Rejection {
    /// Whether only the owner can end this refusal, with a new token.
    pub(crate) fn is_of_other_signer(&self) -> bool {
        self.fault == Fault::OtherSigner
    }

    /// Adds the members that make the JSON object of a refusal a receipt of this body.
    pub(crate) fn add_to(&self, refusal: &mut Value) {
        let Some(members) = refusal.as_object_mut() else { return };
        let (outcome, _) = self.fault.describe();
        members.insert("state".into(), json!("refused"));
        members.insert("body".into(), json!(self.body.to_string()));
        members.insert("outcome".into(), json!(outcome));
        members.extend(self.next.map(|next| ("next_sequence".into(), json!(next.0))));
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (code, text) = self.fault.describe();
        write!(f, "signed body refused ({code}): {text}")?;
        self.next.map_or(Ok(()), |next| write!(f, "; the next free sequence is {}", next.0))
    }
}
