//! Event feed: publishes the machine's events to submitters and subscribers.
//!
//! A submitter waits for the event of its transaction; the machine has no reply channels. A
//! subscriber receives all attached transactions. If it does not keep up, it loses events, is
//! notified, and resumes from the store.
//!
//! Invariant: events arrive here after their batch was committed. A submitter is told "attached"
//! only after a sync.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::{broadcast, oneshot, watch};
use weft_core::{
    admit::Verified,
    commit::{Certificate, CommitRecord, Leaf},
    digest::TxId,
    machine::{RecoveryRefusal, Source, SubmitRefusal},
    time::Time,
    units::{CommitIndex, Position},
};

/// Recent certificates that are kept: all to which the machine can add late votes, and one more.
const CERTIFICATES_MAX: usize = 9;

/// Recent certificates by commit.
pub(crate) type Certificates = BTreeMap<CommitIndex, Arc<Certificate>>;

/// Result of a recovery command.
type RecoveryResult = Result<(), RecoveryRefusal>;

/// Result of a submission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Attached and on disk.
    Attached {
        /// Position in the log of this node.
        position: Position,
        /// Whether the transaction was attached before.
        again: bool,
    },
    /// Rejected.
    Refused(SubmitRefusal),
}

/// Identifies one of several submissions of the same transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Receipt(u64);

/// An attached transaction.
#[derive(Clone, Debug)]
pub(crate) struct Attachment {
    pub(crate) position: Position,
    pub(crate) at: Time,
    pub(crate) source: Source,
    /// Whether the body is new. A further attachment of a body carries no new data.
    pub(crate) first_of_body: bool,
    /// Whether the body is known to be authentic. The next commits can authorise a further key.
    pub(crate) is_authentic: bool,
    /// Whether the network is known to admit the body, and no other transaction has its sequence.
    /// The next commits can add a member.
    pub(crate) is_admitted: bool,
    pub(crate) tx: Arc<Verified>,
}

/// A change of finality.
#[derive(Clone, Debug)]
pub(crate) enum Finality {
    /// A commit with the ordered transactions and their outcomes.
    Committed { record: Arc<CommitRecord>, leaves: Arc<[Leaf]> },
    /// Attachments that no leader can order any more.
    Stale(Arc<[TxId]>),
}

/// Progress of finality at this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FinalityProgress {
    /// The last commit, which the store holds.
    pub(crate) committed: CommitIndex,
    /// The last certified commit.
    pub(crate) certified: CommitIndex,
    /// The epoch in force.
    pub(crate) epoch: u32,
}

type Waiting = HashMap<TxId, Vec<(Receipt, oneshot::Sender<Outcome>)>>;

/// The feed of one node.
#[derive(Debug)]
pub(crate) struct Feed {
    waiting: Mutex<Waiting>,
    next: AtomicU64,
    live: broadcast::Sender<Arc<Attachment>>,
    finality: broadcast::Sender<Finality>,
    reached: watch::Sender<FinalityProgress>,
    certificates: watch::Sender<Certificates>,
    /// The waiter for the one recovery command in flight.
    recovery: Mutex<Option<oneshot::Sender<RecoveryResult>>>,
}

impl Feed {
    /// Creates a feed that buffers `buffer` events for slow subscribers.
    pub(crate) fn new(buffer: usize) -> Self {
        let (live, _) = broadcast::channel(buffer);
        let (finality, _) = broadcast::channel(buffer);
        let (certificates, _) = watch::channel(Certificates::new());
        let (reached, _) = watch::channel(FinalityProgress::default());
        let waiting = Mutex::default();
        let next = AtomicU64::new(0);
        Self { waiting, next, live, finality, reached, certificates, recovery: Mutex::default() }
    }

    /// Sets the progress at the start of the node.
    pub(crate) fn set_progress(&self, at: FinalityProgress) {
        self.reached.send_replace(at);
    }

    /// Progress of finality. All transactions of a visible commit were published as attached
    /// before.
    pub(crate) fn progress(&self) -> watch::Receiver<FinalityProgress> {
        self.reached.subscribe()
    }

    /// Registers a waiter for a transaction that is about to be submitted.
    pub(crate) fn register(self: &Arc<Self>, id: TxId) -> Waiter {
        let receipt = Receipt(self.next.fetch_add(1, Ordering::Relaxed));
        let (sender, outcome) = oneshot::channel();
        self.waiting.lock().entry(id).or_default().push((receipt, sender));
        Waiter { feed: self.clone(), id, receipt, outcome }
    }

    /// Subscribes to all transactions that are attached from now on.
    pub(crate) fn subscribe(&self) -> broadcast::Receiver<Arc<Attachment>> {
        self.live.subscribe()
    }

    /// Number of subscribers.
    pub(crate) fn subscribers(&self) -> usize {
        self.live.receiver_count()
    }

    /// Reports a submission as attached, after its batch was synced.
    pub(crate) fn attached(&self, id: &TxId, position: Position, again: bool) {
        for (_, sender) in self.waiting.lock().remove(id).unwrap_or_default() {
            // The submitter may have stopped waiting.
            let _ = sender.send(Outcome::Attached { position, again });
        }
    }

    /// Reports to all submitters of a transaction that the machine rejected it.
    pub(crate) fn refused(&self, id: &TxId, reason: &SubmitRefusal) {
        for (_, sender) in self.waiting.lock().remove(id).unwrap_or_default() {
            let _ = sender.send(Outcome::Refused(reason.clone()));
        }
    }

