//! Split link: passes reports of a missed recovery to the API, and the operator's answer back.

use std::{mem, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::watch;
use weft_core::{
    digest::NodeId,
    machine::{Machine, SplitStatus},
};

use crate::ops::split::describe;

/// Shared by the machine thread, the writer and the API.
#[derive(Clone)]
pub(crate) struct SplitLink {
    pub(crate) status: watch::Sender<SplitStatus>,
    /// Reporters that the operator has dismissed since the last step.
    dismissed: Arc<Mutex<Vec<NodeId>>>,
}

impl SplitLink {
    pub(crate) fn new(machine: &Machine) -> Self {
        let link = Self { status: watch::Sender::default(), dismissed: Arc::default() };
        link.publish(machine.split_status());
        link
    }

    /// Queues the answer of the operator for the next step of the machine.
    pub(crate) fn dismiss(&self, reporters: Vec<NodeId>) {
        self.dismissed.lock().extend(reporters);
    }

    pub(super) fn apply_dismissals(&self, machine: &mut Machine) {
        let reporters = mem::take(&mut *self.dismissed.lock());
        if !reporters.is_empty() {
            machine.dismiss_recovery_reports(&reporters);
        }
    }

    /// Publishes the status of a written step. Logs new reporters, and each graver state.
    pub(super) fn publish(&self, new: SplitStatus) {
        self.status.send_if_modified(|old| {
            if *old == new {
                return false;
            }
            if new.is_asking && !old.is_asking {
                tracing::info!("asking the other validators for a recovery during the outage");
            }
            let is_known = |id| old.reports.iter().any(|report| report.reporter == id);
            let is_news = new.reports.iter().any(|report| !is_known(report.reporter))
                || (new.awaits_operator() && !old.awaits_operator())
                || (new.has_stopped && !old.has_stopped);
            if let Some(warning) = describe(&new).filter(|_| is_news) {
                tracing::warn!("{warning}");
            }
            *old = new;
            true
        });
    }
}
