//! Outcomes of readings: finds the acknowledged readings that the ledger refused.
//!
//! A page of the account's history confirms many readings. Only the others cost a request each, as
//! all do at a node that withholds the history.
//!
//! Left out on purpose: a new signature after `seq_used`. The caller has the id of the first body,
//! and a second body would break the order of the readings.

use std::{collections::BTreeMap, mem, time::Duration};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use weft_api::{Cursor, NodeClient, Posted, TxOutcome, TxStatus, codes};
use weft_core::{digest::BodyId, outcome::Outcome};

use crate::{ChangeResult, Error, ErrorKind};

/// Readings without an outcome. Beyond, the oldest is given up and counts as open.
const OPEN_MAX: usize = 65_536;

/// Interval and time limit of the checks between posts.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_TIME: Duration = Duration::from_millis(500);

/// Readings per page of the history, and single requests at a time.
const PAGE: usize = 256;
const REQUESTS_MAX: usize = 8;

/// Wait for one answer, after which the node is asked whether finality has stopped.
const STALL_TIME: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);

/// The acknowledged readings of one account whose outcomes are not reported yet.
#[derive(Default)]
pub struct ReadingOutcomes {
    /// Body ids by sequence.
    open: BTreeMap<u64, BodyId>,
    /// The first reading whose outcome can no longer be found, and the count of such readings.
    lost: Option<(BodyId, u64)>,
    /// The first refused reading, and the count of such readings.
    refused: Option<(BodyId, TxOutcome, u64)>,
    next_check: Option<Instant>,
}

impl ReadingOutcomes {
    pub(super) fn insert(&mut self, posted: &Posted) {
        self.open.insert(posted.sequence.0, posted.body);
        self.limit();
    }

    /// Takes over the readings of `other`.
    pub(crate) fn absorb(&mut self, other: Self) {
        self.open.extend(other.open);
        if let Some((body, count)) = other.lost {
            self.lost.get_or_insert((body, 0)).1 += count;
        }
        if let Some((body, outcome, count)) = other.refused {
            self.refused.get_or_insert((body, outcome, 0)).2 += count;
        }
        self.limit();
    }

    /// Collects the outcomes that exist, if the last check is some time ago. Waits for none.
    pub(crate) async fn check_if_due(&mut self, node: &NodeClient, address: &str) {
        if self.next_check.is_some_and(|due| due <= Instant::now()) && !self.open.is_empty() {
            let _ = timeout(CHECK_TIME, self.check(node, address)).await;
            self.next_check = Some(Instant::now() + CHECK_INTERVAL);
        }
    }

    /// The error for the readings that are known to be refused.
    pub fn refusal(&self) -> Option<Error> {
        let (body, outcome, count) = self.refused.as_ref()?;
        let which = match count {
            1 => format!("reading {body}"),
            count => format!("{count} readings, such as {body},"),
        };
        let next = match outcome.typed() {
            Outcome::SeqUsed => {
                "give each machine its own key, and post the refused readings again"
            }
            _ => "`weft history` lists the readings that count; post the others again",
        };
        let result =
            if outcome.typed().is_revocable() { ChangeResult::Open } else { ChangeResult::Refused };
        let error =
            Error::new(ErrorKind::Refused, format!("{which} had no effect: {}", outcome.detail));
        Some(error.with_code(&outcome.code).with_result(*body, result).next(next))
    }

    pub(crate) fn refused_count(&self) -> u64 {
        self.refused.as_ref().map_or(0, |(.., count)| *count)
    }

    /// Waits until all readings took effect: for the timeout of `node`, or else for `default` while
    /// finality runs. Reports a refusal once. Open readings give the code `late`.
    pub async fn wait(
        &mut self,
        node: &NodeClient,
        address: &str,
        default: Duration,
    ) -> Result<(), Error> {
        let _ =
            timeout(node.outcome_timeout().unwrap_or(default), self.follow(node, address)).await;
        if let Some(refusal) = self.refusal() {
            self.refused = None;
            return Err(refusal);
        }
        let lost = mem::take(&mut self.lost);
        let count = self.open.len() as u64 + lost.map_or(0, |(_, count)| count);
        match self.open.values().next().copied().or(lost.map(|(body, _)| body)) {
            None => Ok(()),
            Some(body) => {
                let why = format!("stored readings without a known outcome: {count}");
                Err(Error::open(body, &why).next("check `weft status`, and later `weft history`"))
            }
        }
    }

    async fn follow(&mut self, node: &NodeClient, address: &str) {
        // The readings are a chain, so the last one is ordered last.
        while let Some((&sequence, &body)) = self.open.last_key_value() {
            let mut is_progress = false;
            match timeout(STALL_TIME, node.settled(body)).await {
                Ok(Ok(known)) => is_progress = self.record(sequence, known.fate),
                Err(_) if node.outcome_timeout().is_none() && has_stalled(node).await => return,
                _ => {}
            }
            self.check(node, address).await;
            if !is_progress {
                sleep(PAUSE).await;
            }
        }
    }

    /// Ends at the first readings without an outcome, and after a failed request.
    async fn check(&mut self, node: &NodeClient, address: &str) {
        if self.open.len() > REQUESTS_MAX {
            self.check_history(node, address).await;
        }
        let mut is_complete = true;
        while is_complete && !self.open.is_empty() {
            let mut requests = JoinSet::new();
            for (&sequence, &body) in self.open.iter().take(REQUESTS_MAX) {
                let node = node.clone();
                requests.spawn(async move { (sequence, node.body(body).await) });
            }
            let mut answers = requests.join_all().await;
            answers.sort_by_key(|(sequence, _)| *sequence);
            for (sequence, answer) in answers {
                match answer {
                    Ok(known) => is_complete &= self.record(sequence, known.fate),
                    Err(error) if error.has_code(codes::PRUNED) => self.give_up(sequence),
                    Err(_) => is_complete = false,
                }
            }
        }
    }

    async fn check_history(&mut self, node: &NodeClient, address: &str) {
        let mut from = 0;
        while let Some((&first, _)) = self.open.range(from..).next() {
            let limit = u16::try_from(self.open.len().min(PAGE)).unwrap_or(u16::MAX);
            let Ok(page) = node.history(address, Cursor(first), limit).await else { return };
            for entry in page.items {
                if self.open.get(&entry.sequence) == Some(&entry.body) {
                    self.record(entry.sequence, entry.fate);
                }
            }
            if page.next.0 <= first {
                return;
            }
            from = page.next.0;
        }
    }

    /// Returns whether the reading has its outcome.
    fn record(&mut self, sequence: u64, status: TxStatus) -> bool {
        let Some(outcome) = status.outcome.filter(TxOutcome::is_settled) else { return false };
        if let Some(body) = self.open.remove(&sequence).filter(|_| !outcome.is_applied()) {
            self.refused.get_or_insert((body, outcome, 0)).2 += 1;
        }
        true
    }

    fn give_up(&mut self, sequence: u64) {
        if let Some(body) = self.open.remove(&sequence) {
            self.lost.get_or_insert((body, 0)).1 += 1;
        }
    }

    fn limit(&mut self) {
        self.next_check.get_or_insert_with(|| Instant::now() + CHECK_INTERVAL);
        while self.open.len() > OPEN_MAX
            && let Some((&oldest, _)) = self.open.first_key_value()
        {
            self.give_up(oldest);
        }
    }
}

async fn has_stalled(node: &NodeClient) -> bool {
    let checks = node.readiness().await.map(|readiness| readiness.checks).unwrap_or_default();
    checks.iter().any(|check| check.name == "finality" && !check.ok)
}
