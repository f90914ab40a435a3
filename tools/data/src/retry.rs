//! Retries with exponential backoff, for outages of nodes, stores and targets.

use std::time::{Duration, Instant};

use tokio::time::sleep;
use weft_core::time::Backoff;

use crate::{failure::Failure, output::Output};

/// Time after which an outage ends the job.
pub(crate) const OUTAGE_MAX: Duration = Duration::from_secs(600);

pub(crate) const BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(250), Duration::from_secs(15));

/// Retries of one operation.
pub(crate) struct Retry {
    began: Instant,
    backoff: Backoff,
    output: Output,
}

impl Retry {
    pub(crate) fn new(output: Output) -> Self {
        Self { began: Instant::now(), backoff: BACKOFF, output }
    }

    /// Begins the time of the outage again.
    pub(crate) fn note_progress(&mut self) {
        self.began = Instant::now();
    }

    /// Pauses before the next try. Returns `failure` if the outage has lasted too long.
    pub(crate) async fn wait(&mut self, failure: Failure) -> Result<(), Failure> {
        if self.began.elapsed() > OUTAGE_MAX {
            return Err(failure);
        }
        self.output.note(&format!("waiting: {}", failure.cause));
        sleep(self.backoff.next_pause()).await;
        Ok(())
    }
}
