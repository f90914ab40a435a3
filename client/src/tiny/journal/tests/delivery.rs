//! Messages and answers: bytes, refusals, sequences and dating.

use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _, NoRoom},
    digest::{BodyId, KeyId},
    keys::{DeviceKey, Scheme, SeedKey},
    market::batch::{self, Chunk},
    tx::SealedBody,
};

use super::{super::*, chip::Chip, world::*};
use crate::{Builder, tiny::REGISTRATION_STREAM};

const APPLIED: Progress = Progress::Applied;
const USED: Progress = Progress::Refused(Refusal::SequenceUsed);

/// A registered sensor with one delivered reading.
fn running() -> World<512, 4> {
    let mut world = World::new(8);
    world.record("a", b"0").unwrap();
    assert_eq!(world.drain(), [APPLIED; 2]);
    world
}

fn record_at(world: &mut World<512, 4>, times_ms: &[u64]) {
    for time_ms in times_ms {
        world.start().record(&text("t", b"1"), Time::from_millis(*time_ms)).unwrap();
    }
}

fn set_time(world: &mut World<512, 4>, counter_ms: u64, now_ms: u64) -> Result<(), JournalError> {
    world.start().set_time(Span::from_millis(counter_ms), Time::from_millis(now_ms))
}

fn times(world: &mut World<512, 4>) -> Vec<u64> {
    world.drain();
    world.network.rows["t"].iter().map(|row| row.0).collect()
}

#[test]
fn journal_and_builder_write_the_same_bytes() {
    let key = DeviceKey::from_seed(Scheme::MlDsa44, &[7; 32]).unwrap();
    let sender = Sender::new(NETWORK, SeedKey::new(Scheme::MlDsa44, &[7; 32]).unwrap());
    let builder = Builder::new(NETWORK, sender.address());
    let mut journal = Journal::open(Chip::<512, 4>::new(4)).unwrap();
    let members = [(ContentType::TEXT, &b""[..]), (ContentType::JSON, b"{\"temp\": 21.4}")];
    let members = members.map(|(content_type, bytes)| {
        let time = Time::from_millis(START_MS + bytes.len() as u64);
        journal.record(&Reading { stream: "a/b", content_type, bytes }, time).unwrap();
        batch::Reading { time, content_type, bytes: bytes.into() }
    });
    let chunk = Chunk::new(members.into()).unwrap().to_bytes();
    let mut out = [0; buffer_bytes(Scheme::MlDsa44, 0, 0)];
    for (sequence, stream, content_type, bytes) in [
        (0, REGISTRATION_STREAM, ContentType::RAW, &[][..]),
        (START_MS + 14, "a/b", ContentType::BATCH, &chunk),
    ] {
        let message = journal.next_message(&sender, &mut out).unwrap().unwrap();
        let draft =
            builder.reading(weft_core::units::Sequence(sequence), stream, content_type, bytes);
        assert_eq!(out[..message.bytes], draft.unwrap().seal(&key).unwrap().to_bytes());
        assert_eq!(message.content_bytes, Reading { stream, content_type, bytes }.content_bytes());
        assert_eq!(journal.handle_answer(&sender, &receipt(message.body, "applied")), Ok(APPLIED));
    }
    assert_eq!(journal.next_message(&sender, &mut out), Ok(None));
}

