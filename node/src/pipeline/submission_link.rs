//! Submission link: passes status and due open bodies from the machine to the tasks that submit.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use weft_core::{
    machine::{Machine, Reads, SplitStatus, SubmissionStatus},
    tx::SealedBody,
};

use super::split_link::SplitLink;

/// Open bodies that need another attachment.
pub(crate) struct DueBodies {
    pub(crate) bodies: Vec<SealedBody>,
    /// The machine offers no further bodies until this permit is dropped.
    pub(crate) turn: OwnedSemaphorePermit,
}

/// The state of submissions after one step.
pub(super) struct SubmissionUpdate {
    status: SubmissionStatus,
    split: SplitStatus,
    due: Option<DueBodies>,
}

/// The side of the machine and the writer.
#[derive(Clone)]
pub(crate) struct SubmissionLink {
    pub(crate) status: watch::Sender<SubmissionStatus>,
    pub(crate) split: SplitLink,
    due: mpsc::Sender<DueBodies>,
    turn: Arc<Semaphore>,
}

impl SubmissionLink {
    pub(crate) fn new(machine: &Machine) -> (Self, mpsc::Receiver<DueBodies>) {
        let status = watch::Sender::new(machine.submission_status());
        let (due, receiver) = mpsc::channel(1);
        let split = SplitLink::new(machine);
        (Self { status, split, due, turn: Arc::new(Semaphore::new(1)) }, receiver)
    }

    /// Takes the state of a machine whose writes are all in `reads`.
    pub(super) fn collect(&self, machine: &mut Machine, reads: &dyn Reads) -> SubmissionUpdate {
        let status = machine.submission_status();
        let turn = self.turn.clone().try_acquire_owned();
        let due = turn.ok().map(|turn| DueBodies { bodies: machine.take_due_bodies(reads), turn });
        let due = due.filter(|due| !due.bodies.is_empty());
        SubmissionUpdate { status, split: machine.split_status(), due }
    }

    /// Publishes the state of a step whose writes are in the store.
    pub(super) fn publish(&self, update: SubmissionUpdate) {
        self.status.send_replace(update.status);
        self.split.publish(update.split);
        if let Some(due) = update.due {
            // Fails only at shutdown. The bodies stay in the store.
            let _ = self.due.try_send(due);
        }
    }
}
