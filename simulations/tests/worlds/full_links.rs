//! Full links: an overloaded link slows admission, and never stops commits.

use weft_core::{epoch::PROTOCOL_NEWEST, time::Span};
use weft_sim_network::{
    Links, Settings, World,
    world::{
        faults::Fault,
        load::Issuing,
        operators::{Change, Proposal},
        transport::Transport,
    },
};

use crate::{ms, secs};

/// Bandwidth of each link, in bytes per millisecond: 2 Mbit/s.
const RATE: u64 = 250;

const BURST: Span = secs(4);

/// Four validators of the newest protocol, 50 ms apart.
fn network(queue: Span) -> World {
    network_with(Links { bytes_per_ms: Some(RATE), ..Links::default() }, queue, 1)
}

fn network_with(links: Links, queue: Span, seed: u64) -> World {
    let transport = Transport { queue: Some(queue), ..Transport::default() };
    network_over(Links { delay: [ms(50); 2], ..links }, &transport, seed)
}

fn network_over(links: Links, transport: &Transport, seed: u64) -> World {
    let mut settings = Settings { validators: 4, links, ..Settings::new(seed) };
    settings.limits.peers_target = 0;
    let mut world = World::with_transport(settings, transport);
    world.mesh(4);
    let changes = vec![Change::Protocol(PROTOCOL_NEWEST)];
    world.fault(&Fault::Propose(Proposal { changes, ..Proposal::default() }));
    world.run_until_changed(secs(30)).unwrap();
    world
}

/// Offers twice the rate of a link at each of `homes`, in readings of `bytes`. Returns the longest
/// time without a commit at node 0, and the time until it has ordered all readings.
fn burst(world: &mut World, homes: &[usize], bytes: u64) -> [Span; 2] {
    let start = world.now();
    for home in homes {
        // Four issuers; a transaction has some 2,650 bytes beside its reading.
        let every = ms(4 * (bytes + 2_650) / (2 * RATE));
        let plan = Issuing { every, bytes: bytes.try_into().unwrap(), home: Some(*home) };
        world.add_streams(4, plan, BURST);
    }
    let (mut commits, mut last, mut gap) = (0, start, Span::default());
    loop {
        world.run(ms(100)).unwrap();
        let (now, count) = (world.now(), world.node(0).events().commits.len());
        gap = gap.max(now.since(last));
        if count > commits {
            (commits, last) = (count, now);
        }
        let summary = world.summary(0, start, now);
        if now.since(start) > secs(60)
            || (now > start + BURST && summary.finals == summary.submitted)
        {
            world.check_safety().unwrap();
            return [gap, now.since(start)];
        }
    }
}

/// The links need 8 s for the readings alone. Checkpoints take a fifth of them.
#[test]
fn burst_of_twice_the_capacity_is_final_in_time_and_commits_continue() {
    let cases: [(u64, u64, &[usize]); 5] = [
        (20, 64, &[0, 1, 2, 3]),
        (50, 64, &[0, 1, 2, 3]),
        (1_000, 20_000, &[0, 1, 2, 3]),
        (50, 20_000, &[1]),
        (200, 64, &[4]),
    ];
    for (queue_ms, bytes, homes) in cases {
        let mut world = network(ms(queue_ms));
        if homes == [4] {
            let follower = world.add_node();
            world.connect(follower, 1);
            world.run(secs(3)).unwrap();
        }
        let [gap, all] = burst(&mut world, homes, bytes);
        println!("queue {queue_ms} ms, {bytes} bytes at {homes:?}: {gap:?}, {all:?}");
        assert!(gap <= secs(2) && all <= secs(16), "{bytes} bytes at {homes:?}: {gap:?}, {all:?}");
    }
}

/// The link to the suspended validator is full for as long as its connection lasts.
#[test]
fn validator_that_reads_nothing_does_not_stop_admission() {
    let mut world = network(ms(50));
    world.fault(&Fault::Pause(3));
    let [gap, all] = burst(&mut world, &[0], 64);
    println!("{gap:?}, {all:?}");
    assert!(gap <= secs(2) && all <= secs(16), "{gap:?}, {all:?}");
}

/// A round takes a second or more here, which is five first leader timeouts.
#[test]
fn long_rounds_skip_no_series_of_leaders() {
    let uplink = Links { uplink_bytes_per_ms: Some(RATE / 2), ..Links::default() };
    let narrow = Links { bytes_per_ms: Some(RATE / 8), ..Links::default() };
    for (links, seed, gap_max) in [(&uplink, 1, 2), (&uplink, 2, 2), (&narrow, 3, 4)] {
        let mut world = network_with(links.clone(), ms(200), seed);
        let [gap, _] = burst(&mut world, &[0, 1, 2, 3], 64);
        println!("{links:?}: {gap:?}");
        assert!(gap <= secs(gap_max), "{links:?}, seed {seed}: {gap:?}");
    }
}

/// Messages wait for the disk, where no measurement of the transport shows them.
#[test]
fn slow_disk_admits_no_more_than_the_links_have_room_for() {
    let mut world = network(ms(50));
    world.add_streams(4, Issuing { every: ms(100), bytes: 20_000, home: Some(0) }, BURST);
    world.run(secs(2)).unwrap();
    world.fault(&Fault::SlowDisk(0, ms(600)));
    for _ in 0..100 {
        world.run(ms(50)).unwrap();
        let load = world.link_load(0, 1).unwrap();
        assert!(load.backlog_bytes <= 1_000 * RATE, "more than a second of data: {load:?}");
    }
}

/// One validator gets 1.3 MB/s, and 320 KiB per round trip are 0.55 MB/s.
#[test]
fn long_links_carry_the_load_only_with_a_window_budget() {
    let median_ms = |budget_bytes| {
        let transport = Transport { window_budget_bytes: budget_bytes, ..Transport::default() };
        let links = Links { delay: [ms(300); 2], ..Links::default() };
        let mut world = network_over(links, &transport, 1);
        let start = world.now();
        world.add_streams(4, Issuing { every: ms(70), bytes: 20_000, home: Some(0) }, secs(16));
        world.run(secs(16)).unwrap();
        world.run_until_final(secs(60)).unwrap();
        world.summary(0, start + secs(13), world.now()).percentile_ms(50).unwrap()
    };
    let [with, without] = [Transport::default().window_budget_bytes, 0].map(median_ms);
    println!("{with} and {without} ms");
    assert!(with < 2_500 && without > 10_000, "{with} and {without} ms");
}
