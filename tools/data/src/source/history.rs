//! History guard: keeps a source on the history of the consumer's cursor.
//!
//! Invariant: no record of another history reaches the consumer while the node still has the commit
//! of the cursor, or the one after it.

use std::time::{Duration, Instant};

use weft_api::NodeClient;
use weft_core::commit::CommitRecord;
use weft_job::{CommitMark, NodeHistory};

use super::ask_node;
use crate::{
    failure::{Exit, Failure},
    output::Output,
    retry::Retry,
};

/// Time for which a comparison with the node holds.
const VALID_FOR: Duration = Duration::from_secs(1);

/// The place at which a consumer continues.
pub(crate) struct Resume {
    /// `None` for the oldest stored record.
    pub(crate) cursor: Option<u64>,
    /// The commits of all cursors of the consumer.
    pub(crate) marks: Vec<CommitMark>,
    /// The next steps of the user if the node has another history.
    pub(crate) choices: &'static str,
}

pub(super) struct HistoryGuard {
    node: NodeClient,
    /// Commit of the last record, or of the lowest cursor.
    last: Option<CommitMark>,
    compared_at: Instant,
    choices: &'static str,
    output: Output,
}

impl HistoryGuard {
    pub(super) fn new(node: &NodeClient, output: Output) -> Self {
        Self { node: node.clone(), last: None, compared_at: Instant::now(), choices: "", output }
    }

    /// Returns when the node has reached all marks.
    pub(super) async fn resume(&mut self, mut resume: Resume) -> Result<(), Failure> {
        resume.marks.sort_by_key(|mark| mark.index);
        resume.marks.dedup();
        self.last = resume.marks.first().copied();
        self.choices = resume.choices;
        for mark in resume.marks {
            self.await_commit(mark).await?;
        }
        Ok(())
    }

    /// Accepts the commit of the next record.
    pub(super) fn follow(&mut self, record: &CommitRecord) -> Result<(), Failure> {
        match self.last.replace(CommitMark::of(record)) {
            Some(last) if !last.admits(record) => Err(self.conflict(last)),
            _ => Ok(()),
        }
    }

    /// Compares with the node again, for readers that do not get each commit.
    pub(super) async fn confirm(&mut self) -> Result<(), Failure> {
        match self.last {
            Some(last) if self.compared_at.elapsed() > VALID_FOR => self.await_commit(last).await,
            _ => Ok(()),
        }
    }

    /// Waits for a node that lags, as long as the node makes progress.
    async fn await_commit(&mut self, mark: CommitMark) -> Result<(), Failure> {
        let mut retry = Retry::new(self.output);
        let mut reached = 0;
        loop {
            match ask_node(self.output, || mark.compare(&self.node)).await? {
                NodeHistory::Other => return Err(self.conflict(mark)),
                NodeHistory::Behind(index) => {
                    if index > reached {
                        retry.note_progress();
                    }
                    reached = index;
                    let cause =
                        format!("the node is at commit {index}, the cursor at {}", mark.index);
                    let next = "check the node with `weft doctor`, or select another with --node";
                    retry.wait(Failure::new(Exit::Unreachable, cause).next(next)).await?;
                }
                _ => {
                    self.compared_at = Instant::now();
                    return Ok(());
                }
            }
        }
    }

    fn conflict(&self, mark: CommitMark) -> Failure {
        Failure::usage(mark.describe_conflict()).next(self.choices)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::samples::empty_commit;

    #[test]
    fn a_mark_admits_only_commits_of_its_history() {
        let own = empty_commit(5);
        let mark = CommitMark::of(&own);
        let next = CommitRecord { previous: own.id(), ..empty_commit(6) };
        for record in [empty_commit(4), own.clone(), next, empty_commit(7)] {
            assert!(mark.admits(&record), "{}", record.index);
        }
        for record in [
            CommitRecord { time: empty_commit(9).time, ..empty_commit(4) },
            CommitRecord { leaves: 1, ..own },
            empty_commit(6),
            CommitRecord { time: own.time, ..empty_commit(7) },
        ] {
            assert!(!mark.admits(&record), "{}", record.index);
        }
    }
}
