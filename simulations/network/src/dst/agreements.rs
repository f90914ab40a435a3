//! Plans with agreements: faults, sales, epoch changes, pruning and state sync. Some runs begin
//! with protocol 6 or 7 and upgrade under load, and some have a halt.
//!
//! Invariant: one further node keeps the complete history and has no faults but the halt. The load
//! and the checkers read its archive.

mod counts;
mod load;
mod script;

use weft_core::{
    epoch::{PROTOCOL_AGREEMENTS, PROTOCOL_CORRECTIONS, PROTOCOL_NEWEST},
    machine::History,
    params::{KEEP_ROUNDS, RoundTime},
    time::Span,
    units::CommitIndex,
};

pub(super) use self::counts::counts;
use self::load::{ACCOUNTS, Load};
use super::{
    chaos::{self, later},
    plan::{self, CampaignKind, Options, Plan, PlannedFault, Sensor},
};
use crate::{
    checkers::Violation,
    kernel::random::{Dice, Seed},
    world::{
        Links, Posting, Settings, World,
        faults::Fault,
        operators::{Change, Proposal},
    },
};

/// Time by which all random faults have ended.
const CHAOS: Span = Span::from_secs(12);

/// Duration of the load.
const LOAD: Span = Span::from_secs(16);

/// Duration of a load that outlasts the retention window of 12,640 rounds, so that nodes prune
/// steps and a snapshot replaces older agreements.
const LONG_LOAD: Span = Span::from_secs(110);

/// Time at which a new and a returning node sync in a long run.
const RETURN: Span = Span::from_secs(100);

/// Time after the load within which each goal must be reached.
const PATIENCE: Span = Span::from_secs(120);

/// Round time of all but the long runs, in ms. The longest one needs the fewest commits.
const ROUND_MS: u8 = 50;

/// Commits of a network with one validator before its upgrade. They exceed the retention window of
/// protocol 1, so that new nodes start from a snapshot. Larger committees would take too long.
const AGE: CommitIndex = CommitIndex(KEEP_ROUNDS + 200);

/// Funds the accounts of the load, and sets the limits that differ from those of a node.
pub(super) const fn adjust(settings: &mut Settings) {
    settings.clients = ACCOUNTS as u64;
    settings.limits.protocol_max = PROTOCOL_NEWEST;
    settings.limits.history = History::For(Span::from_secs(5));
    // At the default rate, the queue keeps bodies within the compute budget.
    settings.limits.take_bytes_per_s = 1 << 40;
    settings.limits.take_bytes_burst = 1 << 30;
}

/// The plan of a seed.
pub(super) fn draw(seed: u64) -> Plan {
    let mut dice = Seed::new(seed).dice("agreements", 0);
    let ms = Span::from_millis;
    let is_long = dice.chance(3);
    let validators = if is_long || dice.chance(40) { 1 } else { 4 };
    let follower = validators;
    let nodes = validators + 1;
    let mut faults = chaos::draw(Seed::new(seed).dice("chaos", 0), nodes, CHAOS);
    let mut add = |after, fault| faults.push(PlannedFault { after, fault });
    let load = if is_long { LONG_LOAD } else { LOAD };
    if is_long {
        add(later(CHAOS, Span::from_secs(3)), Fault::Crash(follower));
        add(RETURN, Fault::Restart(follower));
    }
    add(if is_long { RETURN } else { CHAOS }, Fault::Join(dice.index(validators)));
    for _ in 0..dice.below(3) {
        let dust = dice.between(1, 2_000);
        let snapshot_every = 16 << dice.below(3);
        let params = Change::Params { work_bits: 0, dust, snapshot_every };
        add(dice.span(ms(0), load), proposal(params));
    }
    if let Some((_, after)) = first_protocol(seed) {
        add(after, upgrade());
    }
    faults.sort_by_key(|planned| planned.after);
    let posting = Posting { every: dice.span(ms(500), ms(2_000)), ..Posting::default() };
    Plan {
        seed,
        campaign: CampaignKind::Agreements,
        nodes,
        static_peers: plan::mesh(nodes),
        clients: Vec::new(),
        load,
        patience: PATIENCE,
        options: options(&mut dice, validators, is_long),
        sale: None,
        sensors: vec![Sensor { at: dice.index(validators), posting }],
        faults,
    }
}

fn options(dice: &mut Dice, validators: usize, is_long: bool) -> Options {
    let ms = Span::from_millis;
    // A long run needs short rounds, also without transactions.
    let (delay, idle) = match is_long {
        true => (ms(2), ms(5)),
        false => (dice.span(ms(2), ms(60)), dice.span(ms(200), ms(1_000))),
    };
    Options {
        validators: validators as u64,
        snapshot_every: 16 << dice.below(3),
        links: Links { delay: [ms(1), delay], jitter: ms(1), ..Links::default() },
        group_max: 1 << (3 * dice.below(3)),
        busy: ms(if is_long { 0 } else { 2 }),
        round_times: [idle.min(ms(50)), idle, dice.span(ms(100), ms(300))],
        ..Options::default()
    }
}

/// The protocol with which a seed begins, and the time of its upgrade. `None` for the newest.
fn first_protocol(seed: u64) -> Option<(u16, Span)> {
    let mut dice = Seed::new(seed).dice("upgrade", 0);
    let protocol = match dice.below(100) {
        0..30 => PROTOCOL_AGREEMENTS,
        30..55 => PROTOCOL_CORRECTIONS,
        _ => return None,
    };
    Some((protocol, dice.span(Span::from_secs(2), CHAOS)))
}

fn upgrade() -> Fault {
    proposal(Change::Protocol(PROTOCOL_NEWEST))
}

fn proposal(change: Change) -> Fault {
    Fault::Propose(Proposal { changes: vec![change], ..Proposal::default() })
}

/// Upgrades the network, and runs load and faults. Returns the node with the complete history.
pub(super) fn run(plan: &Plan, world: &mut World) -> Result<usize, Violation> {
    let archive = world.add_archive();
    world.connect(archive, 0);
    if plan.options.validators == 1 {
        world.add_quiet_account(0);
        let is_old = |world: &World| world.node(0).status().is_some_and(|one| one.certified >= AGE);
        world.reach("the age of the network", Span::from_secs(3_600), is_old)?;
    }
    let round_ms = if plan.load > LOAD { RoundTime::MIN.as_millis() } else { ROUND_MS };
    let upgrades_later = plan.faults.iter().any(|planned| planned.fault == upgrade());
    let first = first_protocol(plan.seed).filter(|_| upgrades_later);
    let protocol = first.map_or(PROTOCOL_NEWEST, |(protocol, _)| protocol);
    for change in [Change::Protocol(protocol), Change::RoundMs(round_ms)] {
        world.fault(&proposal(change));
        world.run_until_changed(plan.patience)?;
    }
    let mut load = Load::new(world, archive, plan.load);
    world.run_until_final(plan.patience)?;
    plan.begin(world);
    load.run(world)?;
    Ok(archive)
}
