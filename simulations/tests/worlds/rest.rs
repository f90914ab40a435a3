//! Sites rest while their network is idle, and nothing comes later for that.

use weft_core::{
    admit::Refusal,
    digest::TxId,
    machine::{Archive, History, Status, SubmitRefusal},
    time::{Span, Time},
    tx::CommitRef,
    units::{Amount, CommitIndex, Round},
};
use weft_market::seller::Limits;
use weft_sim_network::{
    Posting, Settings, World,
    market::{Exchange, Trade},
    world::{
        device::{Device, attach_to},
        faults::Fault,
        operators::{Change, Proposal},
    },
};

use crate::{ms, secs};

/// Commits in 100 s: at rest, and at the usual rate.
const AT_REST: std::ops::RangeInclusive<usize> = 9..=10;
const AWAKE: std::ops::RangeInclusive<usize> = 90..=110;

fn settings(seed: u64, validators: u64) -> Settings {
    let mut settings = Settings { validators, copies: true, ..Settings::new(seed) };
    settings.limits.history = History::UNLIMITED;
    settings
}

/// A mesh of validators with the round time of sites, after a minute without load.
fn idle(settings: Settings) -> World {
    idle_with(settings, true)
}

fn idle_with(settings: Settings, rests: bool) -> World {
    let validators = usize::try_from(settings.validators).unwrap();
    let mut world = World::new(settings);
    world.set_rests(rests);
    world.mesh(validators);
    world.run(secs(2)).unwrap();
    let changes = vec![Change::Protocol(3)];
    world.fault(&Fault::Propose(Proposal { changes, ..Proposal::default() }));
    world.run_until_changed(secs(20)).unwrap();
    world.run(secs(60)).unwrap();
    world
}

fn status(world: &World, node: usize) -> &Status {
    world.node(node).status().unwrap()
}

fn is_time_old(world: &World, node: usize) -> bool {
    world.node(node).submission_status().unwrap().rest.is_time_old
}

fn commits_in(world: &mut World, span: Span) -> usize {
    let before = world.node(0).events().commits.len();
    world.run(span).unwrap();
    world.node(0).events().commits.len() - before
}

#[track_caller]
fn assert_commits(world: &mut World, expected: std::ops::RangeInclusive<usize>) {
    let commits = commits_in(world, secs(100));
    assert!(expected.contains(&commits), "{commits} commits in 100 s");
}

/// Runs until `is_done`, which must take at most `limit`.
#[track_caller]
fn reach(world: &mut World, limit: Span, is_done: impl Fn(&World) -> bool) {
    world.run_until(world.now() + limit, &is_done).unwrap();
    assert!(is_done(world), "not within {limit:?}");
}

/// Posts one reading. Returns the time of its submission, its latency, and the time of its commit.
fn post(world: &mut World, node: usize) -> (Time, Span, Time) {
    world.add_poster(node, Posting { every: ms(2), ..Posting::default() }, ms(3));
    world.run(secs(3)).unwrap();
    let timings = world.timings(node).into_values();
    let timing = timings.max_by_key(|timing| timing.submitted).unwrap();
    let commits = &world.node(node).events().commits;
    let commit = commits.iter().rfind(|commit| !commit.leaves.is_empty()).unwrap();
    (timing.submitted, timing.latency().unwrap(), commit.record.time)
}

#[test]
fn idle_sites_make_a_tenth_of_the_rounds_and_send_a_tenth_of_the_bytes() {
    for validators in [1, 4] {
        let [resting, separate] = [(true, AT_REST), (false, AWAKE)].map(|(rests, pace)| {
            let mut world = idle_with(settings(1, validators), rests);
            let follower = world.add_node();
            world.connect(follower, 0);
            world.run(secs(60)).unwrap();
            let before = world.sent(0).total().bytes;
            assert_commits(&mut world, pace);
            let sent = world.sent(0).total().bytes - before;
            world.finish_and_check(secs(10)).unwrap();
            sent
        });
        assert!(resting * 100 <= separate * 11, "{resting} of {separate} bytes");
    }
}

