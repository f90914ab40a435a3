//! Names of the invariants, and outcomes of runs that violate one.

use std::fmt;

/// An invariant, checked during a run and after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Honest nodes report prefixes of one sequence of final transactions.
    C1Agreement,
    /// Acknowledged and final transactions survive crashes.
    C2Durability,
    /// The supply is constant, and outcomes equal those of a reference ledger.
    C3Conservation,
    /// A transaction is ordered after its ancestors.
    C4Causality,
    /// The log has no gaps, parents come first, and each transaction is complete and stored under
    /// its id.
    C5Integrity,
    /// A seed determines a run, to the byte.
    C6Determinism,
    /// After all faults have ended, every accepted transaction becomes final.
    C7Liveness,
    /// Idle nodes hold the same transactions and have the same ledger state.
    C8Convergence,
    /// A body has one outcome, and acknowledged transactions are found.
    C9Answers,
    /// Queues keep their limits, and machines have no pointless wake-ups.
    C10Bounds,
    /// An honest validator signs one checkpoint per round, across restarts.
    C11SignedOnce,
    /// Only parties that violated the protocol are convicted, dropped or banned.
    C12Accountability,
    /// Commits are reported once, without gaps.
    C13Monotonicity,
    /// Honest issuers with equal demand get similar shares.
    C14Fairness,
    /// A transaction that one honest validator knows becomes final soon, despite Byzantine
    /// validators.
    C15Censorship,
    /// Restarts are idempotent.
    C16Recovery,
    /// Losses of both sides of a trade stay within the table of docs/spec/market.md.
    C17Losses,
    /// All nodes have one chain of handovers. Each handover starts an approved config, and keeps
    /// all certified commits.
    C18Handover,
    /// After all faults have ended, all nodes enter the newest epoch, and its validators sign.
    C19Switch,
    /// A proof is valid for a verifier with the committee of any epoch.
    C20Proofs,
}

impl Rule {
    /// All invariants.
    pub const ALL: [Self; 20] = [
        Self::C1Agreement,
        Self::C2Durability,
        Self::C3Conservation,
        Self::C4Causality,
        Self::C5Integrity,
        Self::C6Determinism,
        Self::C7Liveness,
        Self::C8Convergence,
        Self::C9Answers,
        Self::C10Bounds,
        Self::C11SignedOnce,
        Self::C12Accountability,
        Self::C13Monotonicity,
        Self::C14Fairness,
        Self::C15Censorship,
        Self::C16Recovery,
        Self::C17Losses,
        Self::C18Handover,
        Self::C19Switch,
        Self::C20Proofs,
    ];

    /// Outcome of a run that violates the invariant.
    pub const fn outcome(self) -> RunOutcome {
        match self {
            Self::C1Agreement => RunOutcome::Diverged,
            Self::C6Determinism => RunOutcome::NonDeterministic,
            Self::C7Liveness | Self::C15Censorship | Self::C19Switch => RunOutcome::NoProgress,
            other => RunOutcome::CheckerFailed(other),
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunOutcome {
    /// All checks passed.
    Pass,
    /// Submitted bodies did not become final.
    NoProgress,
    /// Two honest nodes report different histories.
    Diverged,
    /// Another invariant was violated.
    CheckerFailed(Rule),
    /// Two runs of one seed differ.
    NonDeterministic,
    /// Code of the node panicked.
    Panicked,
}

impl fmt::Display for RunOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant.
    pub rule: Rule,
    /// Description of the observed state.
    pub what: String,
}

impl Violation {
    /// A violation of `rule`, described by `what`.
    pub fn new(rule: Rule, what: impl Into<String>) -> Self {
        Self { rule, what: what.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.what)
    }
}

impl std::error::Error for Violation {}

pub(super) fn expect(
    rule: Rule,
    holds: bool,
    what: impl FnOnce() -> String,
) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { rule, what: what() }) }
}
