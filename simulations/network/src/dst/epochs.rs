//! Plans with epoch changes: proposals under all kinds of faults, and recoveries.
//!
//! Invariant: the faulty validators of each committee weigh at most f. Only a recovery has one
//! more: one of four validators stops, and another loses its disk.
//!
//! Proposals are random. Most are valid if all proposals before them were approved.
//!
//! A run ends with progress without the stopped nodes, then with all nodes.

use std::collections::BTreeSet;

use weft_core::codec::Decode as _;
use weft_core::epoch::{Handover, PROTOCOL_CORRECTIONS, PROTOCOL_NEWEST};
use weft_core::machine::{Limits, Reads as _, SplitStatus, Status};
use weft_core::outcome::Outcome;
use weft_core::time::Span;
use weft_core::tx::{DeviceOperation, Payload, SealedBody};
use weft_core::units::Round;

use super::chaos::{self, later};
use super::plan::{self, CampaignKind, Options, Plan, PlannedFault, Sensor};
use crate::checkers::{Violation, agreement};
use crate::kernel::random::{Dice, Seed};
use crate::world::byzantine_validator::Behaviour;
use crate::world::faults::Fault;
use crate::world::operators::{Change, NOBODY, Proposal};
use crate::world::transition::Transition;
use crate::world::{Links, Node, Posting, World};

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

/// Ends all faults but those of Byzantine validators, and runs until the last config is in force.
pub(super) fn conclude(world: &mut World, patience: Span) -> Result<(), Violation> {
    let honest = world.honest_numbers();
    for by in &honest {
        honest.iter().filter(|to| by < *to).for_each(|to| world.connect(*by, *to));
    }
    world.reach("the end of the recovery", patience, |world| !world.operators.is_recovering())?;
    start_all(world, &honest);
    world.run_until_switched()?;
    let newest = world.live().filter_map(Node::status).map(|status| status.anchor.index).max();
    let has_advanced = |status: &Status| Some(status.certified) > newest;
    world.reach("a commit without the removed validators", patience, |world| {
        world.live().filter_map(Node::status).all(has_advanced)
    })?;
    // Removed validators can have the only copy of a transaction that they acknowledged.
    world.operators.retiring.clear();
    world.operators.retired.clear();
    start_all(world, &honest);
    world.run_until_changed(patience)
}

/// Starts the nodes with the newest program, and removes their traps.
fn start_all(world: &mut World, nodes: &[usize]) {
    for number in nodes.iter().copied() {
        let Some(node) = world.node_mut(number) else { continue };
        node.transition_traps.clear();
        if !node.is_live() || node.limits().protocol_max < PROTOCOL_NEXT {
            world.fault(&Fault::Install(number, PROTOCOL_NEXT));
        }
    }
}

/// Event counts of a run.
pub(super) fn counts(world: &World) -> [(&'static str, u64); 9] {
    let chain = world.handovers();
    let count = |is: fn(&Handover) -> bool| chain.iter().filter(|one| is(one)).count() as u64;
    let newest = chain.last().map_or(0, |last| u64::from(last.config.number));
    let is_recovery = |one: &Handover| {
        one.signers.iter().any(|signer| signer.core.round.count() == Round::COUNT_MAX)
    };
    let splits = || world.live().filter_map(Node::split_status);
    let told = splits().filter(|split| !split.reports.is_empty()).count();
    [
        ("nodes told of a recovery", told as u64),
        (
            "nodes told after an outage",
            splits().filter(SplitStatus::awaits_operator).count() as u64,
        ),
        ("epochs", chain.len() as u64),
        ("epochs with one validator", count(|one| one.config.committee.len() == 1)),
        ("epochs after an upgrade", count(|one| one.config.protocol == PROTOCOL_NEXT)),
        ("epochs with a fixed round time", count(|one| one.config.fixed_round_time.is_some())),
        ("pending configs replaced", newest - chain.len() as u64),
        ("recoveries", count(is_recovery)),
        ("bodies of disabled devices", bodies_of_disabled_devices(world)),
    ]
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

    /// Adds proposals. With a recovery, the committee keeps its size and the validators 0 and 1.
    fn proposals(&mut self, validators: usize, recovers: bool) {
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
    fn round_times(&mut self) {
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
    fn fleet(&mut self) {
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

/// The expected roles of the nodes.
struct Roles {
    /// Validators that a proposal may name.
    validators: Vec<usize>,
    /// Nodes that have not been validators.
    spare: Vec<usize>,
    /// Former validators.
    removed: Vec<usize>,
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

/// Bodies that were ordered between a disable and an enable, as far as a node still has them.
fn bodies_of_disabled_devices(world: &World) -> u64 {
    let mut disabled = BTreeSet::new();
    let mut count = 0;
    for leaf in agreement::longest(world.nodes()).iter().flat_map(|commit| commit.leaves.iter()) {
        let bytes = world.live().find_map(|node| node.store().sealed_body(&leaf.body));
        let Some(Ok(sealed)) = bytes.map(|bytes| SealedBody::from_bytes(&bytes)) else { continue };
        count += u64::from(disabled.contains(&sealed.body.issuer));
        if let (Payload::DeviceUpdate(update), Outcome::Applied) =
            (sealed.body.payload, leaf.outcome)
        {
            match update.operation {
                DeviceOperation::Enable => disabled.remove(&update.device),
                _ => disabled.insert(update.device),
            };
        }
    }
    count
}
