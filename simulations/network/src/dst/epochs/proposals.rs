//! Random proposals of all kinds. Most are valid if all proposals before them were approved.

use weft_core::{epoch::PROTOCOL_CORRECTIONS, time::Span};

use super::{Draft, PROTOCOL_NEXT};
use crate::{
    kernel::random::{Dice, Seed},
    world::{
        faults::Fault,
        operators::{Change, NOBODY, Proposal},
    },
};

/// The expected roles of the nodes.
struct Roles {
    /// Validators that a proposal may name.
    validators: Vec<usize>,
    /// Nodes that have not been validators.
    spare: Vec<usize>,
    /// Former validators.
    removed: Vec<usize>,
}

impl Draft {
    /// Adds proposals. With a recovery, the committee keeps its size and the validators 0 and 1.
    pub(super) fn proposals(&mut self, validators: usize, recovers: bool) {
        let nodes = self.plan.nodes;
        let mut roles = Roles {
            validators: (if recovers { 2 } else { 0 }..validators).collect(),
            spare: (validators..nodes).collect(),
            removed: Vec::new(),
        };
        let mut times: Vec<Span> = (0..self.dice.between(1, 4)).map(|_| self.time()).collect();
        times.sort_unstable();
        for after in times {
            let proposals = if self.dice.chance(35) {
                rule_changes(&mut self.dice, nodes)
            } else {
                vec![roles.change(&mut self.dice, recovers)]
            };
            for changes in proposals {
                let deadline = Span::from_secs(*self.dice.pick(&[0, 2, 30]).unwrap_or(&0));
                let faulty = self.faulty.clone();
                self.add(after, Fault::Propose(Proposal { changes, deadline, faulty }));
            }
        }
        for node in roles.removed {
            self.add(Span::default(), Fault::Retire(node));
        }
    }

    /// Upgrades a quarter of the networks at the start, and changes their round time later.
    pub(super) fn round_times(&mut self) {
        self.dice = Seed::new(self.plan.seed).dice("round times", 0);
        if !self.dice.chance(25) {
            return;
        }
        let mut changes = vec![(Span::default(), Change::Protocol(PROTOCOL_NEXT))];
        for _ in 0..self.dice.below(3) {
            let millis = *self.dice.pick(&[0, 17, 50, 50]).unwrap_or(&0);
            changes.push((self.time(), Change::RoundMs(millis)));
        }
        for (after, change) in changes {
            let changes = vec![change];
            let faulty = self.faulty.clone();
            self.add(after, Fault::Propose(Proposal { changes, faulty, ..Proposal::default() }));
        }
    }

    /// Upgrades a fifth of the networks at the start, and gives them an owner with two devices.
    /// Half of them get protocol 7 first, and the newest one under load.
    pub(super) fn fleet(&mut self) {
        self.dice = Seed::new(self.plan.seed).dice("fleet plan", 0);
        if !self.dice.chance(20) {
            return;
        }
        self.plan.clients = [400, 250, 700].map(Span::from_millis).into();
        let upgrades = match self.dice.chance(50) {
            true => vec![(Span::default(), PROTOCOL_CORRECTIONS), (self.time(), PROTOCOL_NEXT)],
            false => vec![(Span::default(), PROTOCOL_NEXT)],
        };
        for (after, protocol) in upgrades {
            let changes = vec![Change::Protocol(protocol)];
            let upgrade = Proposal { changes, faulty: self.faulty.clone(), ..Proposal::default() };
            self.add(after, Fault::Propose(upgrade));
        }
    }
}

/// One proposal, or one with its opposite.
fn rule_changes(dice: &mut Dice, nodes: usize) -> Vec<Vec<Change>> {
    let changes = match dice.below(7) {
        0 => vec![Change::Protocol(PROTOCOL_NEXT)],
        1 => vec![Change::Protocol(PROTOCOL_NEXT), Change::Protocol(PROTOCOL_NEXT - 1)],
        2 => vec![Change::Add(NOBODY, 100), Change::Weight(NOBODY, 0)],
        3 | 4 => {
            let governors = (0..nodes).filter(|_| dice.chance(50)).collect();
            vec![Change::Governors(1 + u8::from(dice.chance(30)), governors)]
        }
        _ => vec![Change::Params {
            work_bits: *dice.pick(&[0, 2, 5]).unwrap_or(&0),
            dust: dice.between(1, 20_000),
            snapshot_every: 16 << dice.below(4),
        }],
    };
    changes.into_iter().map(|change| vec![change]).collect()
}

impl Roles {
    fn change(&mut self, dice: &mut Dice, keeps_size: bool) -> Vec<Change> {
        dice.shuffle(&mut self.validators);
        dice.shuffle(&mut self.spare);
        let kind = if keeps_size { 0 } else { dice.below(7) };
        let count = if dice.chance(25) { 4 } else { 1 };
        (0..count).filter_map(|_| self.change_one(kind, dice)).collect()
    }

    fn change_one(&mut self, kind: u64, dice: &mut Dice) -> Option<Change> {
        if kind < 4 {
            let new = self.spare.pop()?;
            self.validators.insert(0, new);
            if kind >= 2 {
                return Some(Change::Add(new, 1));
            }
            return Some(Change::Replace(self.remove()?, new));
        }
        if kind < 6 {
            return Some(Change::Weight(self.remove()?, 0));
        }
        Some(Change::Weight(*dice.pick(&self.validators)?, *dice.pick(&[1, 2, 3, 10])?))
    }

    /// Removes a validator, unless it is the only one.
    fn remove(&mut self) -> Option<usize> {
        let has_others = self.validators.len() > 1;
        self.validators.pop_if(|_| has_others).inspect(|node| self.removed.push(*node))
    }
}
