//! Tests of the scheduler: round robin, guaranteed rate and limits.

use weft_core::{
    address::Address,
    device::AccountRef,
    digest::KeyId,
    market::batch::Reading,
    tx::{ContentType, StreamName},
};

use super::*;
use crate::queue::Content;

const LIMITS: Limits = Limits {
    count: 10_000,
    bytes: 1 << 30,
    drain_per_second: 10,
    batch: 4,
    batch_wait: Duration::from_secs(10),
    proof_interval: Duration::ZERO,
};

fn at(ms: u64) -> Time {
    Time::from_millis(1_000_000 + ms)
}

fn entry(id: u64, device: &str, ms: u64) -> Entry {
    let (stream, bytes) = ("s".to_owned(), vec![0; 10]);
    let (content_type, time) = (ContentType::TEXT, Time::ZERO);
    Entry {
        id: MessageId(id),
        device: device.parse().unwrap(),
        received: at(ms),
        content: Content::Reading { stream, content_type, time, bytes },
    }
}

fn name(backlog: &mut Backlog, ms: u64) -> Option<(String, u64, u64)> {
    let batch = backlog.next_batch(at(ms), true)?;
    let (first, last) = (batch.messages.first()?, batch.messages.last()?);
    Some((batch.device.to_string(), first.0.0, last.0.0))
}

#[test]
fn held_messages_delay_no_others() {
    let mut backlog = Backlog::new(LIMITS);
    let entries = Vec::from_iter((0..101).map(|id| entry(id, "a", 0)));
    entries.iter().for_each(|entry| backlog.add(entry, Packing::Single));
    backlog.delay(&entries[..100], at(50));
    let batch = backlog.next_batch(at(1), true).unwrap();
    assert_eq!(batch.messages, [(MessageId(100), at(0))]);
    assert_eq!(backlog.waiting_beside(&batch, 1_000).len(), 100);
    backlog.remove(&entries[100..]);
    backlog.release(&batch.device, Time::ZERO);
    assert_eq!(name(&mut backlog, 49), None);
    assert_eq!(name(&mut backlog, 50), Some(("a".into(), 0, 63)));
}

#[test]
fn devices_are_served_round_robin_with_one_batch_at_a_time() {
    let mut backlog = Backlog::new(LIMITS);
    let devices = ["a", "b", "c"].into_iter().cycle();
    let entries: Vec<_> = (0..195).zip(devices).map(|(id, device)| entry(id, device, 0)).collect();
    entries.iter().for_each(|entry| backlog.add(entry, Packing::Single));
    let turns: Vec<_> = (0..4).filter_map(|_| name(&mut backlog, 1)).collect();
    assert_eq!(turns, [("a".into(), 0, 189), ("b".into(), 1, 190), ("c".into(), 2, 191)]);
    backlog.remove(&entries[..192]);
    for device in ["b", "a"] {
        backlog.release(&device.parse().unwrap(), Time::ZERO);
    }
    assert_eq!(name(&mut backlog, 2), Some(("a".into(), 192, 192)));
    assert_eq!(name(&mut backlog, 2), Some(("b".into(), 193, 193)));
    assert_eq!(name(&mut backlog, 2), None);
}

#[test]
fn readings_are_batched_until_they_are_many_or_old() {
    let mut backlog = Backlog::new(LIMITS);
    (0..3).for_each(|id| backlog.add(&entry(id, "a", 0), Packing::Batch));
    assert_eq!(name(&mut backlog, 9_999), None);
    backlog.add(&entry(3, "a", 9_000), Packing::Batch);
    assert_eq!(name(&mut backlog, 9_999), Some(("a".into(), 0, 3)));
    let mut backlog = Backlog::new(LIMITS);
    backlog.add(&entry(0, "a", 0), Packing::Batch);
    assert_eq!(name(&mut backlog, 10_000), Some(("a".into(), 0, 0)));
}

/// Messages sent within ten seconds, in steps of 10 ms.
struct Sent {
    behind: u64,
    live: u64,
    /// Maximum time from the arrival of a live message to its batch.
    late_ms: u64,
}

