//! Scheduling of party steps, and delivery of their effects.
//!
//! Invariant: effects leave a node in the order of its steps, and never if the node
//! stopped in the meantime.

use weft_core::{
    digest::TxId,
    machine::LinkLoad,
    time::{Span, Time},
};

use crate::{
    checkers::{Violation, bounds},
    world::{
        life::{Down, Effects, Outcome},
        {Node, Party, World, WorldEvent},
    },
};

impl World {
    /// Starts pending checks and schedules the next step of a party.
    pub(crate) fn plan(&mut self, number: usize) {
        self.check(number);
        let now = self.now;
        let busy = self.settings.busy;
        let ms = Span::from_millis;
        let wait = self.steps.span(ms(1), ms(1 + busy.as_millis()));
        let [late, early] = self.timer_error();
        let (planned, wanted) = match self.party_mut(number) {
            Party::Node(node) => {
                let wanted = node.next_step(now, wait).map(|(at, is_timer)| match is_timer {
                    true if at > now + early => (at + late).before(early),
                    true => at + late,
                    false => at,
                });
                (&mut node.planned, wanted)
            }
            Party::Byzantine(byzantine) => {
                let wanted = byzantine.deadline(now);
                (&mut byzantine.planned, wanted)
            }
        };
        let Some(at) = wanted else { return };
        if planned.is_none_or(|planned| planned > at) {
            *planned = Some(at);
            self.put(at, WorldEvent::Step { party: number });
        }
    }

    /// Lateness and earliness of the next timer.
    fn timer_error(&mut self) -> [Span; 2] {
        let late = self.settings.clocks.late;
        let early = self.settings.clocks.early;
        let none = Span::default();
        let late = if late == none { none } else { self.timers.span(none, late) };
        let is_early = early != none && self.timers.chance(10);
        [late, if is_early { self.timers.span(none, early) } else { none }]
    }

    fn check(&mut self, number: usize) {
        let now = self.now;
        let Some(node) = self.node_mut(number) else { return };
        let life = node.lives();
        let (through, outcomes) = node.check(now);
        if let Some(at) = through {
            self.put(at, WorldEvent::Checked { party: number, life });
        }
        outcomes.iter().for_each(|(id, outcome)| self.outcome(id, outcome));
    }

    /// Completes a batch of checks.
    pub(crate) fn checked(&mut self, number: usize, life: u64) {
        let Some(node) = self.node_mut(number).filter(|node| node.lives() == life) else { return };
        let outcomes = node.checked();
        outcomes.iter().for_each(|(id, outcome)| self.outcome(id, outcome));
        self.plan(number);
        self.read_waiting(number);
    }

    /// Runs the scheduled step of a party. Returns whether a node ran a step.
    pub(crate) fn step(&mut self, number: usize) -> Result<bool, Violation> {
        let now = self.now;
        let is_due = |node: &mut Node| node.planned == Some(now) && node.is_live();
        let links = self.node_mut(number).is_some_and(is_due).then(|| self.link_loads(number));
        match self.party_mut(number) {
            Party::Node(node) => {
                let Some(links) = links else { return Ok(false) };
                node.planned = None;
                match node.step(now, &links) {
                    Ok(()) => self.write(number)?,
                    Err(failed) => self.stop(number, Some(failed)),
                }
            }
            Party::Byzantine(byzantine) => {
                if byzantine.planned != Some(now) {
                    return Ok(false);
                }
                byzantine.planned = None;
                let messages = byzantine.step(now);
                messages.into_iter().for_each(|message| self.say(number, message));
            }
        }
        self.plan(number);
        self.read_waiting(number);
        Ok(true)
    }

    /// The loads of the links of a node, as its transport reports them to the machine.
    fn link_loads(&mut self, number: usize) -> Vec<LinkLoad> {
        let peers = self.node(number).status().into_iter().flat_map(|status| &status.peers);
        let peers =
            peers.flat_map(|peer| self.numbers_of(&peer.id).iter().map(|to| (peer.id, *to)));
        let peers: Vec<_> = peers.collect();
        let loads = peers.into_iter().filter_map(|(peer, to)| {
            let load = self.link_load(number, to)?;
            let round_trip = Span::from_millis(load.round_trip_us / 1_000);
            let window = load.window_bytes.min(load.receive_window_bytes);
            Some(LinkLoad::new(peer, round_trip, window, load.backlog_bytes))
        });
        loads.collect()
    }

    /// Ends a write, which can unblock the machine. Returns whether the node was running.
    pub(crate) fn written(&mut self, number: usize) -> Result<bool, Violation> {
        if !self.node(number).is_live() {
            return Ok(false);
        }
        self.write(number)?;
        self.plan(number);
        self.read_waiting(number);
        Ok(true)
    }

    /// Delivers the effects of all written steps, and schedules the end of the next write.
    fn write(&mut self, number: usize) -> Result<(), Violation> {
        let now = self.now;
        while let Some(node) = self.node_mut(number) {
            if let Some(end) = node.begin_write().filter(|end| *end > now) {
                self.put(end, WorldEvent::Written { party: number });
                break;
            }
            let epoch = epoch_of(node);
            let Some(effects) = node.next_effects(now) else { break };
            if effects.down.is_none() {
                bounds::bounds(node)?;
            }
            if epoch_of(node) != epoch {
                self.widen_windows(number, &self.network.of(number));
            }
            self.leaves(number, effects);
        }
        Ok(())
    }

    /// Delivers the effects of a step.
    fn leaves(&mut self, number: usize, effects: Effects) {
        let now = self.now;
        for (id, outcome) in &effects.outcomes {
            self.outcome(id, outcome);
        }
        self.notice_commits(number);
        for (late, message) in effects.messages {
            if late == Span::default() {
                self.say(number, message);
            } else {
                self.put(
                    now + late,
                    WorldEvent::Says { party: number, message: Box::new(message) },
                );
            }
        }
        match effects.down {
            None => self.retire_if_allowed(number),
            Some(Down::Unsupported) => self.stop(number, None),
            Some(Down::Power) => self.fail_power(number),
            Some(Down::Store(failed)) => self.stop(number, Some(failed)),
        }
    }

    /// Records the result of a submission.
    fn outcome(&mut self, id: &TxId, outcome: &Outcome) {
        let now: Time = self.now;
        let Some(submission) = self.submissions.get_mut(id) else { return };
        if *outcome == Outcome::Attached {
            submission.attached.get_or_insert(now);
        }
        let issuer = submission.issuer;
        self.answer(issuer, id, outcome);
    }
}

fn epoch_of(node: &Node) -> Option<u32> {
    Some(node.status()?.epoch.current.number())
}
