//! State sync of new and long-offline nodes, and pruning of old history.

use weft_core::{
    admit::Rules,
    digest::TxId,
    machine::{By, History, Reads as _, Signing, SyncStatus, WaitsFor},
    outcome::Outcome,
    params::KEEP_ROUNDS,
    time::Span,
    tx::CommitRef,
    units::{Amount, CommitIndex},
};
use weft_sim_network::{
    Links, Posting, Settings, World,
    world::{
        device::{Device, attach_to},
        faults::Fault,
        load::Issuing,
        measure::Issuer,
    },
};

use crate::{ms, secs};

/// About thirty rounds per second, so that a retention window takes less than a minute.
fn fast(seed: u64) -> Settings {
    let mut settings = Settings { validators: 4, clients: 3, copies: true, ..Settings::new(seed) };
    settings.limits.rounds.min = ms(20);
    settings.limits.history = History::For(secs(10));
    settings.links = Links { delay: [ms(1), ms(5)], jitter: ms(1), ..Links::default() };
    settings
}

/// Four validators under load for `span`.
fn busy(settings: Settings, span: Span) -> (World, Vec<usize>) {
    let mut world = World::new(settings);
    let nodes = world.mesh(4);
    (0..3).for_each(|_| world.add_client(ms(400), span));
    for node in &nodes {
        world.add_poster(*node, Posting { every: ms(300), ..Posting::default() }, span);
    }
    (world, nodes)
}

fn join(world: &mut World, nodes: &[usize]) -> usize {
    let newcomer = world.add_node();
    for node in nodes {
        world.connect(newcomer, *node);
    }
    newcomer
}

fn at(world: &World, node: usize) -> CommitIndex {
    world.node(node).status().unwrap().anchor.index
}

/// Sync method of a node that is syncing.
fn sync_method(world: &World, node: usize) -> Option<By> {
    Some(world.node(node).status()?.sync?.by)
}

#[test]
fn new_node_starts_from_a_snapshot() {
    let (mut world, nodes) = busy(fast(71), secs(100));
    world.run(secs(80)).unwrap();
    let before = at(&world, 0);
    assert!(before.0 > 1_600, "{before}: more than a retention window");
    let newcomer = join(&mut world, &nodes);
    world.run(ms(300)).unwrap();
    assert_eq!(sync_method(&world, newcomer), Some(By::Snapshot));
    let mut leads_to = CommitIndex::ZERO;
    while let Some(sync) = world.node(newcomer).status().unwrap().sync {
        leads_to = sync.to;
        world.run(ms(1)).unwrap();
    }
    assert!(at(&world, newcomer) >= leads_to, "the sync ended before the announced commit");
    world.run(secs(3)).unwrap();
    assert!(at(&world, newcomer) > before, "{} of {before}", at(&world, newcomer));
    let lowest = world.node(newcomer).status().unwrap().lowest;
    assert!(lowest.0 > 1, "the node did not fetch the complete history");
    world.run(secs(20)).unwrap();
    world.finish_and_check(secs(10)).unwrap();
    for node in nodes {
        let lowest = world.node(node).status().unwrap().lowest;
        assert!(lowest.0 > 1_000, "{lowest} is the lowest at {node}");
    }
}

/// Nobody posts, so no repeated transaction prunes a link.
#[test]
fn synced_follower_gets_checkpoints_from_one_validator_and_replaces_it() {
    let (mut world, nodes) = busy(fast(72), secs(20));
    world.run(secs(25)).unwrap();
    let newcomer = join(&mut world, &nodes);
    let sources = |world: &World| {
        let peers = &world.node(newcomer).status().unwrap().peers;
        let is_eager = |id| peers.iter().any(|peer| peer.id == id && peer.eager);
        Vec::from_iter(nodes.iter().copied().filter(|node| is_eager(world.node(*node).id())))
    };
    world.run(ms(300)).unwrap();
    assert!(sync_method(&world, newcomer).is_some());
    assert_eq!(sources(&world).len(), 1);
    world.run(secs(5)).unwrap();
    for source in sources(&world) {
        world.disconnect(newcomer, source);
        world.fault(&Fault::Crash(source));
    }
    world.run(ms(300)).unwrap();
    assert_eq!(sources(&world).len(), 1);
}

