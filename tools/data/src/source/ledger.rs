//! Ledger reader: follows `GET /v1/history`, and splits its pages into records.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};
use weft_api::{NodeClient, codes};
use weft_core::units::CommitIndex;
use weft_formats::history::{HistoryCommit, HistoryPosition};

use super::{Record, ask_node, commit::CommitBuffer, history::HistoryGuard};
use crate::{failure::Failure, output::Output};

/// Longest wait of a job with `once` for transactions that are not ordered yet.
const ORDER_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct LedgerReader {
    node: NodeClient,
    proofs: bool,
    /// Last transaction that the node has sent.
    after: Option<HistoryPosition>,
    /// Last position that the consumer had at the start.
    cursor: Option<u64>,
    buffer: CommitBuffer,
    /// Position at which a job with `once` ends.
    end: Option<HistoryPosition>,
    pause: Duration,
    not_before: Instant,
    output: Output,
}

impl LedgerReader {
    pub(super) async fn open(
        node: &NodeClient,
        proofs: bool,
        once: bool,
        pause: Duration,
        output: Output,
    ) -> Result<Self, Failure> {
        let end = if once { Some(HistoryPosition::end_of(last_commit(node).await?)) } else { None };
        let node = node.clone();
        let pause = if once { Duration::ZERO } else { pause };
        Ok(Self {
            node,
            proofs,
            after: None,
            cursor: None,
            buffer: CommitBuffer::default(),
            end,
            pause,
            not_before: Instant::now(),
            output,
        })
    }

    /// A cursor inside a commit counts members, so the reader begins that commit again.
    pub(super) fn seek(&mut self, cursor: Option<u64>) {
        let before_commit = |cursor| {
            let start = HistoryPosition::new(HistoryPosition(cursor).next().commit(), 0);
            HistoryPosition(start.0.saturating_sub(1))
        };
        self.after = cursor.map(before_commit);
        self.cursor = cursor;
    }

    pub(super) async fn next(
        &mut self,
        guard: &mut HistoryGuard,
    ) -> Result<Option<Vec<Record>>, Failure> {
        while self.end.is_none() || self.after < self.end {
            sleep_until(self.not_before).await;
            let node = &self.node;
            let proofs = self.proofs;
            let output = self.output;
            let fetch = |after| ask_node(output, move || node.history_page(after, proofs));
            let page = match fetch(self.after).await {
                Err(error) if error.has_code(codes::PRUNED) => fetch(None).await?,
                page => page?,
            };
            if !page.more {
                self.not_before = Instant::now() + self.pause;
            }
            let is_idle = page.commits.is_empty();
            if is_idle {
                guard.confirm().await?;
            }
            page.commits.iter().try_for_each(|commit| guard.follow(&commit.record))?;
            self.after = page.commits.last().map(HistoryCommit::last).or(self.after);
            let mut records = self.buffer.add(page);
            records.retain(|record| Some(record.position) > self.cursor);
            if is_idle || !records.is_empty() {
                return Ok(Some(records));
            }
        }
        Ok(None)
    }
}

/// The newest commit, after a short wait for readings that the user has just posted.
async fn last_commit(node: &NodeClient) -> Result<CommitIndex, Failure> {
    let until = Instant::now() + ORDER_WAIT;
    loop {
        let finality = node.status().await?.finality;
        if finality.unordered == 0 || Instant::now() > until {
            return Ok(CommitIndex(finality.committed));
        }
        sleep(POLL_INTERVAL).await;
    }
}