#[test]
fn ledger_time_stays_within_the_limit_of_readers_and_its_lag_is_known() {
    let mut world = idle(settings(2, 4));
    for _ in 0..100 {
        world.run(ms(700)).unwrap();
        let status = status(&world, 0);
        assert!(world.now().since(status.committed.1) <= secs(42));
        assert!(status.epoch.standstill <= secs(11));
    }
    let last = status(&world, 0).anchor.index;
    reach(&mut world, secs(11), |world| status(world, 0).anchor.index > last);
    let lag = world.node(0).submission_status().unwrap().rest.time_lag;
    let error = world.now().since(status(&world, 0).committed.1 + lag);
    assert!(lag > secs(25) && error < secs(1), "lag {lag:?}, error {error:?}");
}

#[test]
fn a_transaction_after_an_hour_of_rest_has_its_own_time_and_is_final_at_once() {
    for validators in [1, 4] {
        let [resting, separate] = [true, false].map(|rests| {
            let latencies = (0..5).map(|seed| {
                let mut world = idle_with(settings(seed, validators), rests);
                let pause = if rests && seed == 0 { secs(3_600) } else { secs(seed * 2) };
                world.run(pause).unwrap();
                let (submitted, latency, dated) = post(&mut world, 0);
                assert!(submitted.since(dated) <= secs(2), "seed {seed}: dated {dated:?}");
                latency
            });
            let mut latencies = Vec::from_iter(latencies);
            latencies.sort();
            latencies[2]
        });
        println!("{validators} validators: {resting:?} after a rest, {separate:?} without");
        assert!(resting.as_millis() <= separate.as_millis() + 100);
    }
}

#[test]
fn a_reading_per_minute_causes_few_rounds() {
    for (validators, commits_max) in [(1, 12), (4, 15)] {
        let mut world = idle(settings(3, validators));
        let before = world.node(0).events().commits.len();
        for _ in 0..10 {
            post(&mut world, 0);
            world.run(secs(57)).unwrap();
        }
        let commits = world.node(0).events().commits.len() - before;
        assert!(commits <= 10 * commits_max, "{validators} validators: {commits} commits");
    }
}

#[test]
fn a_client_of_a_distant_member_gets_the_present_time_and_then_the_usual_rate() {
    let mut settings = settings(4, 4);
    settings.limits.peers_target = 0;
    let mut world = idle(settings);
    let [near, far] = [(); 2].map(|()| world.add_node());
    world.connect(near, 0);
    world.connect(far, near);
    world.run(secs(65)).unwrap();
    assert!(is_time_old(&world, far));
    world.wake(far);
    reach(&mut world, secs(1), |world| !is_time_old(world, far));
    assert!(world.now().since(status(&world, far).committed.1) < secs(1));
    assert!(commits_in(&mut world, secs(8)) >= 7);
    world.run(secs(10)).unwrap();
    assert_commits(&mut world, AT_REST);
}

#[test]
fn a_peer_that_cannot_rest_keeps_the_network_awake_also_from_afar() {
    let mut settings = settings(5, 4);
    settings.limits.peers_target = 0;
    let mut world = idle(settings);
    let member = world.add_node();
    world.set_rests(false);
    let old = world.add_node();
    world.connect(member, 3);
    world.connect(old, member);
    world.run(secs(5)).unwrap();
    assert_commits(&mut world, AWAKE);
    assert!(world.nodes().all(|node| node.events().blamed.is_empty()));
    world.fault(&Fault::Crash(old));
    world.run(secs(20)).unwrap();
    assert_commits(&mut world, AT_REST);
}

#[test]
fn a_stopped_validator_is_noticed_and_the_others_rest_again() {
    for (seed, fault) in [(6, Fault::Crash(3)), (7, Fault::FreezeClock(3)), (8, Fault::Pause(3))] {
        let mut world = idle(settings(seed, 4));
        let signing = |world: &World| {
            status(world, 0).epoch.validators.iter().filter(|it| it.is_signing).count()
        };
        world.fault(&fault);
        if fault != Fault::FreezeClock(3) {
            reach(&mut world, secs(40), |world| signing(world) == 3);
        }
        world.run(secs(20)).unwrap();
        for _ in 0..300 {
            world.run(ms(500)).unwrap();
            let standstill = status(&world, 0).epoch.standstill;
            assert!(standstill < secs(15), "{fault:?}: no commit for {standstill:?}");
        }
        if fault != Fault::FreezeClock(3) {
            assert_commits(&mut world, 8..=10);
        }
    }
}