/// Checkpoints cite more transactions than the node may request at a time; the rest is requested
/// later.
#[test]
fn new_node_syncs_with_few_parallel_requests() {
    let mut settings = fast(76);
    (settings.limits.missing_per_peer, settings.limits.missing_max) = (1, 2);
    let (mut world, nodes) = busy(settings, secs(60));
    world.run(secs(40)).unwrap();
    let newcomer = join(&mut world, &nodes);
    world.run(secs(30)).unwrap();
    world.finish_and_check(secs(10)).unwrap();
    assert_eq!(at(&world, newcomer), at(&world, 0));
}

#[test]
fn archive_executes_every_commit() {
    let mut settings = fast(72);
    settings.limits.history = History::All;
    let (mut world, nodes) = busy(settings, secs(70));
    world.run(secs(60)).unwrap();
    let (before, newcomer) = (at(&world, 0), join(&mut world, &nodes[..2]));
    world.run(ms(300)).unwrap();
    assert_eq!(sync_method(&world, newcomer), Some(By::Commits));
    world.run(secs(9)).unwrap();
    assert!(at(&world, newcomer) > before && sync_method(&world, newcomer).is_none());
    assert_eq!(world.node(newcomer).events().commits[0].record.index, CommitIndex(1));
    world.finish_and_check(secs(10)).unwrap();
}

/// History that all nodes except one archive have pruned is not accepted again: neither from the
/// archive, nor from a new node that received it.
#[test]
#[ignore = "slow"]
fn slow_pruned_history_is_not_accepted_again() {
    let (mut world, nodes) = busy(fast(75), secs(110));
    let archive = world.add_archive();
    nodes.iter().for_each(|node| world.connect(archive, *node));
    world.run(secs(80)).unwrap();
    assert!(world.node(0).status().unwrap().lowest.0 > 600, "old history was pruned");
    let newcomer = world.add_archive();
    nodes.iter().chain([&archive]).for_each(|node| world.connect(newcomer, *node));
    world.run(ms(300)).unwrap();
    assert_eq!(sync_method(&world, newcomer), Some(By::Commits));
    world.run(secs(40)).unwrap();
    world.finish_and_check(secs(10)).unwrap();
    let next = |node: usize| world.node(node).status().unwrap().next;
    assert_eq!(world.node(newcomer).events().commits[0].record.index, CommitIndex(1));
    assert_eq!(next(newcomer), next(archive));
    for node in nodes {
        assert_eq!(next(node), next(archive), "{node} accepted pruned history again");
    }
}

/// The validator is offline for more than a retention window, and signs again.
#[test]
fn long_offline_validator_signs_again() {
    let (mut world, nodes) = busy(fast(73), secs(110));
    world.run(secs(20)).unwrap();
    world.fault(&Fault::Crash(nodes[3]));
    world.run(secs(70)).unwrap();
    let before = at(&world, 0);
    world.fault(&Fault::Restart(nodes[3]));
    world.run(secs(10)).unwrap();
    let status = world.node(nodes[3]).status().unwrap();
    assert!(status.anchor.index > before && status.lowest.0 > 600, "{status:?}");
    assert_eq!(status.signing, Signing::Active);
    world.run(secs(10)).unwrap();
    world.finish_and_check(secs(10)).unwrap();
}

