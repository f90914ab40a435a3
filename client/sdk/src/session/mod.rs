//! Changes of the ledger: each signed body ends as applied, refused or open.
//!
//! ```text
//! change     stores a body, sends it, and waits for its outcome
//! journal    the bodies of a key on disk, which the next call reports
//! once       the id under which a repeated call finds the body of the first one
//! owner      the requests by which a site signs and delivers for its owner
//! readings   the outcomes of acknowledged readings
//! refill     the sequences whose bodies only an abandoned history has
//! unanswered the calls whose result never arrived, which an equal call continues
//! ```
//! Invariants: a change is on disk before it is sent. It is reported as refused only if the
//! delivery machine says so. Each other failure after the signature is open, and names the body.

pub mod change;
mod costs;
pub mod funds;
pub mod journal;
pub mod key_check;
pub mod once;
pub mod owner;
pub mod payment;
pub(crate) mod readings;
pub mod refill;
pub mod sender;
pub(crate) mod shared_key;
pub mod unanswered;

use serde_json::Value;
use weft_api::NodeClient;
use weft_core::{
    digest::{BodyId, TxId},
    time::{Span, Time},
    tx::CommitRef,
    units::Sequence,
};

use weft_text::clock::now_ms;

/// Ledger time for which a payment or another change can take effect. A body that no node has got,
/// or that the ledger refused without using its sequence, stays open for so long. A halt stops that
/// time, so no message may name the end as a time of day.
pub const LIFETIME: Span = Span::from_secs(600);

/// A change that took effect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Applied {
    /// The id of the transaction.
    pub id: TxId,
    /// The id of its body, which is also the id of a new Grant, offer or agreement.
    pub body: BodyId,
    /// The sequence number of the body.
    pub sequence: Sequence,
    /// The index of the commit.
    pub commit: u64,
    /// Whether an earlier call signed the body: an equal one, or one with the same id.
    pub is_repeat: bool,
    /// Ids and status, as the commands print them.
    #[doc(hidden)]
    pub value: Value,
}

impl Applied {
    /// Adds the fields of the object `more` to the output.
    #[doc(hidden)]
    pub fn describe(&mut self, more: Value) {
        if let (Some(fields), Value::Object(more)) = (self.value.as_object_mut(), more) {
            fields.extend(more);
        }
    }
}

/// The last commit, as the field `beacon` of a body refers to it; none before the first commit.
pub async fn last_commit(node: &NodeClient) -> CommitRef {
    let commit = node.commit(None).await.ok();
    let reference = commit.and_then(|commit| commit.beacon());
    reference.unwrap_or(CommitRef::NONE)
}

/// The expiry of a body that is signed now. The ledger time can be ahead of this machine's clock.
pub async fn expiry(node: &NodeClient) -> Time {
    let ledger_time = node.commit(None).await.map_or(0, |commit| commit.time);
    Time::from_millis(now_ms().max(ledger_time)) + LIFETIME
}