/// Adds one live message per step, next to a lagging device. The node accepts `rate` bodies per
/// step, and a longer batch uses up the following steps.
fn ten_seconds(rate: i64) -> Sent {
    let mut backlog = Backlog::new(LIMITS);
    (0..3_000).for_each(|id| backlog.add(&entry(id, "old", 0), Packing::Single));
    let mut sent = Sent { behind: 0, live: 0, late_ms: 0 };
    let mut room = 0;
    for step in 0..1_000_u64 {
        let now = 100_000 + 10 * step;
        backlog.add(&entry(10_000 + step, "live", now), Packing::Single);
        room = rate + room.min(0);
        while room > 0 {
            let Some(batch) = backlog.next_batch(at(now), true) else { break };
            room -= i64::try_from(batch.messages.len()).unwrap();
            for (id, _) in &batch.messages {
                match id.0.checked_sub(10_000) {
                    None => sent.behind += 1,
                    Some(came) => {
                        sent.live += 1;
                        sent.late_ms = sent.late_ms.max(10 * (step - came));
                    }
                }
                backlog.remove(&[entry(id.0, &batch.device.to_string(), 0)]);
            }
            backlog.release(&batch.device, Time::ZERO);
        }
    }
    sent
}

#[test]
fn lagging_devices_get_their_guaranteed_rate_and_the_spare_capacity() {
    let batch = u64::try_from(LAGGING_BODIES_MAX).unwrap();
    let longest = u64::try_from(LIVE_BODIES_MAX).unwrap();
    let Sent { behind, live, late_ms } = ten_seconds(2);
    assert!(late_ms <= 10 * batch, "a live message waits for two turns at most: {late_ms} ms");
    assert!(live >= 1_000 - batch, "{live}");
    assert!((2_000..=2_000 + longest).contains(&(behind + live)), "nothing idles");
    let Sent { behind, live, .. } = ten_seconds(1);
    assert!(
        (100..=110 + batch).contains(&behind),
        "{behind} in 10 s at 10 a second: its own share"
    );
    assert!((1_000..=1_000 + longest).contains(&(behind + live)));
}

#[test]
fn without_spare_capacity_lagging_devices_get_only_their_guaranteed_rate() {
    let mut backlog = Backlog::new(LIMITS);
    let mut sent = 0;
    (0..400).for_each(|id| backlog.add(&entry(id, "old", 0), Packing::Single));
    for step in 0..2_000_u64 {
        while let Some(batch) = backlog.next_batch(at(100_000 + 10 * step), false) {
            sent += batch.messages.len();
            let entries = batch.messages.iter().map(|(id, _)| entry(id.0, "old", 0));
            backlog.remove(&entries.collect::<Vec<_>>());
            backlog.release(&batch.device, Time::ZERO);
        }
    }
    let saved_up = 10 + LAGGING_BODIES_MAX;
    assert!((200..=200 + saved_up).contains(&sent), "{sent} in 20 seconds at 10 a second");
}

#[test]
fn requeued_messages_are_sent_first_after_their_delay() {
    let mut backlog = Backlog::new(LIMITS);
    let (first, second) = (entry(0, "a", 0), entry(1, "a", 0));
    backlog.add(&first, Packing::Single);
    backlog.add(&second, Packing::Single);
    assert!(backlog.next_batch(at(0), true).is_some());
    backlog.remove(core::slice::from_ref(&first));
    backlog.add(&first, Packing::Single);
    backlog.release(&first.device, at(50));
    assert_eq!(name(&mut backlog, 49), None);
    assert_eq!(name(&mut backlog, 50), Some(("a".into(), 0, 1)));
}