/// Three followers without an age limit are offline for more than a retention window.
#[test]
fn returning_node_keeps_its_history_unless_commits_or_space_are_missing() {
    let mut settings = Settings { validators: 1, ..fast(77) };
    settings.limits.history = History::UNLIMITED;
    let mut world = World::new(settings);
    let validator = world.add_node();
    world.add_poster(validator, Posting { every: ms(60), ..Posting::default() }, secs(60));
    let followers @ [replays, short, late] = [(); 3].map(|()| join(&mut world, &[validator]));
    world.run(secs(5)).unwrap();
    followers.iter().for_each(|node| world.fault(&Fault::Crash(*node)));
    world.run(secs(55)).unwrap();
    let before = at(&world, validator);
    let lowest = |world: &World, node| {
        assert!(at(world, node) >= before && sync_method(world, node).is_none(), "{node} syncs");
        world.node(node).status().unwrap().lowest.0
    };

    [replays, short].iter().for_each(|node| world.fault(&Fault::Restart(*node)));
    world.prune_below(short, CommitIndex(2));
    world.run(secs(15)).unwrap();
    assert_eq!(lowest(&world, replays), 1);
    assert!(lowest(&world, short) > 500, "a replay needs space");

    [validator, replays].iter().for_each(|node| world.prune_below(*node, CommitIndex(500)));
    world.run(secs(8)).unwrap();
    assert_eq!(lowest(&world, validator), 500, "pruning ends at the requested commit");
    world.prune_below(validator, CommitIndex(u64::MAX));
    world.fault(&Fault::Restart(late));
    world.run(secs(45)).unwrap();
    assert!(lowest(&world, late) > 500, "no peer had the missed commits");
    assert!(lowest(&world, validator) + KEEP_ROUNDS < at(&world, validator).0, "the window stays");
    world.finish_and_check(secs(10)).unwrap();
}

/// Repeated power failures during a snapshot sync.
#[test]
#[ignore = "slow"]
fn slow_interrupted_sync_continues_after_a_restart() {
    for wait in [40, 150, 300] {
        let (mut world, nodes) = busy(fast(74), secs(90));
        world.run(secs(75)).unwrap();
        let newcomer = join(&mut world, &nodes);
        for _ in 0..4 {
            world.run(ms(wait)).unwrap();
            world.fault(&Fault::Crash(newcomer));
            world.run(ms(50)).unwrap();
            world.fault(&Fault::Restart(newcomer));
        }
        world.run(secs(14)).unwrap();
        assert!(
            sync_method(&world, newcomer).is_none() && at(&world, newcomer).0 + 5 > at(&world, 0).0
        );
        world.finish_and_check(secs(10)).unwrap();
    }
}

/// ```text
/// a - b       c returns after six seconds and syncs; then d stops, so that rounds need c
/// | x |
/// c - d
/// ```
///
/// With seed 87, a transaction at c waits for a parent that the sync delivers.
#[test]
fn transactions_waiting_for_a_synced_parent_are_released() {
    for seed in 85..89 {
        let (mut world, nodes) = busy(fast(seed), secs(20));
        world.run(secs(1)).unwrap();
        world.fault(&Fault::Crash(nodes[2]));
        world.run(ms(6_000 + 50 * (1 + seed % 4))).unwrap();
        world.fault(&Fault::Restart(nodes[2]));
        world.run(ms(100)).unwrap();
        world.fault(&Fault::Crash(nodes[3]));
        let before = at(&world, 0);
        world.run(secs(8)).unwrap();
        assert!(at(&world, 0).0 > before.0 + 20, "seed {seed}: {before}, {}", at(&world, 0));
    }
}

/// Each part has about 80 accounts of 53 bytes.
#[test]
fn ledger_parts_arrive_in_pages() {
    let mut settings = Settings { stream_funds: vec![Amount(10_000); 20_000], ..fast(77) };
    settings.limits.ancestors_bytes = 4_200;
    let (mut world, nodes) = busy(settings, secs(55));
    world.run(secs(60)).unwrap();
    let (before, newcomer) = (at(&world, 0), join(&mut world, &nodes));
    world.run(ms(300)).unwrap();
    assert_eq!(sync_method(&world, newcomer), Some(By::Snapshot));
    world.run(secs(10)).unwrap();
    world.check_finality().unwrap();
    assert_ne!(sync_method(&world, newcomer), Some(By::Snapshot));
    assert!(at(&world, newcomer).0 > before.0 / 2);
}

