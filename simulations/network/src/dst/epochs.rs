//! Plans with epoch changes: proposals under all kinds of faults, and recoveries.
//!
//! Invariant: the faulty validators of each committee weigh at most f. Only a recovery has one
//! more: one of four validators stops, and another loses its disk.

mod conclusion;
mod proposals;

use weft_core::{epoch::PROTOCOL_NEWEST, machine::Limits, time::Span};

pub(super) use self::conclusion::{conclude, counts};
use super::{
    chaos::{self, later},
    plan::{self, CampaignKind, Options, Plan, PlannedFault, Sensor},
};
use crate::{
    kernel::random::{Dice, Seed},
    world::{
        Links, Posting, byzantine_validator::Behaviour, faults::Fault, transition::Transition,
    },
};

/// Time by which all proposals are queued, and all random faults have ended.
const CHAOS: Span = Span::from_secs(8);

/// Time during which clients and sensors create bodies.
const LOAD: Span = Span::from_secs(10);

/// Time after the load within which each goal must be reached.
const PATIENCE: Span = Span::from_secs(120);

/// Standstill from which a recovery is allowed.
const RECOVERY_AFTER: Span = Span::from_secs(5);

/// The version to which networks upgrade.
const PROTOCOL_NEXT: u16 = PROTOCOL_NEWEST;

/// Sets the limits that differ from those of a node.
pub(super) const fn adjust(limits: &mut Limits) {
    limits.protocol_max = PROTOCOL_NEXT;
    limits.recovery_after = RECOVERY_AFTER;
}

/// The plan of a seed.
pub(super) fn draw(seed: u64) -> Plan {
    let mut dice = Seed::new(seed).dice("epochs", 0);
    let ms = Span::from_millis;
    let recovers = dice.chance(20);
    let validators =
        if recovers { 4 } else { dice.pick(&[1, 1, 2, 3, 4, 4, 4, 4, 4, 5]).copied().unwrap_or(4) };
    let nodes = validators.max(2) + 1 + dice.index(2);
    let posting = Posting { every: dice.span(ms(150), ms(1_500)), roams: 20, ..Posting::default() };
    let plan = Plan {
        seed,
        campaign: CampaignKind::Epochs,
        nodes,
        static_peers: plan::mesh(nodes),
        clients: (0..dice.below(3)).map(|_| dice.span(ms(300), ms(2_000))).collect(),
        load: LOAD,
        patience: PATIENCE,
        options: options(&mut dice, validators),
        sale: None,
        sensors: vec![Sensor { at: dice.index(nodes), posting }],
        faults: Vec::new(),
    };
    let mut draft = Draft { plan, dice, faulty: Vec::new() };
    if recovers {
        draft.recovery();
    } else {
        draft.random_faults(validators);
        draft.invented_recovery(validators);
    }
    draft.proposals(validators, recovers);
    draft.crashes_in_transitions();
    draft.round_times();
    draft.fleet();
    draft.plan.faults.sort_by_key(|planned| planned.after);
    draft.plan
}

fn options(dice: &mut Dice, validators: usize) -> Options {
    let ms = Span::from_millis;
    let delay = [ms(1), dice.span(ms(2), ms(60))];
    let jitter = dice.span(ms(0), ms(20));
    Options {
        validators: validators as u64,
        snapshot_every: 16 << dice.below(4),
        links: Links { delay, jitter, ..Links::default() },
        group_max: 1 << (3 * dice.below(3)),
        busy: dice.span(ms(0), ms(2)),
        round_times: [[40, 120], [400, 1_000], [100, 300]]
            .map(|[low, high]| ms(dice.between(low, high))),
        ..Options::default()
    }
}

/// A plan that lacks faults.
struct Draft {
    plan: Plan,
    dice: Dice,
    /// Nodes that become Byzantine or lose their disks.
    faulty: Vec<usize>,
}

impl Draft {
    fn add(&mut self, after: Span, fault: Fault) {
        self.plan.faults.push(PlannedFault { after, fault });
    }

    fn time(&mut self) -> Span {
        self.dice.span(Span::from_secs(1), CHAOS)
    }

