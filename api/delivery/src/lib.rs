//! Delivery machine: decides from the answers of a node whether a signed body took effect, or can.
//!
//! ```text
//! loop: match delivery.next_verdict()
//!     Err(question) => ask the node, and pass its answer to delivery.handle
//!     Ok(verdict)   => act on the verdict
//! ```
//!
//! Invariant: a body is refused only if it never took effect and never can, so its content may be
//! signed again. A missing body proves nothing. Neither does the refusal of one attachment, because
//! anybody can attach an applied body again after the node has pruned the first attachment.
//!
//! Left out on purpose: storage and timers. The stored body is all the state of a delivery, so a
//! driver begins a new one after a lost answer or a crash. This package is internal.

#![no_std]
#![doc(hidden)]

mod answers;
#[cfg(test)]
mod tests;

use weft_core::{
    outcome::Outcome,
    replay::SequenceRestart,
    time::{Span, Time},
    units::{CommitIndex, Sequence},
};

pub use self::answers::{
    AccountView, Answer, BodyStatus, Consumer, LastCommit, Probe, Question, SequenceState,
    parse_outcome,
};

/// Age below which no node has pruned a commit: less than the rounds that each node must keep.
const PRUNED_AGE_MIN: Span = Span::from_secs(60);

/// Time by which the ledger can be ahead of the time that a driver knows.
const CLOCK_TOLERANCE: Span = Span::from_secs(600);

/// Largest lead of a stored counter that bodies in flight explain.
const LEAD_MAX: u64 = 1 << 32;

/// The place from which a driver has a body.
#[derive(Clone, Copy, Debug)]
pub enum Origin {
    /// The running call has signed the body, `age` ago.
    Call { age: Span },
    /// An earlier call has signed the body.
    Journal,
    /// A queue of readings has the body, which had no effect up to the commit `after`. An unknown
    /// result can lose readings, so the machine asks further questions. One node must answer all.
    Queue { after: CommitIndex, signer: Signer },
}

/// Whether a driver can sign a *version* of a body: the same content and sequence under its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signer {
    /// The body has no other versions.
    Absent,
    /// The key of the driver is not in force, or its account is no member.
    Obstructed,
    Ready,
}

/// The state of a body with all its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Applied,
    /// The body never took effect, and never can.
    Refused(Outcome),
    /// The body may have taken effect, and cannot any more. Its content must not be signed again.
    Pruned,
    /// The node shows no result yet. Sending the body again is safe.
    Open,
    /// The body can take effect once its key or its membership counts again.
    Obstructed,
    /// The driver stores and attaches its own version. Only one version can use the sequence.
    Renew,
    /// A version would use up the sequences of the account again. The content needs a new sequence.
    Outdated,
}

/// One examination of a body.
#[derive(Clone, Debug)]
pub struct Delivery {
    sequence: Sequence,
    expires: Time,
    origin: Origin,
    known: KnownAnswers,
}

#[derive(Clone, Debug, Default)]
struct KnownAnswers {
    last_commit: Option<LastCommit>,
    account: Option<AccountView>,
    /// Whether the account was read again after the consumer.
    is_account_confirmed: bool,
    body: Option<BodyStatus>,
    attachment: Option<BodyStatus>,
    consumer: Option<Consumer>,
    probe: Option<Probe>,
    oldest_commit: Option<CommitIndex>,
}

impl Delivery {
    pub fn new(sequence: Sequence, expires: Time, origin: Origin) -> Self {
        Self { sequence, expires, origin, known: KnownAnswers::default() }
    }

    pub const fn handle(&mut self, answer: Answer) {
        let known = &mut self.known;
        match answer {
            Answer::LastCommit(commit) => known.last_commit = Some(commit),
            Answer::Account(account) => {
                known.account = Some(account);
                known.is_account_confirmed = known.consumer.is_some();
            }
            Answer::Body(status) => known.body = Some(status),
            Answer::Attachment(status) => known.attachment = Some(status),
            Answer::Consumer(consumer) => known.consumer = Some(consumer),
            Answer::Probe(probe) => known.probe = Some(probe),
            Answer::OldestCommit(commit) => known.oldest_commit = Some(commit),
        }
    }

    /// Returns the verdict, or the question on whose answer it depends.
    pub fn next_verdict(&self) -> Result<Verdict, Question> {
        // In this order, a later answer of one node includes what an earlier one shows.
        let last = self.known.last_commit.ok_or(Question::LastCommit)?;
        let account = self.known.account.ok_or(Question::Account)?;
        let status = self.known.body.ok_or(Question::Body)?;
        if let Some(verdict) = status.verdict() {
            return Ok(verdict);
        }
        // The body can have taken effect in a commit that this account lacks.
        if account.commit < last.index {
            return Ok(Verdict::Open);
        }
        if account.sequence == SequenceState::Unused {
            return Ok(self.decide_unused(last, account, status));
        }
        let consumer = self.known.consumer.ok_or(Question::Consumer)?;
        if let Consumer::Own(outcome) = consumer {
            return Ok(Verdict::of_consumer(outcome));
        }
        // A reopened sequence can have had two consumers, so the second one proves nothing.
        if account.sequence == SequenceState::Used
            && let Some(verdict) = self.decide_used(status, consumer)?
        {
            // A restart can also have come between the answers.
            if self.sequence >= SequenceRestart::FLOOR_MIN && !self.known.is_account_confirmed {
                return Err(Question::Account);
            }
            return Ok(verdict);
        }
        self.decide_without_consumer(status)
    }