/// A follower is cut off, falls far behind and acknowledges 1,000 readings. It then loses power
/// before, during and after its sync, and again while it attaches the readings.
fn readings_survive_a_sync(history: History, by: By) {
    let mut settings = fast(78);
    settings.limits.history = history;
    let (mut world, nodes) = busy(settings, secs(120));
    let late = join(&mut world, &nodes);
    world.run(secs(2)).unwrap();
    world.part(&[late], true);
    world.run(secs(60)).unwrap();
    world.add_streams(2, Issuing { every: ms(10), bytes: 8, home: Some(late) }, secs(7));
    world.run(secs(10)).unwrap();
    let open = world.node(late).open_bodies();
    assert!(open > 1_000, "{open}");
    let sync = |world: &World| world.node(late).status().unwrap().sync;
    let is_half = |sync: SyncStatus| sync.at.0 > sync.from.0.midpoint(sync.to.0);
    let stages: [&dyn Fn(&World) -> bool; 6] = [
        &|_| true,
        &|world| sync_method(world, late) == Some(by),
        &|world| sync(world).is_some_and(is_half),
        &|world| sync(world).is_none_or(|sync| sync.waits_for == WaitsFor::Disk),
        &|world| at(world, late).0 + 2 > at(world, 0).0,
        &|world| world.node(late).open_bodies() < open / 2,
    ];
    world.part(&[late], false);
    for (stage, is_reached) in stages.into_iter().enumerate() {
        let until = world.now() + secs(30);
        while !is_reached(&world) {
            assert!(world.now() < until, "stage {stage}");
            world.run(ms(1)).unwrap();
        }
        world.fault(&Fault::Crash(late));
        world.fault(&Fault::Restart(late));
        assert!(stage != 2 || sync(&world).is_some(), "the node goes live with half a ledger");
    }
    world.run(secs(50)).unwrap();
    world.finish_and_check(secs(10)).unwrap();
    for submission in world.submissions().values().filter(|one| one.attached.is_some()) {
        if matches!(submission.issuer, Issuer::Stream(_)) {
            assert_eq!(world.finals().outcome(&submission.body), Some(Outcome::Applied));
        }
    }
}

#[test]
fn acknowledged_readings_survive_a_replay() {
    readings_survive_a_sync(History::UNLIMITED, By::Commits);
}

#[test]
fn acknowledged_readings_survive_a_snapshot_and_pruning() {
    readings_survive_a_sync(History::For(secs(10)), By::Snapshot);
}

/// The registration has a wrong anchor, and its node loses power. Another node keeps the next body
/// for longer than its history.
#[test]
fn open_bodies_outlast_pruning() {
    let (mut world, nodes) = busy(fast(79), secs(110));
    let away = join(&mut world, &nodes);
    world.run(secs(2)).unwrap();
    let (mut device, rules) =
        (Device::new(&[7; 32], world.genesis().network()), Rules::new(world.genesis()));
    let [registration, reading] = [0, 1].map(|byte| device.body(vec![byte], world.now()));
    let anchor = world.node(0).status().unwrap().anchor;
    let wrong = CommitRef { index: CommitIndex(anchor.index.0 - 1), ..anchor };
    world.submit_transaction(away, &attach_to(&registration, [TxId::ZERO; 2], wrong, &rules, 0));
    world.run(ms(60)).unwrap();
    world.fault(&Fault::Crash(away));
    world.run(secs(1)).unwrap();
    let tx = attach_to(&reading, [TxId::ZERO; 2], anchor, &rules, 0);
    world.submit_transaction(0, &tx);
    world.run(secs(100)).unwrap();
    assert!(world.node(0).store().entry(&tx.id()).is_none(), "not pruned");
    for fault in [Fault::Crash(0), Fault::Restart(0), Fault::Restart(away)] {
        world.fault(&fault);
    }
    world.run(secs(15)).unwrap();
    world.finish_and_check(secs(10)).unwrap();
    assert_eq!(world.finals().outcome(&tx.body_id()), Some(Outcome::Applied));
}
