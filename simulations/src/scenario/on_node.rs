//! Runs a scenario on real nodes: builds the network, injects faults and runs the checkers.
//!
//! Invariant: measurements only read what nodes reported and stored, so they do not change the run.

use std::panic::{AssertUnwindSafe, catch_unwind};

use weft_core::{epoch::PROTOCOL_BUNDLES, machine::Limits, time::Span, units::Amount};
use weft_sim_network::{
    checkers::{RunOutcome, Violation},
    world::{
        Links, Settings, World,
        byzantine_peer::{Answers, Attack, ByzantinePeer},
        byzantine_validator::Behaviour,
        costs,
        disk::Disks,
        faults::Fault,
        load::{gateway::Sensors, schedule::Interval},
        operators::Change,
    },
};

use crate::scenario::{
    campaign::{Extras, Stop, hex},
    config::Scenario,
    journal,
    observe::{IssuerGroups, Observer},
    protocol,
    sample::{Outcome, Sample},
    setting::{self, Costs, FaultKind, FaultPlan, Fleet, Home, Load, Net, Nodes, Times, Topology},
};

/// Interval between two measurements, in virtual time.
const SAMPLE_INTERVAL: Span = Span::from_millis(250);

/// The tables of a checked scenario.
pub(super) struct Parts<'a> {
    pub(super) time: &'a Times,
    pub(super) nodes: &'a Nodes,
    pub(super) net: &'a Net,
    pub(super) load: &'a Load,
    pub(super) fleet: Option<Fleet>,
    pub(super) costs: &'a Costs,
    protocol: u16,
    pub(super) faults: &'a [FaultPlan],
}

/// Runs one seed. `moved` receives the progress in permille.
pub(super) fn run(
    scenario: &Scenario,
    seed: u64,
    extras: Extras,
    stop: &Stop,
    moved: &dyn Fn(u64),
) -> Sample {
    let (Some(time), Some(nodes), Some(net), Some(load), Some(costs)) =
        (&scenario.times(), &scenario.nodes, &scenario.net, &scenario.load, &scenario.costs)
    else {
        return failed("the scenario lacks default tables".into());
    };
    let fleet = scenario.fleet.clone();
    let protocol = protocol::of(nodes);
    let faults = &scenario.faults;
    let parts = Parts { time, nodes, net, load, fleet, costs, protocol, faults };
    let settings = match settings(&parts, seed) {
        Ok(settings) => settings,
        Err(what) => return failed(what),
    };
    let (mut world, groups) = match populate(&parts, settings, protocol::changes(nodes)) {
        Ok(populated) => populated,
        Err(broken) => {
            let is_late = broken.rule.outcome() == RunOutcome::NoProgress;
            let outcome = if is_late { Outcome::NoProgress } else { Outcome::CheckerFailed };
            return Sample { outcome, ..failed(format!("before the load: {broken}")) };
        }
    };
    let begin = world.now();
    let mut observer = Observer::new(&world, &parts, groups);
    // Failed assertions of the simulator count as violations too.
    let ended =
        catch_unwind(AssertUnwindSafe(|| proceed(&mut world, &parts, &mut observer, stop, moved)));
    let (outcome, detail) = match ended {
        Ok(ended) => ended,
        Err(panic) => (Outcome::CheckerFailed, panic_message(panic.as_ref())),
    };
    let mut sample = observer.sample(&world, &parts, extras.pictured);
    if extras.journal {
        sample.journal = journal::of(&world, begin);
    }
    sample.outcome = outcome;
    sample.detail = detail;
    let (digest, deliveries) = world.trace();
    sample.trace = hex(&digest);
    sample.events = deliveries;
    sample
}

fn failed(detail: String) -> Sample {
    Sample { outcome: Outcome::CheckerFailed, detail, ..Sample::default() }
}

/// The message of a panic.
fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("an assertion failed").to_owned()
}