    /// Reports to one submitter that its copy was rejected. Other copies may have a valid seal.
    pub(crate) fn refused_one(&self, id: &TxId, receipt: Receipt, reason: SubmitRefusal) {
        if let Some(sender) = self.remove(id, receipt) {
            let _ = sender.send(Outcome::Refused(reason));
        }
    }

    /// Publishes an attached transaction to the subscribers.
    pub(crate) fn publish(&self, attachment: Attachment) {
        // An error means that there is no subscriber.
        let _ = self.live.send(Arc::new(attachment));
    }

    /// Publishes a commit.
    pub(crate) fn committed(&self, record: Arc<CommitRecord>, leaves: Arc<[Leaf]>) {
        self.reached.send_modify(|reached| reached.committed = record.index);
        // An error means that there is no subscriber, here and below.
        let _ = self.finality.send(Finality::Committed { record, leaves });
    }

    /// Publishes a certificate, or replaces one by a version with more signers.
    pub(crate) fn certified(&self, certificate: Arc<Certificate>) {
        let index = certificate.vote.index;
        self.certificates.send_modify(|recent| {
            recent.insert(index, certificate);
            if recent.len() > CERTIFICATES_MAX {
                recent.pop_first();
            }
        });
        // Set last: a client that sees the progress finds the certificate.
        self.reached.send_modify(|reached| reached.certified = reached.certified.max(index));
    }

    /// Publishes attachments that no leader can order any more.
    pub(crate) fn stale(&self, ids: Vec<TxId>) {
        let _ = self.finality.send(Finality::Stale(ids.into()));
    }

    /// Subscribes to changes of finality from now on.
    pub(crate) fn finality(&self) -> broadcast::Receiver<Finality> {
        self.finality.subscribe()
    }

    /// The newest certificates since the start of the node.
    pub(crate) fn certificates(&self) -> watch::Receiver<Certificates> {
        self.certificates.subscribe()
    }

    /// Publishes the start of an epoch.
    pub(crate) fn epoch_started(&self, epoch: u32) {
        self.reached.send_modify(|reached| reached.epoch = epoch);
    }

    /// Registers the waiter for a recovery command. `None` while another command is in flight.
    pub(crate) fn register_recovery(&self) -> Option<oneshot::Receiver<RecoveryResult>> {
        let mut waiter = self.recovery.lock();
        waiter.is_none().then(|| {
            let (sender, result) = oneshot::channel();
            *waiter = Some(sender);
            result
        })
    }

    /// Reports the result of the recovery command in flight.
    pub(crate) fn recovered(&self, result: RecoveryResult) {
        if let Some(waiter) = self.recovery.lock().take() {
            let _ = waiter.send(result);
        }
    }

    /// Ends all waits: no more results will come.
    pub(crate) fn close(&self) {
        self.waiting.lock().clear();
        *self.recovery.lock() = None;
    }

    fn remove(&self, id: &TxId, receipt: Receipt) -> Option<oneshot::Sender<Outcome>> {
        let mut waiting = self.waiting.lock();
        let waiters = waiting.get_mut(id)?;
        let place = waiters.iter().position(|(other, _)| *other == receipt)?;
        let (_, sender) = waiters.swap_remove(place);
        if waiters.is_empty() {
            waiting.remove(id);
        }
        Some(sender)
    }
}

/// Waits for the result of one submission. Dropping it ends the wait.
#[derive(Debug)]
pub(crate) struct Waiter {
    feed: Arc<Feed>,
    id: TxId,
    receipt: Receipt,
    outcome: oneshot::Receiver<Outcome>,
}

impl Waiter {
    /// The submission that this waiter belongs to.
    pub(crate) const fn receipt(&self) -> Receipt {
        self.receipt
    }

    /// The result, or `None` if the node stops before there is one.
    pub(crate) async fn outcome(&mut self) -> Option<Outcome> {
        (&mut self.outcome).await.ok()
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.feed.remove(&self.id, self.receipt);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const ID: TxId = TxId([7; 32]);

    #[tokio::test]
    async fn all_submitters_of_a_transaction_get_the_result() {
        let feed = Arc::new(Feed::new(4));
        let (mut one, mut two) = (feed.register(ID), feed.register(ID));
        feed.attached(&ID, Position(3), false);
        let expected = Some(Outcome::Attached { position: Position(3), again: false });
        assert_eq!(one.outcome().await, expected);
        assert_eq!(two.outcome().await, expected);
        assert!(feed.waiting.lock().is_empty());
    }

    #[tokio::test]
    async fn a_rejected_copy_does_not_reject_the_others() {
        let feed = Arc::new(Feed::new(4));
        let (mut forged, mut honest) = (feed.register(ID), feed.register(ID));
        let reason = SubmitRefusal::UnknownParent { parent: TxId::ZERO };
        feed.refused_one(&ID, forged.receipt(), reason.clone());
        assert_eq!(forged.outcome().await, Some(Outcome::Refused(reason)));
        feed.attached(&ID, Position(0), false);
        assert_matches!(honest.outcome().await, Some(Outcome::Attached { .. }));
    }

    #[tokio::test]
    async fn dropping_a_waiter_removes_it_and_closing_ends_the_rest() {
        let feed = Arc::new(Feed::new(4));
        let (gone, mut stays) = (feed.register(ID), feed.register(ID));
        drop(gone);
        assert_eq!(feed.waiting.lock().get(&ID).map(Vec::len), Some(1));
        feed.close();
        assert_eq!(stays.outcome().await, None);
    }
}
