//! Questions of the delivery machine, and the answers of a node as types.

use weft_core::{
    outcome::Outcome,
    replay::SequenceRestart,
    time::Time,
    tx::Body,
    units::{CommitIndex, Sequence},
};

use crate::Verdict;

/// A request for the [`Answer`] with the same name. Only a queue gets the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    LastCommit,
    Account,
    Body,
    Consumer,
    Probe,
    OldestCommit,
}

/// An input of the machine.
#[derive(Clone, Copy, Debug)]
pub enum Answer {
    LastCommit(LastCommit),
    Account(AccountView),
    Body(BodyStatus),
    /// The status of the attachment after [`Verdict::Renew`], which the driver passes unasked. The
    /// status of a body keeps showing its first refusal.
    Attachment(BodyStatus),
    Consumer(Consumer),
    Probe(Probe),
    /// The oldest commit that the node keeps.
    OldestCommit(CommitIndex),
}

/// The newest commit of a node.
#[derive(Clone, Copy, Debug)]
pub struct LastCommit {
    pub index: CommitIndex,
    pub time: Time,
}

/// The account of the issuer as of one commit.
#[derive(Clone, Copy, Debug)]
pub struct AccountView {
    pub commit: CommitIndex,
    pub next: Sequence,
    pub sequence: SequenceState,
}

/// The state of a body's sequence. The body can take effect only while that is unused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceState {
    Unused,
    /// A body has used the sequence, or the ledger has closed its gap.
    Used,
    /// A restart has reopened the sequence after the signature, and has erased any earlier use.
    Reopened,
}

/// The status of a body or of one attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyStatus {
    Missing,
    /// Missing at a node that has pruned commits.
    Pruned,
    Pending,
    /// Too old to be ordered.
    Stale,
    /// With `has_winner`, the node names another transaction that has used the sequence.
    Ordered {
        outcome: Outcome,
        commit: CommitIndex,
        has_winner: bool,
    },
}

/// The body that has used the sequence, as the history of the account shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consumer {
    /// The body itself, or a version.
    Own(Outcome),
    Other,
    Missing,
    /// The history needs a reader token, or a proxy does not pass it.
    Withheld,
}

/// The reaction of a node to the driver's version of a body, whose sequence is used.
#[derive(Clone, Copy, Debug)]
pub enum Probe {
    /// The node has the version, which needs no attachment.
    Stored(BodyStatus),
    /// The node is willing to attach the version, so it has not pruned the consumer.
    Accepted,
    /// The node refuses the version, or the driver may not submit it.
    Inconclusive,
}

impl SequenceState {
    pub fn of(is_used: bool, restart: Option<&SequenceRestart>, body: &Body) -> Self {
        Self::new(is_used, restart.is_some_and(|restart| !restart.admits(body, |_| true)))
    }

    /// Without the body, a restart of its sequence counts as later than the signature.
    pub fn without_body(is_used: bool, restart: Option<&SequenceRestart>, own: Sequence) -> Self {
        Self::new(is_used, restart.is_some_and(|it| (it.floor..it.ceiling).contains(&own)))
    }

    const fn new(is_used: bool, is_reopened: bool) -> Self {
        if is_reopened {
            Self::Reopened
        } else if is_used {
            Self::Used
        } else {
            Self::Unused
        }
    }
}

impl BodyStatus {
    /// The verdict, if the status alone gives one. The normal path ends here.
    pub fn verdict(self) -> Option<Verdict> {
        Verdict::of_outcome(self.settled()?)
    }

    /// The outcome, unless it concerns only one attachment. A wait ends with such an outcome.
    pub const fn settled(self) -> Option<Outcome> {
        match self {
            Self::Ordered { outcome, .. } if !outcome.is_void() => Some(outcome),
            _ => None,
        }
    }

    /// Whether the body gets an outcome only through a further attachment.
    pub fn needs_attachment(self) -> bool {
        self != Self::Pending && self.settled().is_none()
    }

    pub(crate) fn refusal(self) -> Verdict {
        Verdict::Refused(self.settled().unwrap_or(Outcome::SeqUsed))
    }

    pub(crate) const fn has_winner(self) -> bool {
        matches!(self, Self::Ordered { has_winner: true, .. })
    }

    pub(crate) const fn commit(self) -> CommitIndex {
        if let Self::Ordered { commit, .. } = self { commit } else { CommitIndex::ZERO }
    }
}

/// The outcome with a code of the API. The code of a later protocol counts as a rejected payload.
pub fn parse_outcome(code: &str) -> Outcome {
    Outcome::from_code(code).unwrap_or(Outcome::Rejected)
}
