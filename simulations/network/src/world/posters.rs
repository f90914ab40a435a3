//! Closed-loop load: posters that wait for an acknowledgement before the next body.

use serde::{Deserialize, Serialize};
use weft_core::{
    machine::{Archive, SubmitRefusal},
    time::{Span, Time},
    tx::SealedBody,
};

use crate::{
    kernel::random::Dice,
    world::{
        device::{Device, attach},
        life::Outcome,
        load::scheduled::Scheduled,
        measure::Issuer,
        {World, WorldEvent},
    },
};

/// Time without an acknowledgement after which a body is attached again.
const ACK_TIMEOUT: Span = Span::from_secs(3);

/// A poster.
#[derive(Debug)]
pub(crate) struct Poster {
    pub(super) device: Device,
    plan: Posting,
    /// Due times of the bodies, in place of the intervals and sizes of the plan.
    pub(super) scheduled: Option<Scheduled>,
    home: usize,
    until: Time,
    pub(super) waiting: Option<Waiting>,
    acknowledged: u64,
    pub(super) dice: Dice,
}

/// Load of a poster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Posting {
    /// Mean time between two bodies.
    pub every: Span,
    /// Maximum size of a reading, in bytes; the minimum is 1.
    pub bytes_max: u64,
    /// Percentage of bodies that go to a random node instead of the home node. If the home node is
    /// down, all do.
    pub roams: u64,
    /// Percentage of bodies that go to a second node at the same time.
    pub twice: u64,
}

impl Default for Posting {
    fn default() -> Self {
        Self { every: Span::from_millis(200), bytes_max: 64, roams: 0, twice: 0 }
    }
}

#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) sealed: SealedBody,
    pub(super) again: Time,
}

impl Poster {
    pub(super) const fn device(&self) -> &Device {
        &self.device
    }

    /// Whether a body is not acknowledged yet, or will be due.
    pub(crate) fn is_waiting(&self) -> bool {
        self.waiting.is_some() || self.scheduled.as_ref().is_some_and(Scheduled::is_planned)
    }
}

impl World {
    /// Adds a poster with the home node `home` for the time `span`.
    pub fn add_poster(&mut self, home: usize, plan: Posting, span: Span) {
        let mut poster = self.new_poster(home, plan, span);
        let first = self.now + poster.dice.span(Span::from_millis(1), plan.every);
        self.posters.push(poster);
        let poster = self.posters.len() - 1;
        self.put(first, WorldEvent::Post { poster });
    }

    /// The poster with the next number.
    pub(super) fn new_poster(&self, home: usize, plan: Posting, span: Span) -> Poster {
        let number = self.posters.len() as u64;
        let key = self.settings.scheme.key(&self.seed.bytes("device", number));
        Poster {
            device: Device::of(key, self.genesis.network()),
            plan,
            scheduled: None,
            home,
            until: self.now + span,
            waiting: None,
            acknowledged: 0,
            dice: self.seed.dice("poster", number),
        }
    }

    /// Number of acknowledged bodies of all posters.
    pub fn acknowledged(&self) -> u64 {
        self.posters.iter().map(|poster| poster.acknowledged).sum()
    }

    /// Whether the ledger of node `at` has the account of each poster.
    pub(crate) fn has_all_posters(&self, at: usize) -> bool {
        let archive = Archive::new(self.node(at).store());
        self.posters.iter().all(|poster| archive.account(&poster.device.address()).is_some())
    }

    pub(crate) fn post(&mut self, number: usize) {
        let now = self.now;
        let Some(poster) = self.posters.get_mut(number) else { return };
        if poster.scheduled.is_some() {
            return self.post_scheduled(number);
        }
        if poster.waiting.is_none() && now >= poster.until {
            return;
        }
        let every = poster.plan.every.as_millis();
        let wait = poster.dice.between(every / 2 + 1, every + every / 2 + 1);
        self.put(now + Span::from_millis(wait), WorldEvent::Post { poster: number });
        let at = self.choose_node(number);
        let Some(poster) = self.posters.get_mut(number) else { return };
        poster.waiting.get_or_insert_with(|| {
            let length =
                usize::try_from(poster.dice.between(1, poster.plan.bytes_max)).unwrap_or(1);
            let sealed = poster.device.body(poster.dice.bytes(length), now);
            Waiting { sealed, again: now }
        });
        self.submit_if_due(number, at);
    }

    /// The node for the next submission of a poster.
    pub(super) fn choose_node(&mut self, number: usize) -> Option<usize> {
        let live = self.running();
        let poster = self.posters.get_mut(number)?;
        let roams = poster.dice.chance(poster.plan.roams);
        let away = roams || !live.contains(&poster.home);
        let chosen = if away { poster.dice.pick(&live).copied() } else { None };
        chosen.or(Some(poster.home))
    }

    /// Numbers of the parties that run.
    pub(super) fn running(&self) -> Vec<usize> {
        (0..self.parties.len()).filter(|node| self.runs(*node)).collect()
    }

    /// Submits the waiting body, unless its last submission can still be acknowledged.
    pub(super) fn submit_if_due(&mut self, number: usize, at: Option<usize>) {
        let now = self.now;
        let live = self.running();
        let Some(poster) = self.posters.get_mut(number) else { return };
        let Some(waiting) = poster.waiting.as_mut().filter(|one| one.again <= now) else { return };
        waiting.again = now + ACK_TIMEOUT;
        let twice = poster.dice.chance(poster.plan.twice);
        let second = if twice { poster.dice.pick(&live).copied() } else { None };
        for at in [at, second].into_iter().flatten() {
            self.submit_waiting(number, at);
        }
    }

    fn submit_waiting(&mut self, number: usize, at: usize) {
        let Some((tips, anchor, rules)) = self.attach_point(at) else { return };
        let Some(poster) = self.posters.get_mut(number) else { return };
        let Some(waiting) = &poster.waiting else { return };
        let tx = attach(&waiting.sealed, &tips, anchor, &rules, &mut poster.dice);
        self.submit_as(Issuer::Poster(number), at, &tx);
    }

    /// Handles the result of a submission.
    pub(crate) fn handle_poster_outcome(&mut self, number: usize, outcome: &Outcome) {
        let now = self.now;
        let Some(poster) = self.posters.get_mut(number) else { return };
        match outcome {
            Outcome::Attached => {
                poster.acknowledged += 1;
                poster.waiting = None;
            }
            // The body is already attached often enough.
            Outcome::Refused(SubmitRefusal::EnoughAttachments { .. }) => poster.waiting = None,
            // Temporary reasons: an overloaded node, an unknown registration, or a parent lost in a
            // crash.
            Outcome::Busy
            | Outcome::Refused(
                SubmitRefusal::UnknownKey { .. }
                | SubmitRefusal::UnknownParent { .. }
                | SubmitRefusal::Behind
                | SubmitRefusal::AnchorOrder
                | SubmitRefusal::Crowded { .. },
            ) => {
                if let Some(waiting) = &mut poster.waiting {
                    waiting.again = now;
                }
            }
            Outcome::Refused(
                refusal @ (SubmitRefusal::Refused(_)
                | SubmitRefusal::QuorumNeeded
                | SubmitRefusal::NotGovernor),
            ) => {
                panic!("a valid body was refused: {refusal}")
            }
        }
        self.plan_scheduled(number);
    }
}
