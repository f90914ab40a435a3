//! Resume rule: decides when this validator may sign checkpoints.
//!
//! A validator that forgot what it signed could sign two checkpoints of one round. A lost disk, or
//! one restored from a backup, looks complete from inside. So at each start the validator asks all
//! others for the newest checkpoint of itself, and of them (docs/spec/consensus.md).
//!
//! ```text
//! Asking ---------------------> Active      the disk lacks no own checkpoint
//!    \---> Resuming: round N ---/           it lacks some, all of them far below round N
//! ```
//!
//! Invariant: a validator signs at most one checkpoint of a round, and never below its last.
//!
//! Left out on purpose: when a checkpoint is due (`consensus`), writing it first (`checkpoints`).

mod memory;

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};
use core::fmt;

use self::memory::{Loss, Memory};
use super::{engine::Engine, reached_rounds::ReachedRounds};
use crate::{
    checkpoint::CheckpointRef,
    committee::{Author, Committee},
    digest::NodeId,
    keys::Sign,
    machine::interface::{Records, RequestId, Signing, StateKey, Tables},
    params::JUMP_MIN,
    time::{Span, Time},
    units::Round,
};

pub(crate) use self::memory::Signed;

/// How long the start waits for more answers once a quorum has answered. One validator alone may
/// know of the last own checkpoint.
const GRACE: Span = Span::from_millis(500);

/// Time without a new round after which more validators lack their memory than the committee
/// tolerates. The longest patience with a leader is 8 s.
const STANDSTILL: Span = Span::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SigningState {
    /// Too few validators have answered. The value is the time at which a quorum had.
    Asking(Option<Time>),
    /// Signing memory was lost; own checkpoints may exist up to this round.
    Resuming(Round),
    Active,
    Alarmed,
}

/// The input of the resume rule.
pub(crate) struct ResumeInput<'a> {
    pub(crate) now: Time,
    pub(crate) committee: &'a Committee,
    pub(crate) engine: &'a Engine,
    pub(crate) reached: &'a ReachedRounds,
}

/// The answer of another validator.
#[derive(Clone, Copy, Debug)]
struct Answer {
    /// Its newest round when it answered first.
    newest: Round,
    /// When it answered last.
    at: Time,
}

/// The key of a validator, and whether it may be used.
pub(crate) struct Validator {
    author: Author,
    key: Arc<dyn Sign>,
    state: SigningState,
    memory: Memory,
    /// Open requests: two to each validator.
    asked: BTreeMap<RequestId, Author>,
    tickets: u64,
    /// Time for which the start waits for answers beyond a quorum.
    grace: Span,
    answers: BTreeMap<Author, Answer>,
    /// The round that the committee has reached, and since when.
    reached: (Option<Round>, Time),
}

impl fmt::Debug for Validator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { author, state, memory, .. } = self;
        let mut shown = f.debug_struct("Validator");
        shown.field("author", author).field("state", state).field("memory", memory).finish()
    }
}

impl Validator {
    /// The validator whose key this is, if the committee of `epoch` has it.
    pub(crate) fn find(
        committee: &Committee,
        epoch: u32,
        key: Arc<dyn Sign>,
        tables: &Tables<'_>,
    ) -> Option<Self> {
        let author = committee.author_of(&NodeId::from(key.public_key().id()))?;
        let memory = Memory::read(author, epoch, tables);
        let state = if tables.state_bytes(StateKey::Alarm).is_some() {
            SigningState::Alarmed
        } else if committee.len() == 1 && memory.loss().is_none() {
            SigningState::Active
        } else {
            SigningState::Asking(None)
        };
        Some(Self {
            author,
            key,
            state,
            memory,
            asked: BTreeMap::new(),
            // Answers to requests of an earlier epoch must not count.
            tickets: u64::from(epoch) << 32,
            grace: GRACE,
            answers: BTreeMap::new(),
            reached: (None, Time::ZERO),
        })
    }