#[test]
fn limits_count_messages_and_bytes_and_statistics_add_up() {
    let bytes = entry(0, "a", 0).bytes();
    let mut backlog = Backlog::new(Limits { count: 2, bytes: 10 * bytes, ..LIMITS });
    for id in 0..2 {
        assert!(backlog.has_room(1, bytes));
        backlog.add(&entry(id, "a", id), Packing::Single);
    }
    assert!(!backlog.has_room(1, bytes), "the limit is two messages");
    let stats = QueueStats { count: 2, bytes: 2 * bytes, devices: 1, oldest: Some(at(0)) };
    assert_eq!(backlog.stats(), stats);
    let backlog = Backlog::new(Limits { bytes: bytes - 1, ..LIMITS });
    assert!(!backlog.has_room(1, bytes));
    let mut backlog = Backlog::new(LIMITS);
    backlog.add(&entry(0, "a", 0), Packing::Single);
    backlog.remove(&[entry(0, "a", 0), entry(1, "a", 0), entry(0, "b", 0)]);
    assert_eq!(backlog.stats(), QueueStats::default());
}

#[test]
fn messages_before_a_clock_step_keep_their_age() {
    let mut backlog = Backlog::new(LIMITS);
    let boot = Entry { received: Time::from_millis(60_000), ..entry(0, "a", 0) };
    backlog.add(&boot, Packing::Single);
    // Ten seconds later the clock is set, and another message arrives.
    let step = i64::try_from(at(10_000).as_millis()).unwrap() - 70_000;
    backlog.add(&entry(1, "b", 10_500), Packing::Single);
    backlog.shift(step, at(11_000));
    assert_eq!(backlog.stats().oldest, Some(at(0)));
    let taken = |batch: ScheduledBatch| batch.messages[0].1;
    assert_eq!(backlog.next_batch(at(11_000), true).map(taken), Some(at(0)));
    assert_eq!(backlog.next_batch(at(11_000), true).map(taken), Some(at(10_500)));
}

#[test]
fn messages_use_up_the_disk_allowance_until_the_next_measurement() {
    let (mut backlog, message) = (Backlog::new(LIMITS), entry(0, "a", 0));
    backlog.set_disk_allowance(message.bytes());
    assert!(backlog.has_room(1, message.bytes()));
    backlog.add(&message, Packing::Single);
    backlog.remove(&[message]);
    assert!(!backlog.has_room(1, 1), "only a later merge frees the space");
    backlog.set_disk_allowance(1);
    assert!(backlog.has_room(1, 1));
}

#[test]
fn only_epcis_events_and_reports_shorten_the_wait_of_a_batch() {
    let device = AccountRef { address: Address::of(KeyId([1; 32])), generation: 1 };
    for (stream, wait) in [("a/epcis", 1_000), ("a/epcis/0000000f", 1_000), ("a/temp", 10_000)] {
        let (mut backlog, stream) = (Backlog::new(LIMITS), StreamName::parse(stream).unwrap());
        let reading = Reading { time: Time::ZERO, content_type: ContentType::JSON, bytes: vec![] };
        let content = Content::Private { device, stream, reading };
        backlog.add(&Entry { content, ..entry(0, "a", 0) }, Packing::Batch);
        assert!(name(&mut backlog, wait - 1).is_none() && name(&mut backlog, wait).is_some());
    }
    let (mut backlog, stream) = (Backlog::new(LIMITS), "a/air#temp".to_owned());
    let (content_type, time, bytes) = (ContentType::TEXT, Time::ZERO, vec![]);
    let content = Content::Reading { stream, content_type, time, bytes };
    backlog.add(&entry(0, "a", 0), Packing::Batch);
    backlog.add(&Entry { content, ..entry(1, "a", 0) }, Packing::Batch);
    assert_eq!(name(&mut backlog, 1_000), Some(("a".into(), 0, 1)));
}

fn bundling() -> Backlog {
    let mut backlog = Backlog::new(LIMITS);
    backlog.allow_bundles();
    backlog
}

fn bundle(backlog: &mut Backlog, ms: u64) -> Vec<u64> {
    backlog.next_bundle(at(ms)).iter().map(|member| member.id.0).collect()
}