#[test]
fn only_the_final_receipt_of_the_message_frees_readings() {
    let mut world = running();
    world.record("a", b"1").unwrap();
    let applied = world.send().unwrap().unwrap();
    world.record("a", b"2").unwrap();
    let accepted = br#"{"state":"accepted","messages":["000000000000002a"]}"#;
    assert_eq!(world.answer(accepted), Ok(Progress::Pending(42)));
    assert_eq!(world.answer(&receipt(BodyId([1; 32]), "applied")), Ok(Progress::Unrelated));
    assert_eq!(world.answer(br#"{"status":503,"code":"full"}"#), Err(JournalError::Answer));
    assert_eq!(world.start().status().unwrap().readings, 2);
    assert_eq!(world.send().unwrap().unwrap(), applied, "the message is the same");
    assert_eq!(world.answer(&applied), Ok(APPLIED));
    assert_eq!(world.answer(&applied), Ok(Progress::Unrelated));
    assert_eq!(world.start().status().unwrap().readings, 1);
}

#[test]
fn refused_readings_arrive_when_the_cause_has_passed() {
    for (outcome, refusal, messages) in [
        ("bad_key", Refusal::BadKey, 1),
        ("not_member", Refusal::NotMember, 2),
        ("no_account", Refusal::Rejected, 2),
    ] {
        let mut world = running();
        world.record("a", b"1").unwrap();
        world.network.refusal = Some(outcome);
        assert_eq!(world.exchange(), Ok(Some(Progress::Refused(refusal))));
        world.network.refusal = None;
        assert_eq!(world.drain(), vec![APPLIED; messages], "{outcome}");
        world.assert_arrived(outcome);
    }
}

/// Answers the next message with the status 409, without posting it.
fn refuse(world: &mut World<512, 4>, outcome: &str, next: u64) -> Progress {
    let message = world.start().next_message(&sender(), &mut [0; 4_400]).unwrap().unwrap();
    world.answer(&conflict(message.body, outcome, next)).unwrap()
}

#[test]
fn refused_try_after_a_lost_answer_repeats_no_reading() {
    for (outcome, refusal, messages) in [
        ("bad_signature", Refusal::Rejected, 1),
        ("bad_key", Refusal::BadKey, 1),
        ("not_member", Refusal::NotMember, 2),
        ("no_account", Refusal::Rejected, 2),
        ("of_a_later_version", Refusal::Rejected, 2),
    ] {
        let mut world = running();
        world.record("a", b"1").unwrap();
        world.send().unwrap();
        let flash = world.chip.bytes.clone();
        assert_eq!(refuse(&mut world, outcome, 1 << 50), Progress::Refused(refusal));
        assert_eq!(world.chip.bytes == flash, messages == 1, "{outcome}: only a change is written");
        assert_eq!(world.drain(), vec![APPLIED; messages], "{outcome}");
        world.assert_arrived(outcome);
    }
}

#[test]
fn damaged_registration_is_sent_again() {
    for (outcome, progress, messages) in
        [("bad_signature", Progress::Refused(Refusal::Rejected), 1), ("seq_used", APPLIED, 0)]
    {
        let mut world = World::new(8);
        assert_eq!(refuse(&mut world, outcome, 1), progress);
        assert_eq!(world.drain(), vec![APPLIED; messages], "{outcome}");
    }
}

#[test]
fn used_sequence_continues_at_the_next_one_of_the_gateway() {
    let refused = START_MS + 60_001;
    for (next, expected) in [(1 << 50, 1 << 50), (7, refused + 1)] {
        let mut world = running();
        world.record("a", b"1").unwrap();
        assert_eq!(refuse(&mut world, "seq_used", next), USED);
        assert_eq!(world.drain(), [APPLIED]);
        assert_eq!(world.network.sequences.last(), Some(&expected));
        world.assert_arrived("used sequence");
    }
}

#[test]
fn erased_flash_leaves_pruned_sequences_for_the_next_one_of_the_gateway() {
    let mut world = running();
    world.chip = Chip::new(8);
    assert_eq!(world.drain(), [APPLIED]);
    world.record("a", b"1").unwrap();
    assert_eq!(refuse(&mut world, "pruned", 1 << 50), USED);
    assert_eq!(world.drain(), [APPLIED]);
    assert_eq!(world.network.sequences.last(), Some(&(1 << 50)));
}

#[test]
fn pruned_outcome_counts_only_after_an_applied_message() {
    let mut world = running();
    world.record("a", b"1").unwrap();
    world.send().unwrap();
    world.network.prune();
    assert_eq!(world.drain(), [APPLIED]);
    world.assert_arrived("lost answer");

    // Another program has used the next sequence long ago.
    let next = world.network.sequences.last().unwrap() + 1;
    world.network.sequences.insert(next);
    world.network.prune();
    world.record("a", b"2").unwrap();
    assert_eq!(world.drain(), [USED, APPLIED]);
    world.assert_arrived("foreign sequence");
}

#[test]
fn pruned_outcome_of_a_first_try_frees_nothing() {
    for (tries, expected) in [(1, USED), (2, APPLIED)] {
        let mut world = running();
        world.record("a", b"1").unwrap();
        let (mut journal, mut out) = (world.start(), [0; 4_000]);
        let sent = (0..tries).filter_map(|_| journal.next_message(&sender(), &mut out).unwrap());
        let pruned = receipt(Vec::from_iter(sent)[0].body, "pruned");
        assert_eq!(journal.handle_answer(&sender(), &pruned), Ok(expected));
    }
}

#[test]
fn erased_flash_continues_the_account() {
    let mut world = running();
    world.chip = Chip::new(8);
    world.record("a", b"1").unwrap();
    assert_eq!(world.drain(), [APPLIED; 2]);
    world.assert_arrived("with a clock");

    // The clock is set back, so the first sequence is a used one.
    world.chip = Chip::new(8);
    let now_ms = world.now_ms;
    record_at(&mut world, &[now_ms]);
    assert_eq!(world.drain(), [APPLIED, USED, APPLIED]);

    world.chip = Chip::new(8);
    record_at(&mut world, &[0]);
    assert_eq!(world.drain(), [APPLIED; 2]);
    assert_eq!(world.network.sequences.range(1 << 32..1 << 40).count(), 1);
    assert_eq!(times(&mut world), [now_ms, 0]);
}

#[test]
fn equal_readings_without_a_time_arrive_after_each_erasure() {
    let mut world = running();
    for _ in 0..3 {
        world.chip = Chip::new(8);
        record_at(&mut world, &[0]);
        let next = world.network.sequences.last().unwrap() + 1;
        let accepted = r#"{"state":"accepted","messages":["0000000000000007"],"next_sequence":"#;
        let answer = world.answer(format!("{accepted}{next}}}").as_bytes());
        assert_eq!((answer, world.drain()), (Ok(Progress::Pending(7)), [APPLIED; 2].into()));
    }
    assert_eq!(times(&mut world), [0; 3]);
}

#[test]
fn replaced_key_sends_no_registration_and_fits_the_same_buffer() {
    let account = Address::of(KeyId([9; 32]));
    let (sender, stream) = (sender().for_account(account), "s".repeat(64));
    let mut journal = Journal::open(Chip::<4096, 4>::new(4)).unwrap();
    (0..4).for_each(|_| journal.record(&text(&stream, &[b'1'; 500]), Time::ZERO).unwrap());
    let mut out = [0; buffer_bytes(Scheme::MlDsa44, 3, 500)];
    let (expected, actual) = (out.len(), out.len() - 1);
    assert_eq!(journal.next_message(&sender, &mut out).unwrap().unwrap().bytes, expected);
    let body = SealedBody::from_bytes(&out).unwrap().body;
    assert_eq!((body.issuer, body.signer), (account, Some(KeyId([5; 32]))));
    let short = journal.next_message(&sender, &mut out[..actual]);
    assert_eq!(short, Err(SealError::Room(NoRoom { expected, actual }).into()));
}

#[test]
fn no_message_exceeds_the_limits_of_a_gateway() {
    for (count, bytes, first) in [(257, 0, 256), (14, READING_BYTES_MAX, 13)] {
        let mut world = World::<4096, 4>::new(10);
        world.buffer_bytes = 4 * MESSAGE_BYTES_MAX;
        world.drain();
        let mut journal = world.start();
        (0..count).for_each(|_| journal.record(&text("t", &vec![1; bytes]), Time::ZERO).unwrap());
        world.sent_bytes = 0;
        world.send().unwrap();
        assert!(world.sent_bytes <= MESSAGE_BYTES_MAX);
        assert_eq!(world.network.rows["t"].len(), first);
    }
}

#[test]
fn each_of_many_streams_gets_one_message() {
    let mut world = World::<4096, 4>::new(4);
    world.drain();
    (0..68).for_each(|index| world.record(&format!("s{}", index * 7 % 34), b"1").unwrap());
    world.exchange().unwrap();
    assert_eq!(world.start().status().unwrap().readings, 66);
    assert_eq!(world.drain().len(), 33);
    world.assert_arrived("34 streams");
}

#[test]
fn counter_values_since_the_last_start_become_times() {
    let mut world = running();
    record_at(&mut world, &[9_000, 1_000, 0, 2_000]);
    set_time(&mut world, 5_000, START_MS).unwrap();
    record_at(&mut world, &[500]);
    set_time(&mut world, 600, START_MS + 1_000).unwrap();
    record_at(&mut world, &[START_MS + 2_000]);
    set_time(&mut world, 9_000, START_MS + 9_000).unwrap();
    record_at(&mut world, &[800]);
    set_time(&mut world, 700, START_MS + 20_000).unwrap();
    let dated = [START_MS - 4_000, 0, START_MS - 3_000, START_MS + 900, START_MS + 2_000];
    assert_eq!(times(&mut world), [&[9_000][..], &dated, &[800]].concat());
}

#[test]
fn dating_changes_no_message_that_was_sent() {
    let mut world = running();
    record_at(&mut world, &[1_000]);
    world.send().unwrap();
    for counter_ms in [2_000, 3_000, 4_000] {
        record_at(&mut world, &[counter_ms]);
        set_time(&mut world, counter_ms, START_MS + counter_ms).unwrap();
    }
    record_at(&mut world, &[5_000]);
    assert_eq!(set_time(&mut world, 5_000, START_MS), Err(JournalError::Full));
    assert_eq!(set_time(&mut world, 5_000, 1_760_000_000), Err(JournalError::Time(1_760_000_000)));
    assert_eq!(set_time(&mut world, START_MS, START_MS), Err(JournalError::Time(START_MS)));
    let dated = [START_MS + 2_000, START_MS + 3_000, START_MS + 4_000];
    assert_eq!(times(&mut world), [&[1_000][..], &dated, &[START_MS + 5_000]].concat());
    record_at(&mut world, &[6_000]);
    assert_eq!(set_time(&mut world, 6_000, START_MS), Ok(()));
}
