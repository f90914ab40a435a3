//! Ledger reader: follows `GET /v1/history`, and splits its pages into records.

use std::{collections::HashMap, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, sleep_until};
use weft_client::host::{NodeClient, codes};
use weft_core::units::CommitIndex;
use weft_formats::history::{HistoryCommit, HistoryPage, HistoryPosition};

use super::{Content, Record, Transaction, ask_node};
use crate::{failure::Failure, output::Output};

/// Longest wait of a job with `once` for transactions that are not ordered yet.
const ORDER_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct LedgerReader {
    node: NodeClient,
    proofs: bool,
    after: Option<HistoryPosition>,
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
        let (node, pause) = (node.clone(), if once { Duration::ZERO } else { pause });
        Ok(Self { node, proofs, after: None, end, pause, not_before: Instant::now(), output })
    }

    pub(super) const fn seek(&mut self, cursor: Option<u64>) {
        self.after = match cursor {
            Some(cursor) => Some(HistoryPosition(cursor)),
            None => None,
        };
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<Record>>, Failure> {
        if self.end.is_some() && self.after >= self.end {
            return Ok(None);
        }
        sleep_until(self.not_before).await;
        let (node, proofs, output) = (&self.node, self.proofs, self.output);
        let fetch = |after| ask_node(output, move || node.history_page(after, proofs));
        let page = match fetch(self.after).await {
            Err(error) if error.has_code(codes::PRUNED) => fetch(None).await?,
            page => page?,
        };
        if !page.more {
            self.not_before = Instant::now() + self.pause;
        }
        self.after = page.commits.last().map(HistoryCommit::last).or(self.after);
        Ok(Some(records(page)))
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

fn records(page: HistoryPage) -> Vec<Record> {
    let keys: HashMap<_, _> = page.keys.into_iter().map(|key| (key.id(), key)).collect();
    let certified = page.certified.into_iter().map(|one| (one.record.index, Arc::new(one)));
    let (certified, mut records): (HashMap<_, _>, _) = (certified.collect(), Vec::new());
    for HistoryCommit { record, confirmed, first_leaf, link, transactions } in page.commits {
        let (index, committed, leaves) = (record.index, record.time, record.leaves);
        let mut add = |leaf: u32, content| {
            let at = HistoryPosition::new(index, leaf);
            let last = if leaf + 1 >= leaves { HistoryPosition::end_of(index) } else { at };
            records.push(Record { position: at.0, cursor: last.0, at, committed, content });
        };
        if transactions.is_empty() {
            add(0, Content::Empty);
        }
        let link = link.and_then(|link| Some((certified.get(&link.certified)?.clone(), link)));
        let mut commit = link.map(|(certified, link)| (record, link, certified));
        for (leaf, ordered) in (first_leaf..).zip(transactions) {
            let lacks_key = ordered.sealed.as_ref().is_some_and(|(_, seal)| seal.key.is_none());
            let body = ordered.body.as_ref().filter(|_| lacks_key);
            let key = body.and_then(|body| keys.get(&body.signing_key())).cloned();
            let transaction = Transaction { ordered, confirmed, key, commit: commit.take() };
            add(leaf, Content::Transaction(Box::new(transaction)));
        }
    }
    records
}