#[test]
fn a_lost_quorum_shows_within_the_limit_of_a_standstill_and_ends_at_once() {
    let mut world = idle(settings(9, 4));
    world.fault(&Fault::Crash(2));
    world.fault(&Fault::Crash(3));
    reach(&mut world, secs(17), |world| status(world, 0).epoch.standstill >= secs(15));
    assert!(!is_time_old(&world, 0), "queries wait for nothing");
    let last = status(&world, 0).anchor.index;
    world.fault(&Fault::Restart(2));
    reach(&mut world, secs(8), |world| status(world, 0).anchor.index > last);
}

#[test]
fn a_validator_with_a_lost_disk_signs_again_as_soon_as_without_rest() {
    let mut world = idle(settings(10, 4));
    world.fault(&Fault::Rollback(3));
    world.run(secs(20)).unwrap();
    assert!(!status(&world, 0).epoch.validators[3].is_signing);
    reach(&mut world, secs(70), |world| status(world, 0).epoch.validators[3].is_signing);
    world.finish_and_check(secs(10)).unwrap();
}

#[test]
fn a_far_anchor_is_refused_for_good_at_rest_but_not_in_a_standstill() {
    let mut world = idle(settings(14, 4));
    let anchor = status(&world, 0).anchor;
    let round = Round::new(anchor.round.epoch(), anchor.round.count() + 100_000);
    let anchor = CommitRef { round, ..anchor };
    let refusal = |world: &mut World, seed| {
        let key = world.settings().scheme.key(&[seed; 32]);
        let sealed = Device::of(key, world.genesis().network()).body(vec![1], world.now());
        world.submit_unchecked(0, &attach_to(&sealed, [TxId::ZERO; 2], anchor, world.rules(), 0));
        world.run(ms(100)).unwrap();
        world.node(0).events().last_refusal.clone()
    };
    assert!(is_time_old(&world, 0));
    assert_eq!(refusal(&mut world, 1), Some(Refusal::Anchor { actual: anchor }.into()));
    world.fault(&Fault::Crash(2));
    world.fault(&Fault::Crash(3));
    world.run(secs(20)).unwrap();
    assert_eq!(refusal(&mut world, 2), Some(SubmitRefusal::Behind));
}

#[test]
fn a_deposit_returns_when_it_is_due() {
    let mut world = World::new(Settings { clients: 2, ..settings(11, 4) });
    world.set_rests(true);
    world.mesh(4);
    let exchange = Exchange::on(world, &[0, 0]).unwrap();
    let trade = Trade::new(exchange, Limits::default(), Amount(2_000), secs(95)).unwrap();
    let channel = trade.channel();
    let mut exchange = trade.exchange;
    let due = exchange.channel(&channel).unwrap().due();
    exchange.world.run_until(due.before(ms(1)), |_| false).unwrap();
    assert!(is_time_old(&exchange.world, 0) && exchange.channel(&channel).is_some());
    exchange.world.run(secs(1)).unwrap();
    assert!(exchange.channel(&channel).is_none());
}

#[test]
fn a_site_that_prunes_stays_awake() {
    let mut limited = settings(12, 1);
    limited.limits.history = History::For(secs(30 * 86_400));
    assert_commits(&mut idle(limited), AWAKE);

    let mut world = idle(settings(12, 1));
    world.prune_below(0, CommitIndex(5));
    world.run(secs(10)).unwrap();
    assert_commits(&mut world, AWAKE);
}

#[test]
fn a_stored_certificate_follows_a_transaction_as_soon_as_without_rest() {
    let mut world = idle(settings(13, 1));
    for _ in 0..4 {
        post(&mut world, 0);
        let posted = status(&world, 0).anchor.index.0 - 2;
        world.run(secs(160)).unwrap();
        assert!(Archive::new(world.node(0).store()).certificate(CommitIndex(posted)).is_some());
    }
}