    /// Continues after `before`, the same key in an earlier epoch. A validator that has signed
    /// until now has its signing memory, so it waits for no answers beyond a quorum.
    pub(crate) fn succeed(&mut self, before: &Self) {
        if before.state == SigningState::Active {
            self.grace = Span::default();
        }
    }

    /// The key for a recovery vote, which needs no signing memory.
    pub(crate) fn recovery_key(&self) -> Option<Arc<dyn Sign>> {
        (self.state != SigningState::Alarmed).then(|| self.key.clone())
    }

    pub(crate) const fn author(&self) -> Author {
        self.author
    }

    /// The key, if it may be used.
    pub(crate) fn key(&self) -> Option<Arc<dyn Sign>> {
        (self.state == SigningState::Active).then(|| self.key.clone())
    }

    /// Opens two requests to `other`, which the caller sends.
    pub(crate) fn ask(&mut self, other: Author) -> [RequestId; 2] {
        let tickets = [self.tickets, self.tickets + 1].map(RequestId::Newest);
        self.tickets += 2;
        self.cancel_requests(other);
        self.asked.extend(tickets.map(|ticket| (ticket, other)));
        tickets
    }

    /// Handles the end of a request. `is_whole` means that it had an answer, whose checkpoint was
    /// added before. Returns false if `ticket` is no open request of this validator.
    pub(crate) fn handle_answer(
        &mut self,
        now: Time,
        ticket: RequestId,
        is_whole: bool,
        reached: &ReachedRounds,
    ) -> bool {
        let Some(other) = self.asked.remove(&ticket) else { return false };
        if !is_whole {
            self.cancel_requests(other);
        } else if !self.is_asked(other) {
            let first = Answer { newest: reached.newest(other), at: now };
            self.answers.entry(other).or_insert(first).at = now;
        }
        true
    }

    /// Ignores the answers to the open requests to `other`.
    pub(crate) fn cancel_requests(&mut self, other: Author) {
        self.asked.retain(|_, asked| *asked != other);
    }

    fn is_asked(&self, other: Author) -> bool {
        self.asked.values().any(|asked| *asked == other)
    }

    /// Validators to ask now: those without an answer, and all while signing memory is lost.
    pub(crate) fn to_ask(&self, committee: &Committee) -> Vec<Author> {
        let is_lost = match self.state {
            SigningState::Asking(_) => self.memory.loss() == Some(Loss::Open),
            SigningState::Resuming(_) => true,
            SigningState::Active | SigningState::Alarmed => return Vec::new(),
        };
        let is_due = |other: &Author| {
            *other != self.author
                && !self.is_asked(*other)
                && (is_lost || !self.answers.contains_key(other))
        };
        committee.authors().filter(is_due).collect()
    }

    /// Advances the state as far as answers and rounds allow. Writes a loss whose end became known.
    pub(crate) fn advance(&mut self, input: &ResumeInput<'_>, records: &mut Records) {
        if matches!(self.state, SigningState::Active | SigningState::Alarmed) {
            return;
        }
        let reached = input.reached.round(input.committee);
        if reached > self.reached.0 || self.reached.1 == Time::ZERO {
            self.reached = (reached, input.now);
        }
        if let SigningState::Asking(enough_at) = self.state {
            self.state = self.count(enough_at, input, records);
        }
        if let SigningState::Resuming(end) = self.state
            && (input.engine.quorum_round().0 >= end.0.saturating_add(JUMP_MIN)
                || self.is_needed(input))
        {
            self.state = SigningState::Active;
        }
    }