    fn random_faults(&mut self, validators: usize) {
        let nodes = self.plan.nodes;
        if self.dice.chance(60) {
            let dice = Seed::new(self.plan.seed).dice("chaos", 0);
            self.plan.faults.extend(chaos::draw(dice, nodes, CHAOS));
        }
        for (node, percent) in [(self.dice.index(validators), 60), (nodes - 1, 20)] {
            if validators >= 4 && self.dice.chance(percent) {
                self.corrupt(node);
            }
        }
        if self.dice.chance(25) {
            let node = self.dice.index(nodes);
            let upgraded = self.time();
            let old = if self.dice.chance(30) { 1 } else { PROTOCOL_NEXT - 1 };
            self.add(Span::default(), Fault::Install(node, old));
            self.add(upgraded, Fault::Install(node, PROTOCOL_NEXT));
        }
        if self.dice.chance(25) {
            let at = self.dice.index(nodes);
            self.add(CHAOS, Fault::Join(at));
        }
    }

    /// In a committee without another faulty member, lets a validator invent a recovery. Mostly,
    /// all nodes then have an outage that is long enough for one.
    fn invented_recovery(&mut self, validators: usize) {
        let mut dice = Seed::new(self.plan.seed).dice("invented recovery", 0);
        if validators < 4 || !self.faulty.is_empty() || !dice.chance(60) {
            return;
        }
        let liar = dice.index(validators);
        self.faulty.push(liar);
        self.add(Span::default(), Fault::Corrupt(liar, Behaviour::Forging));
        if dice.chance(75) {
            let start = dice.span(Span::from_secs(1), Span::from_secs(2));
            for node in 0..self.plan.nodes {
                self.add(start, Fault::Crash(node));
                let length = dice.span(RECOVERY_AFTER, Span::from_secs(7));
                self.add(later(start, length), Fault::Restart(node));
            }
        }
    }

    fn corrupt(&mut self, node: usize) {
        self.faulty.push(node);
        let after = self.time();
        let [.., leader_timeout] = self.plan.options.round_times;
        let delay = self.dice.span(Span::from_millis(20), leader_timeout);
        let fault = match self.dice.below(12) {
            0 => Fault::Corrupt(node, Behaviour::Silent),
            1 => Fault::Corrupt(node, Behaviour::Withholding),
            2 => Fault::Corrupt(node, Behaviour::Late(delay)),
            3 => Fault::Corrupt(node, Behaviour::Equivocating),
            4 => Fault::Corrupt(node, Behaviour::Forging),
            5 => {
                let others = (0..self.plan.nodes).filter(|other| *other != node);
                Fault::Twin(node, others.filter(|_| self.dice.chance(70)).collect())
            }
            6..9 => return self.lose_disk(node, after),
            _ => {
                let ambush = Behaviour::Ambush(self.dice.between(1, 2), delay);
                return self.add(Span::default(), Fault::Corrupt(node, ambush));
            }
        };
        self.add(after, fault);
    }

    fn lose_disk(&mut self, node: usize, after: Span) {
        if self.dice.chance(40) {
            let earlier = self.dice.span(Span::default(), after);
            self.add(earlier, Fault::Backup(node));
        }
        self.add(after, Fault::Rollback(node));
    }

    /// Validator 0 stops until the recovery is complete, and validator 1 loses its disk.
    fn recovery(&mut self) {
        let stopped = self.time();
        let lost = later(stopped, self.dice.span(Span::from_secs(1), Span::from_secs(2)));
        self.add(stopped, Fault::Crash(0));
        self.lose_disk(1, lost);
        self.add(lost, Fault::Recover(vec![0]));
    }

    fn crashes_in_transitions(&mut self) {
        for _ in 0..self.dice.below(8).saturating_sub(2) {
            let node = self.dice.index(self.plan.nodes);
            let after = self.time();
            let transition = *self.dice.pick(&Transition::ALL).unwrap_or(&Transition::Close);
            let boundary = chaos::boundary(&mut self.dice);
            self.add(after, Fault::CrashIn(node, transition, boundary));
        }
    }
}
