//! Submission handle: queues transactions for the checks and waits until they are on disk.
//!
//! The HTTP API and embedding programs use the same handle. Invariant: success means attached and
//! synced, so a crash cannot undo it.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    sync::{
        mpsc::{self, error::TrySendError},
        watch,
    },
    time::timeout,
};
use weft_core::{
    admit::Candidate,
    digest::TxId,
    machine::{SubmissionStatus, SubmitRefusal},
    units::Position,
};

use crate::pipeline::{
    checks::Checks,
    feed::{Feed, Outcome, Waiter},
    ingest::Submission,
};

/// Time for which a request waits until a node with an empty store has reached its peers.
const JOIN_WAIT: Duration = Duration::from_secs(2);

/// A transaction that is attached and on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The transaction.
    pub id: TxId,
    /// Position in the log of this node.
    pub position: Position,
    /// Whether the transaction was attached before.
    pub again: bool,
}

/// Reason why a submission was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The transaction was rejected.
    #[error(transparent)]
    Refused(#[from] SubmitRefusal),
    /// The submission queue is full.
    #[error("submission queue full; try again in a moment")]
    Busy,
    /// The node is shutting down.
    #[error("the node is stopping or has stopped")]
    Stopping,
    /// The result did not arrive in time.
    #[error("not attached within {} ms; the result is unknown, and repeating the request is safe",
        .patience.as_millis())]
    Late {
        /// The timeout.
        patience: Duration,
    },
}

/// Submits transactions to one node. Clones submit to the same node.
#[derive(Clone)]
pub struct Submitter {
    pub(crate) checks: Arc<Checks>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) queue: mpsc::Sender<Box<Submission>>,
    pub(crate) patience: Duration,
    pub(crate) status: watch::Receiver<SubmissionStatus>,
}

impl fmt::Debug for Submitter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Submitter").field("waiting", &self.waiting()).finish_non_exhaustive()
    }
}

impl Submitter {
    /// Submits the bytes of a complete transaction; waits for room in the queue. Transactions are
    /// attached in the order of submission, so a child may follow its parent at once.
    pub async fn hand_in(&self, bytes: Bytes) -> Result<Pending, SubmitError> {
        let candidate = self.checks.parse(bytes).map_err(SubmitRefusal::from)?;
        self.joined().await?;
        let room = self.queue.reserve().await.map_err(|_| SubmitError::Stopping)?;
        let (pending, submission) = self.prepare(candidate);
        room.send(submission);
        Ok(pending)
    }

    /// Submits a parsed transaction if the queue has room.
    pub(crate) fn submit(&self, candidate: Candidate) -> Result<Pending, SubmitError> {
        let (pending, submission) = self.prepare(candidate);
        self.queue.try_send(submission).map_err(|error| match error {
            TrySendError::Full(_) => SubmitError::Busy,
            TrySendError::Closed(_) => SubmitError::Stopping,
        })?;
        Ok(pending)
    }

    /// Fails while the node started with an empty store and does not know the used sequences.
    pub(crate) async fn joined(&self) -> Result<(), SubmitRefusal> {
        if !self.status.borrow().is_joining {
            return Ok(());
        }
        let mut status = self.status.clone();
        let joined = timeout(JOIN_WAIT, status.wait_for(|status| !status.is_joining)).await;
        joined.map(drop).map_err(|_| SubmitRefusal::Behind)
    }

    /// Number of queued submissions.
    pub(crate) fn waiting(&self) -> usize {
        self.queue.max_capacity() - self.queue.capacity()
    }

    fn prepare(&self, candidate: Candidate) -> (Pending, Box<Submission>) {
        let id = candidate.id();
        let waiter = self.feed.register(id);
        let receipt = waiter.receipt();
        let pending = Pending { id, waiter, patience: self.patience };
        (pending, Box::new(Submission { candidate, receipt }))
    }
}

/// A submission in flight. Dropping it does not cancel the submission.
#[derive(Debug)]
pub struct Pending {
    id: TxId,
    waiter: Waiter,
    patience: Duration,
}

impl Pending {
    /// Id of the transaction.
    pub(crate) const fn id(&self) -> TxId {
        self.id
    }

    /// Waits until the transaction is attached and on disk.
    pub async fn placed(self) -> Result<Placed, SubmitError> {
        let Self { id, mut waiter, patience } = self;
        let outcome = timeout(patience, waiter.outcome()).await;
        match outcome.map_err(|_| SubmitError::Late { patience })?.ok_or(SubmitError::Stopping)? {
            Outcome::Attached { position, again } => Ok(Placed { id, position, again }),
            Outcome::Refused(reason) => Err(reason.into()),
        }
    }
}
