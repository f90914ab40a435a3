//! Submission link: passes status and due open bodies from the machine to the tasks that submit.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use weft_core::{
    machine::{Machine, Reads, SubmissionStatus},
    tx::SealedBody,
};

/// Open bodies that need another attachment.
pub(crate) struct DueBodies {
    pub(crate) bodies: Vec<SealedBody>,
    /// The machine offers no further bodies until this permit is dropped.
    pub(crate) turn: OwnedSemaphorePermit,
}

/// The side of the machine's thread.
pub(crate) struct SubmissionLink {
    pub(crate) status: watch::Sender<SubmissionStatus>,
    due: mpsc::Sender<DueBodies>,
    turn: Arc<Semaphore>,
}

impl SubmissionLink {
    pub(crate) fn new(machine: &Machine) -> (Self, mpsc::Receiver<DueBodies>) {
        let (status, (due, receiver)) =
            (watch::Sender::new(machine.submission_status()), mpsc::channel(1));
        (Self { status, due, turn: Arc::new(Semaphore::new(1)) }, receiver)
    }

    /// Publishes the state of a machine whose writes are in the store.
    pub(crate) fn publish(&self, machine: &mut Machine, reads: &dyn Reads) {
        self.status.send_replace(machine.submission_status());
        let Ok(turn) = self.turn.clone().try_acquire_owned() else { return };
        let bodies = machine.take_due_bodies(reads);
        if !bodies.is_empty() {
            // Fails only at shutdown. The bodies stay in the store.
            let _ = self.due.try_send(DueBodies { bodies, turn });
        }
    }
}