fn settings(parts: &Parts<'_>, seed: u64) -> Result<Settings, String> {
    let Parts { nodes, net, load, costs, .. } = parts;
    let ms = Span::from_millis;
    let us = |cost: i64| u64::try_from(cost).unwrap_or(0);
    let mut settings = Settings::new(seed);
    settings.validators = nodes.validators;
    settings.clients = load.clients;
    settings.copies = parts.faults.iter().any(|fault| fault.kind == FaultKind::Equivocate);
    settings.links = Links {
        delay: net.delay_ms.map(ms),
        jitter: ms(net.jitter_ms),
        bytes_per_ms: net.link_bytes_per_ms,
        loss_ppm: per_million(net.loss),
        uplink_bytes_per_ms: (net.uplink_bytes_per_ms > 0).then_some(net.uplink_bytes_per_ms),
        regions: setting::regions(net)?,
        ..Links::default()
    };
    settings.costs = costs::Costs {
        verify_us: us(costs.verify_us),
        hash_us: us(costs.hash_us),
        work_us: us(costs.work_us),
        handle_us: us(costs.handle_us),
        store_us: us(costs.store_us),
        cores: us(costs.cores).max(1),
        ..costs::Costs::default()
    };
    settings.disks = Disks { batch_us: us(costs.batch_us), sync_us: us(costs.sync_us) };
    settings.limits.peers_target = usize::try_from(nodes.seeks).unwrap_or(0);
    settings.limits.rounds.min = nodes.round_min.span();
    settings.limits.rounds.leader_timeout = nodes.leader_timeout.span();
    settings.stream_funds = funds(parts);
    if nodes.take_bytes_per_s > 0 {
        let take_bytes_per_s = nodes.take_bytes_per_s;
        settings.limits = Limits {
            take_bytes_per_s,
            take_bytes_burst: take_bytes_per_s / 20,
            queue_bytes_max: take_bytes_per_s,
            ..settings.limits
        };
    }
    Ok(settings)
}

/// Initial balances of streams, in the order in which [`groups`] adds them.
fn funds(parts: &Parts<'_>) -> Vec<Amount> {
    let load = parts.load;
    if load.waits && !load.saturate {
        return Vec::new();
    }
    let honest = std::iter::repeat_n(Amount(load.owns), count(load.posters));
    honest.chain(std::iter::repeat_n(Amount(load.spam_owns), count(load.spammers))).collect()
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a share up to 0.5")]
fn per_million(share: f64) -> u64 {
    (share * 1e6).round() as u64
}

/// Creates the world with all parties, and returns it with the issuers.
fn populate(
    parts: &Parts<'_>,
    settings: Settings,
    changes: Vec<Change>,
) -> Result<(World, IssuerGroups), Violation> {
    let Parts { nodes, load, .. } = parts;
    let mut world = World::with_transport(settings, &parts.net.transport());
    let validators = match nodes.topology {
        Topology::Mesh => world.mesh(count(nodes.validators)),
        Topology::Line => world.line(count(nodes.validators)),
    };
    let mut followers = Vec::new();
    for follower in 0..count(nodes.followers) {
        let node = world.add_node();
        let nearby = validators.iter().cycle().skip(follower % validators.len().max(1));
        for to in nearby.take(count(nodes.links).min(validators.len())) {
            world.connect(node, *to);
        }
        followers.push(node);
    }
    world.prepare(changes)?;
    let victims = if followers.is_empty() { &validators } else { &followers };
    for _ in 0..nodes.byzantine {
        let attacks = [Attack::FalseFrontier, Attack::FalseHave];
        let every = Span::from_millis(500);
        let byzantine = world.add_byzantine_peer(|number, world| {
            ByzantinePeer::new(number, world, &attacks, Answers::Empty, every)
        });
        victims.iter().for_each(|victim| world.connect(*victim, byzantine));
    }
    let homes = match load.home {
        Home::All => [validators, followers].concat(),
        Home::Validators => validators,
        Home::Followers => followers,
    };
    let groups = match &parts.fleet {
        Some(fleet) => gateways(&mut world, parts, fleet, &homes),
        None => groups(&mut world, parts, &homes),
    };
    for _ in 0..load.clients {
        world.add_client(load.client_every.span(), parts.time.duration.span());
    }
    Ok((world, groups))
}

/// Adds the issuers: honest ones at all homes round robin, spammers at the first home.
fn groups(world: &mut World, parts: &Parts<'_>, homes: &[usize]) -> IssuerGroups {
    let load = parts.load;
    let span = parts.time.duration.span();
    let interval = Interval::at_rate(load.tps / load.posters as f64);
    let bytes = count(load.bytes);
    let add_honest = |home: &usize| match load.waits {
        _ if parts.load.saturate => world.add_saturating_stream(*home, bytes, span),
        true => world.add_scheduled_poster(*home, interval, bytes, span),
        false => world.add_stream(Some(*home), interval, bytes, span),
    };
    let honest = homes.iter().cycle().take(count(load.posters)).map(add_honest).collect();
    let interval = Interval::at_rate(load.spam_rate());
    let add_spammer = |_| world.add_stream(homes.first().copied(), interval, bytes, span);
    IssuerGroups { honest, spammers: (0..load.spammers).map(add_spammer).collect() }
}

/// Adds the gateways at all homes round robin, with equal shares of the sensors.
fn gateways(world: &mut World, parts: &Parts<'_>, fleet: &Fleet, homes: &[usize]) -> IssuerGroups {
    let add = |(number, home): (u64, &usize)| {
        let sensors = Sensors {
            count: (fleet.sensors + number) / fleet.gateways,
            interval: fleet.interval.span(),
            bytes: count(fleet.bytes),
            bundles: parts.protocol >= PROTOCOL_BUNDLES,
            proof_interval: fleet.gathering(),
        };
        world.add_gateway(*home, sensors, parts.time.duration.span())
    };
    let honest = (0..fleet.gateways).zip(homes.iter().cycle()).map(add).collect();
    IssuerGroups { honest, spammers: Vec::new() }
}

fn count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(0)
}