    /// The state that follows from the answers so far.
    fn count(
        &mut self,
        enough_at: Option<Time>,
        input: &ResumeInput<'_>,
        records: &mut Records,
    ) -> SigningState {
        let ResumeInput { now, committee, engine, .. } = *input;
        let is_open = self.memory.loss() == Some(Loss::Open);
        // A faulty validator can sign any round. It counts once a quorum of the round before does.
        let counts = |other: Author, newest| !is_open || engine.has_reached(other, newest);
        let answers = self.answers.iter().map(|(other, answer)| (*other, answer.newest));
        let answers: Vec<_> = answers.filter(|(other, newest)| counts(*other, *newest)).collect();
        let authors = answers.iter().map(|(other, _)| *other).chain([self.author]);
        if committee.weigh(authors) < committee.quorum() {
            return SigningState::Asking(None);
        }
        if is_open {
            // The author of a checkpoint has a quorum of the round before, of which one answered
            // here.
            let highest = answers.iter().map(|(_, newest)| newest.0.saturating_add(1)).max();
            self.memory.close(Round(highest.unwrap_or_default()));
            self.memory.write(records);
        }
        let since = enough_at.unwrap_or(now);
        let is_early = self.answers.len() + 1 < committee.len() && now.since(since) < self.grace;
        match self.memory.loss() {
            _ if is_early && !is_open => SigningState::Asking(Some(since)),
            Some(Loss::UpTo(end)) => SigningState::Resuming(end),
            _ => SigningState::Active,
        }
    }

    /// Whether the committee makes no progress without this validator although all others answer.
    /// Then more than f validators lost their memory, and the answers of the others are the only
    /// source left.
    fn is_needed(&self, input: &ResumeInput<'_>) -> bool {
        let ResumeInput { now, committee, engine, .. } = *input;
        let is_here = |other: Author| {
            self.answers.get(&other).is_some_and(|answer| {
                now.since(answer.at) < STANDSTILL && engine.has_reached(other, answer.newest)
            })
        };
        let mut others = committee.authors().filter(|other| *other != self.author);
        now.since(self.reached.1) >= STANDSTILL
            && others.all(is_here)
            && engine.has_reached(self.author, self.memory.found())
    }

    /// When to call [`Self::advance`] again without other input.
    pub(crate) fn deadline(&self) -> Option<Time> {
        let SigningState::Asking(enough_at) = self.state else { return None };
        enough_at.map(|since| since + self.grace)
    }

    /// Handles an own checkpoint that a peer sent. Returns whether the disk lacks it. Then all
    /// other validators have to be asked (again).
    pub(crate) fn recall(&mut self, found: &CheckpointRef, records: &mut Records) -> bool {
        if found.author != self.author || !self.memory.recall(found) {
            return false;
        }
        match self.state {
            SigningState::Alarmed => return false,
            // Only another machine with this key can have signed it.
            SigningState::Resuming(end) => {
                self.state = SigningState::Resuming(end.max(found.round));
                return false;
            }
            SigningState::Asking(_) => {}
            SigningState::Active => {
                // Answers from before the last own checkpoint do not cover later rounds.
                self.asked.clear();
                self.answers.clear();
                self.state = SigningState::Asking(None);
            }
        }
        let is_news = self.memory.open();
        if is_news {
            self.memory.write(records);
        }
        is_news
    }

    /// Remembers an own checkpoint before it is sent.
    pub(crate) fn remember(&mut self, signed: &Signed, records: &mut Records) {
        self.memory.sign(signed, records);
    }

    /// Stops signing for good, after a violation of consensus safety.
    pub(crate) fn alarm(&mut self) {
        self.state = SigningState::Alarmed;
    }

    /// The first round that this validator may sign after a loss of signing memory.
    pub(crate) const fn signs_from(&self) -> Option<Round> {
        match self.state {
            SigningState::Resuming(end) => {
                Some(Round(end.0.saturating_add(JUMP_MIN).saturating_add(1)))
            }
            _ => None,
        }
    }

    pub(crate) fn signing(&self, committee: &Committee) -> Signing {
        let answered = self.answers.keys().copied().chain([self.author]);
        match self.state {
            SigningState::Asking(_) if self.memory.loss() == Some(Loss::Open) => Signing::Observer,
            SigningState::Asking(_) => {
                Signing::Asking { answered: committee.weigh(answered), quorum: committee.quorum() }
            }
            SigningState::Resuming(_) => Signing::Observer,
            SigningState::Active => Signing::Active,
            SigningState::Alarmed => Signing::Alarmed,
        }
    }
}

#[cfg(test)]
mod tests;