#[test]
fn few_readings_leave_at_once_and_many_gather() {
    let mut backlog = bundling();
    for id in 0..4 {
        let one = entry(id, "a", id);
        backlog.add(&one, Packing::Bundle);
        assert_eq!(name(&mut backlog, id), Some(("a".into(), id, id)));
        backlog.remove(std::slice::from_ref(&one));
        backlog.release(&one.device, Time::ZERO);
    }
    for (id, device) in [(4, "b"), (5, "a"), (6, "b")] {
        backlog.add(&entry(id, device, 10), Packing::Bundle);
    }
    backlog.add(&entry(7, "exempt", 10), Packing::Single);
    assert_eq!(name(&mut backlog, 10), Some(("exempt".into(), 7, 7)));
    assert_eq!((name(&mut backlog, 909), bundle(&mut backlog, 909)), (None, vec![]));
    assert_eq!(bundle(&mut backlog, 910), [4, 5, 6]);
    assert!(bundle(&mut backlog, 911).is_empty(), "both devices are sending");
}

#[test]
fn a_flood_leaves_at_once_with_a_share_of_each_device() {
    let mut backlog = bundling();
    (0..2_000).for_each(|id| backlog.add(&entry(id, "flood", 0), Packing::Bundle));
    backlog.add(&entry(2_000, "slow", 0), Packing::Bundle);
    assert_eq!(bundle(&mut backlog, 0), Vec::from_iter((0..511).chain([2_000])));
}

#[test]
fn a_fleet_sends_its_bundles_in_bursts_and_no_reading_waits_longer_than_in_a_small_fleet() {
    for (per_ms, devices) in [(1, 10_000), (2, 30), (30, 2_000)] {
        let mut backlog = bundling();
        let reading = |id: u64| entry(id, &format!("d{}", id * 7 % devices), id / per_ms);
        let mut bursts = BTreeSet::new();
        for ms in (100..=2_000).step_by(100) {
            for id in (ms - 100) * per_ms..ms * per_ms {
                backlog.add(&reading(id), Packing::Bundle);
            }
            while let ids @ [_, ..] = bundle(&mut backlog, ms).as_slice() {
                let sent = Vec::from_iter(ids.iter().copied().map(reading));
                backlog.remove(&sent);
                sent.iter().for_each(|one| backlog.release(&one.device, Time::ZERO));
                bursts.insert(ms);
            }
            let oldest = backlog.stats().oldest.unwrap_or(at(ms));
            assert!(at(ms).since(oldest).as_millis() < 900 && backlog.has_room(3_000, 0));
        }
        assert_eq!(bursts.len(), if per_ms < 30 { 2 } else { 10 });
    }
}

#[test]
fn no_member_overtakes_another_message_of_its_device() {
    let mut backlog = bundling();
    for id in 0..100 {
        let packing = if id == 70 { Packing::Single } else { Packing::Bundle };
        backlog.add(&entry(id, "a", 0), packing);
    }
    assert_eq!(bundle(&mut backlog, 900), Vec::from_iter(0..70));
}

#[test]
fn nothing_gathers_until_bundles_are_allowed() {
    let mut backlog = Backlog::new(LIMITS);
    (0..10).for_each(|id| backlog.add(&entry(id, "a", 0), Packing::Bundle));
    assert!(bundle(&mut backlog, 900).is_empty());
    assert_eq!(name(&mut backlog, 900), Some(("a".into(), 0, 9)));
}

#[test]
fn messages_of_a_clock_that_was_ahead_keep_their_order_and_distances() {
    const DAY: u64 = 86_400_000;
    let now = 10 * DAY;
    let cases = [
        (5, 5),
        // Two runs with different wrong clocks, then a right one, and a wrong one again.
        (40 * DAY, 8 * DAY - 700),
        (400 * DAY, 9 * DAY - 700),
        (400 * DAY + 700, 9 * DAY),
        (9 * DAY, 9 * DAY),
        (400 * DAY, now - 30),
        (400 * DAY + 30, now),
    ];
    let mut backlog = Backlog::new(LIMITS);
    let numbered = (0..).zip(cases);
    let entries = numbered.map(|(id, (stamp, _))| entry(id, &format!("d{}", id % 2), stamp));
    let entries = Vec::from_iter(entries);
    for entry in &entries {
        backlog.add(entry, Packing::Single);
    }
    backlog.end_loading(at(now));
    for (mut entry, (_, expected)) in entries.into_iter().zip(cases) {
        backlog.correct(&mut entry);
        assert_eq!(entry.received, at(expected), "{:?}", entry.id);
    }
}
