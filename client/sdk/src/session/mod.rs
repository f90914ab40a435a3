//! Changes of the ledger: posts a body, stores the next sequence, and waits for the outcome.
//!
//! Invariant: the sequence is stored even if the post fails, because the node may have the body.

mod costs;
pub mod funds;
pub mod key_check;
pub mod payment;
pub mod sender;
pub mod shared_key;

use std::time::Duration;

use serde_json::{Value, json};
use weft_client::host::{FinalOutcome, NodeClient, Posted, Poster};
use weft_core::{
    digest::{BodyId, TxId},
    time::Span,
    tx::CommitRef,
    units::Sequence,
};

use crate::{Error, ErrorKind, account::Account};

/// How long to wait for the outcome.
const FINAL_TIME: Duration = Duration::from_secs(60);

/// Time for which a payment or another change can take effect. A body that the ledger refused
/// without using its sequence must not take effect much later.
pub const LIFETIME: Span = Span::from_secs(600);

/// A posted transaction whose outcome is not known yet.
pub struct Pending<'a> {
    poster: &'a Poster,
    pub posted: Posted,
    /// Ids and status, for the output as JSON.
    pub value: Value,
}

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
    /// Ids and status, as the commands print them.
    #[doc(hidden)]
    pub value: Value,
}

impl<'a> Pending<'a> {
    /// Awaits `post`, a request of `poster`, and stores the next sequence of `account`.
    pub async fn post(
        account: &mut Account,
        poster: &'a Poster,
        post: impl Future<Output = Result<Posted, impl Into<Error>>>,
    ) -> Result<Self, Error> {
        account.reserve(poster, 1).await?;
        let posted: Result<_, Error> = post.await.map_err(Into::into);
        account.remember(poster).await?;
        let posted @ Posted { id, body, sequence, .. } = posted?;
        let value =
            json!({ "id": id.to_string(), "body": body.to_string(), "sequence": sequence.0 });
        Ok(Self { poster, posted, value })
    }

    /// Adds the fields of the object `more` to the output.
    pub fn describe(&mut self, more: Value) {
        if let (Some(fields), Value::Object(more)) = (self.value.as_object_mut(), more) {
            fields.extend(more);
        }
    }

    /// Waits until the transaction took effect, and returns the index of its commit.
    pub async fn settle(&mut self) -> Result<u64, Error> {
        let refused = |code: &str, why: &str| {
            let cause = format!("transaction {} had no effect: {why}", self.posted.id);
            Error::new(ErrorKind::Refused, cause)
                .with_code(code)
                .next("check `weft balance` and `weft history`")
        };
        let status = match self.poster.finish(self.posted.body, FINAL_TIME).await? {
            FinalOutcome::Outcome(status) => status,
            FinalOutcome::Expired => return Err(refused("expired", "it expired")),
        };
        if let Some(outcome) = status.outcome.as_ref().filter(|outcome| !outcome.is_applied()) {
            return Err(refused(&outcome.code, &outcome.detail));
        }
        self.describe(json!(status));
        Ok(status.commit.unwrap_or_default())
    }

    pub fn into_applied(self, commit: u64) -> Applied {
        let Posted { id, body, sequence, .. } = self.posted;
        Applied { id, body, sequence, commit, value: self.value }
    }
}

/// The last commit, as the field `beacon` of a body refers to it; none before the first commit.
pub async fn last_commit(node: &NodeClient) -> CommitRef {
    let commit = node.commit(None).await.ok();
    let reference = commit.and_then(|commit| commit.beacon());
    reference.unwrap_or(CommitRef::NONE)
}