/// Runs the load and the checkers.
fn proceed(
    world: &mut World,
    parts: &Parts<'_>,
    observer: &mut Observer,
    stop: &Stop,
    moved: &dyn Fn(u64),
) -> (Outcome, String) {
    for fault in parts.faults {
        if let Err(what) = plan(world, parts, fault) {
            return (Outcome::CheckerFailed, what);
        }
    }
    let broken = |broken: Violation| (Outcome::CheckerFailed, broken.to_string());
    let begin = world.now();
    let end = begin + parts.time.duration.span();
    let whole = parts.time.duration.span().as_millis().max(1);
    while world.now() < end {
        if let Err(what) = world.run(SAMPLE_INTERVAL) {
            return broken(what);
        }
        observer.look(world);
        moved(world.now().since(begin).as_millis() * 1_000 / whole);
        if stop.is_asked() {
            observer.interrupt(world);
            return (Outcome::Interrupted, "interrupted under load".into());
        }
        if observer.is_steady() {
            world.end_streams();
            break;
        }
    }
    if let Err(what) = world.check_finality() {
        return broken(what);
    }
    if let Err(what) = world.run_until_final(parts.time.patience.span()) {
        // Every other violation is more severe than missing progress.
        let is_late = what.rule.outcome() == RunOutcome::NoProgress;
        let outcome = if is_late { Outcome::NoProgress } else { Outcome::CheckerFailed };
        return (outcome, what.to_string());
    }
    let checked = world
        .run(Span::from_secs(2))
        .and_then(|()| world.check_safety())
        .and_then(|()| world.check_final_state());
    match checked {
        Ok(()) => (Outcome::Pass, String::new()),
        Err(what) => broken(what),
    }
}

/// Schedules a fault and its end.
fn plan(world: &mut World, parts: &Parts<'_>, fault: &FaultPlan) -> Result<(), String> {
    let hit = setting::numbers(parts.nodes, &fault.nodes)?;
    let at = fault.at.span();
    let until = fault.end(parts.time.duration);
    let honest = usize::try_from(parts.nodes.validators + parts.nodes.followers).unwrap_or(0);
    let byzantine = usize::try_from(parts.nodes.byzantine).unwrap_or(0);
    for node in hit.iter().copied() {
        let strangers = |count: usize| (0..count).filter(|other| !hit.contains(other));
        let mut block = |from: usize, to: usize| {
            world.plan_fault(at, Fault::Block(from, to));
            world.plan_fault(until, Fault::Unblock(from, to));
        };
        match fault.kind {
            FaultKind::Partition => {
                strangers(honest + byzantine).for_each(|other| {
                    block(node, other);
                    block(other, node);
                });
            }
            FaultKind::Eclipse => strangers(honest).for_each(|other| {
                block(node, other);
                block(other, node);
            }),
            FaultKind::Deaf => strangers(honest + byzantine).for_each(|other| block(other, node)),
            FaultKind::Crash => {
                world.plan_fault(at, Fault::Crash(node));
                world.plan_fault(until, Fault::Restart(node));
            }
            FaultKind::Churn => {
                for [off, on] in fault.outages(node, parts.time.duration) {
                    world.plan_fault(off, Fault::Crash(node));
                    world.plan_fault(on, Fault::Restart(node));
                }
            }
            FaultKind::Silent => world.plan_fault(at, Fault::Corrupt(node, Behaviour::Silent)),
            FaultKind::Withhold => {
                world.plan_fault(at, Fault::Corrupt(node, Behaviour::Withholding))
            }
            FaultKind::Late => {
                let late = Behaviour::Late(Span::from_millis(300));
                world.plan_fault(at, Fault::Corrupt(node, late));
            }
            FaultKind::Equivocate => {
                let side = (0..honest).filter(|other| other % 2 == 0 && *other != node);
                world.plan_fault(at, Fault::Twin(node, side.collect()));
            }
        }
    }
    Ok(())
}
