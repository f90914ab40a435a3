//! Receipt audit: compares the receipts that a gateway returns with its roots on the ledger.
//!
//! Invariant: an audit without findings has seen each receipt under each given root of the log.
//!
//! Left out on purpose: proofs of the roots. The caller reads the roots from the ledger.

use std::{collections::BTreeMap, ops::Range};

use super::{ReceiptLog, ReceiptPage, ReceiptRoot};

/// Maximum number of findings. Further ones are dropped.
const FINDINGS_MAX: usize = 1_000;

/// Fault of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Finding {
    /// The gateway did not return the receipts with these numbers.
    #[error("{}", describe_missing(.0))]
    Missing(Range<u64>),
    /// The receipt with this number does not match its root, its device or its position.
    #[error("receipt {0} was altered")]
    Altered(u64),
    /// The root that begins at this number is absent, or the ledger has another one.
    #[error("the gateway's root from receipt {0} on differs from the ledger")]
    Conflict(u64),
}

/// Audit of one log, page by page.
#[derive(Debug)]
pub struct ReceiptAudit {
    log: ReceiptLog,
    /// Roots on the ledger, by the root before them.
    successors: BTreeMap<[u8; 32], Vec<ReceiptRoot>>,
    /// The last root of the gateway, or the id of the log.
    previous: [u8; 32],
    /// Number after the last one under that root.
    covered: u64,
    /// Number of the next receipt.
    next: u64,
    findings: Vec<Finding>,
}

impl ReceiptAudit {
    /// Begins an audit. `posted` are the roots of the gateway, of any log, that were final before
    /// the request for the receipts.
    pub fn new(log: ReceiptLog, posted: impl IntoIterator<Item = ReceiptRoot>) -> Self {
        let mut successors = BTreeMap::<_, Vec<_>>::new();
        for root in posted {
            successors.entry(root.previous).or_default().push(root);
        }
        Self { log, successors, previous: log.id(), covered: 0, next: 0, findings: Vec::new() }
    }

    /// Checks the next page. Returns the page without its altered receipts.
    pub fn handle_page(&mut self, mut page: ReceiptPage) -> ReceiptPage {
        if let Some(root) = page.root {
            let follows = (root.previous, root.first) == (self.previous, self.covered);
            if !follows || self.posted_after(&self.previous).any(|posted| *posted != root) {
                self.report(Finding::Conflict(self.covered));
            }
            self.previous = root.root;
            self.covered = root.end();
        }
        page.receipts.retain(|(receipt, path)| {
            let has_position = match page.root {
                Some(root) => root.contains(receipt, path),
                None => receipt.number >= self.covered,
            };
            if !has_position || receipt.device != self.log.device || receipt.number < self.next {
                self.report(Finding::Altered(receipt.number));
                return false;
            }
            self.report_missing_below(receipt.number);
            self.next = receipt.number.saturating_add(1);
            true
        });
        page
    }

    /// Ends the audit. `end` is the number of the next receipt, as the gateway states it.
    pub fn finish(mut self, end: u64) -> Vec<Finding> {
        let mut previous = self.previous;
        let mut covered = self.covered;
        while let Some(root) = self.posted_after(&previous).find(|root| root.end() > covered) {
            previous = root.root;
            covered = root.end();
        }
        if covered > self.covered {
            self.report(Finding::Conflict(self.covered));
        }
        self.report_missing_below(end.max(covered));
        self.findings
    }

    fn posted_after(&self, previous: &[u8; 32]) -> std::slice::Iter<'_, ReceiptRoot> {
        self.successors.get(previous).map_or(&[][..], Vec::as_slice).iter()
    }

    fn report_missing_below(&mut self, number: u64) {
        if self.next < number {
            self.report(Finding::Missing(self.next..number));
        }
    }

    fn report(&mut self, finding: Finding) {
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(finding);
        }
    }
}

fn describe_missing(numbers: &Range<u64>) -> String {
    match (numbers.start, numbers.end.saturating_sub(1)) {
        (first, last) if first == last => format!("receipt {first} is missing"),
        (first, last) => format!("receipts {first} to {last} are missing"),
    }
}