    /// Decides about a body that had no effect up to the commit of `account`.
    fn decide_unused(&self, last: LastCommit, account: AccountView, status: BodyStatus) -> Verdict {
        let newest = self.known.attachment.unwrap_or(status);
        if account.commit < newest.commit() {
            return Verdict::Open;
        }
        if self.expires != Time::ZERO && self.expires <= last.time {
            return Verdict::Refused(status.settled().unwrap_or(Outcome::Expired));
        }
        // These outcomes last although the sequence is unused: after a restart, the beacon of the
        // body has become too old, or the ledger remembers a refused registration.
        if let Some(outcome @ (Outcome::SeqUsed | Outcome::Expired)) = newest.settled() {
            return Verdict::Refused(outcome);
        }
        match self.origin.signer() {
            Signer::Absent if status.settled().is_some_and(Outcome::is_revocable) => {
                Verdict::Obstructed
            }
            Signer::Absent => Verdict::Open,
            Signer::Obstructed => Verdict::Obstructed,
            Signer::Ready if is_outdated(self.sequence, account.next, last.time) => {
                Verdict::Outdated
            }
            Signer::Ready => Verdict::Renew,
        }
    }

    /// Decides by the one body that has used the sequence, if the node has that body.
    fn decide_used(
        &self,
        status: BodyStatus,
        consumer: Consumer,
    ) -> Result<Option<Verdict>, Question> {
        let displaced = match self.origin {
            Origin::Journal => Verdict::Refused(Outcome::SeqUsed),
            _ => status.refusal(),
        };
        let is_withheld = consumer == Consumer::Withheld;
        if consumer == Consumer::Other || (is_withheld && status.has_winner()) {
            return Ok(Some(displaced));
        }
        // The refusal of a former member uses the sequence itself.
        if is_withheld && status.settled() == Some(Outcome::NotMember) {
            return Ok(Some(status.refusal()));
        }
        let Origin::Queue { signer, .. } = self.origin else { return Ok(None) };
        // The version under the key in force may be the consumer, and the driver lacks that key.
        if signer == Signer::Obstructed {
            return Ok(Some(Verdict::Obstructed));
        }
        Ok(match self.known.probe.ok_or(Question::Probe)? {
            Probe::Accepted => Some(displaced),
            Probe::Stored(version) if version.has_winner() => Some(displaced),
            Probe::Stored(BodyStatus::Pending) => Some(Verdict::Open),
            Probe::Stored(version) => version.verdict(),
            Probe::Inconclusive => None,
        })
    }

    /// Decides about a body that can no longer take effect, unless a pruned commit has applied it.
    fn decide_without_consumer(&self, status: BodyStatus) -> Result<Verdict, Question> {
        let is_settled = status.settled().is_some();
        Ok(match self.origin {
            Origin::Queue { after, .. } => {
                // The last question, because the node prunes on between its answers.
                let oldest = self.known.oldest_commit.ok_or(Question::OldestCommit)?;
                let has_all_commits = oldest.0 <= after.0.saturating_add(1);
                if has_all_commits { status.refusal() } else { Verdict::Pruned }
            }
            Origin::Call { age } if is_settled && age < PRUNED_AGE_MIN => status.refusal(),
            _ if is_settled || status == BodyStatus::Pruned => Verdict::Pruned,
            _ => Verdict::Open,
        })
    }
}

impl Origin {
    pub const fn signer(self) -> Signer {
        match self {
            Self::Queue { signer, .. } => signer,
            Self::Call { .. } | Self::Journal => Signer::Absent,
        }
    }
}

impl Verdict {
    /// The verdict that the outcome of one attachment gives without any question.
    pub fn of_outcome(outcome: Outcome) -> Option<Self> {
        outcome.consumes_sequence().then(|| Self::of_consumer(outcome))
    }

    fn of_consumer(outcome: Outcome) -> Self {
        if outcome == Outcome::Applied { Self::Applied } else { Self::Refused(outcome) }
    }
}

/// Whether `sequence` dates from before a restart of an account that continues at `next`.
///
/// No client counts above the ledger time by itself, so a node that lags cannot cause this result.
pub fn is_outdated(sequence: Sequence, next: Sequence, now: Time) -> bool {
    let limit = SequenceRestart::next_max(now + CLOCK_TOLERANCE);
    next <= limit && sequence > limit
}

/// The sequence at which a client with a stored `counter` continues, if the node names `next`.
///
/// The node can lack bodies in flight. But a counter from before a restart of the sequences would
/// use them up again.
pub fn next_sequence(next: Sequence, counter: Sequence, has_restarted: bool) -> Sequence {
    let lead = counter.0.saturating_sub(next.0);
    if has_restarted && lead > LEAD_MAX { next } else { next.max(counter) }
}
