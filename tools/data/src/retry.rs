//! Retries with exponential backoff, for outages of nodes, stores and targets.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::{failure::Failure, output::Output};

/// Time after which an outage ends the job.
const OUTAGE_MAX: Duration = Duration::from_secs(600);

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// Retries of one operation.
pub(crate) struct Backoff {
    began: Instant,
    pause: Duration,
    output: Output,
}

impl Backoff {
    pub(crate) fn new(output: Output) -> Self {
        Self { began: Instant::now(), pause: PAUSE_MIN, output }
    }

    /// Pauses before the next try. Returns `failure` if the outage has lasted too long.
    pub(crate) async fn wait(&mut self, failure: Failure) -> Result<(), Failure> {
        if self.began.elapsed() > OUTAGE_MAX {
            return Err(failure);
        }
        self.output.note(&format!("waiting: {}", failure.cause));
        sleep(self.pause).await;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        Ok(())
    }
}
