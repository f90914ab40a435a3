//! Flash of the journal: wear, limits, the stored format, and damage beyond one bit.

use std::assert_matches;

use weft_core::keys::Scheme;

use super::{super::*, chip::Chip, world::*};

/// Returns the erasures and the sent bytes of `count` readings, with a start before each call.
fn measure<const UNIT: usize>(count: usize, batch: usize) -> (usize, usize) {
    let mut world = World::<4096, UNIT>::new(4);
    world.drain();
    (world.sent_bytes, world.chip.erasures) = (0, 0);
    for index in 1..=count {
        world.record("hall/temp", b"21.4").unwrap();
        if index % batch == 0 {
            assert_eq!(world.exchange(), Ok(Some(Progress::Applied)));
        }
    }
    (world.chip.erasures, world.sent_bytes)
}

#[test]
fn batch_of_96_readings_meets_the_targets_of_wear_and_bytes() {
    let (erasures, bytes) = measure::<4>(960, 96);
    assert_eq!((erasures, bytes), (4, 10 * 4_262));
    assert!(bytes <= 960 * (4 + 45));
    if is_full_campaign() {
        let wear = [measure::<4>(10_000, 96), measure::<4>(10_000, 1), measure::<32>(10_000, 96)];
        assert_eq!(wear.map(|measured| measured.0), [40, 118, 81]);
    }
}

#[test]
fn full_journal_refuses_readings_and_still_delivers() {
    let mut world = World::<256, 4>::new(4);
    assert_eq!(world.start().status().unwrap().free_bytes, 2 * 224);
    (0..26).for_each(|_| world.record("a", b"21.4").unwrap());
    assert_eq!(world.record("a", b"21.4"), Err(JournalError::Full));
    let full = Status { readings: 26, free_bytes: 0, damaged_bytes: 0 };
    assert_eq!(world.start().status(), Ok(full));
    world.network.refusal = Some("bad_key");
    (0..40).for_each(|_| assert!(world.exchange().unwrap().is_some()));
    assert_eq!(world.record("a", b"21.4"), Err(JournalError::Full));
    world.network.refusal = None;
    world.drain();
    (0..26).for_each(|_| world.record("a", b"21.5").unwrap());
    world.drain();
    world.assert_arrived("twice full");
}

#[test]
fn invalid_reading_is_refused_and_writes_nothing() {
    let mut world = World::<256, 4>::new(4);
    let too_long = JournalError::TooLong { limit: 136, actual: 137 };
    assert_eq!(world.record("a", &[1; 137]), Err(too_long));
    for stream in ["", "a\nb", &"x".repeat(65)] {
        assert_matches!(world.record(stream, b"1"), Err(JournalError::Seal(_)), "{stream:?}");
    }
    let batch = Reading { content_type: ContentType::BATCH, ..text("a", b"1") };
    assert_eq!(world.start().record(&batch, Time::ZERO), Err(JournalError::ContentType(65_001)));
    let late = world.start().record(&text("a", b"1"), Time::from_millis(1 << 48));
    assert_eq!(late, Err(JournalError::Time(1 << 48)));
    let mut out = [0; buffer_bytes(Scheme::MlDsa44, 0, 0) - 1];
    let short = world.start().next_message(&sender(), &mut out);
    assert_matches!(short, Err(JournalError::Seal(SealError::Room(_))));
    assert_eq!(world.chip.erasures, 0);
    assert_eq!(world.record("a", &[1; 136]), Ok(()));
}

#[test]
fn other_geometry_is_refused() {
    let unsupported = |result| matches!(result, Err(JournalError::Geometry(_)));
    assert!(unsupported(Journal::open(Chip::<256, 4>::new(3)).map(|_| ())));
    assert!(unsupported(Journal::open(Chip::<256, 64>::new(4)).map(|_| ())));
    assert!(unsupported(Journal::open(Chip::<264, 8>::new(4)).map(|_| ())));
    assert_eq!(Chip::<128, 4>::new(9).geometry(), Geometry::new(4, 256, 4));

    let mut world = World::<256, 4>::new(8);
    world.record("a", b"1").unwrap();
    let (mut longer, mut larger) = (Chip::<256, 4>::new(9), Chip::<512, 4>::new(4));
    longer.bytes[..2048].copy_from_slice(&world.chip.bytes);
    larger.bytes.copy_from_slice(&world.chip.bytes);
    assert_eq!(Journal::open(longer).unwrap_err(), JournalError::Format);
    assert_eq!(Journal::open(larger).unwrap_err(), JournalError::Format);
}

#[test]
fn foreign_content_counts_as_empty() {
    for byte in [0x00, 0x5a] {
        let mut world = World::<256, 4>::new(4);
        world.chip.bytes.fill(byte);
        world.record("a", b"1").unwrap();
        world.drain();
        world.assert_arrived("foreign content");
    }
}

#[test]
fn write_that_the_flash_does_not_keep_is_an_error() {
    /// Worn flash, whose writes report success and change nothing.
    struct Worn;

    impl JournalFlash for Worn {
        fn geometry(&self) -> Geometry {
            Geometry::new(4, 256, 4)
        }

        fn read(&mut self, _: u32, bytes: &mut [u8]) -> Result<(), JournalError> {
            bytes.fill(0xff);
            Ok(())
        }

        fn write(&mut self, _: u32, _: &[u8]) -> Result<(), JournalError> {
            Ok(())
        }

        fn erase(&mut self, _: u32) -> Result<(), JournalError> {
            Ok(())
        }
    }

    let result = Journal::open(Worn).unwrap().record(&text("a", b"1"), Time::ZERO);
    assert_eq!(result, Err(JournalError::Flash));
}

/// A journal with each kind of record: a dating, and a round whose first stream is delivered.
fn sample() -> World<256, 4> {
    let mut world = World::new(4);
    world.record("hall/humidity", b"44").unwrap();
    world.record("hall/temp", b"21.4 degrees").unwrap();
    world.record("hall/temp", b"21.5").unwrap();
    world.start().record(&text("wind", b"3"), Time::from_millis(1_000)).unwrap();
    world.start().set_time(Span::from_millis(3_000), Time::from_millis(START_MS)).unwrap();
    world.recorded.insert("wind".into(), vec![(START_MS - 2_000, b"3".into())]);
    (0..2).for_each(|_| assert_eq!(world.exchange(), Ok(Some(Progress::Applied))));
    world
}

fn frozen(lines: &str) -> Vec<u8> {
    let mut bytes = vec![0xff; 1024];
    for line in lines.lines() {
        let (offset, cell) = line.split_once(' ').unwrap();
        let cell = u128::from_str_radix(cell, 16).unwrap().to_be_bytes();
        bytes[offset.parse().unwrap()..][..16].copy_from_slice(&cell);
    }
    bytes
}

/// The sample has a known time, a dating with a rate, and a spread one.
#[test]
fn format_2_is_frozen() {
    let mut world = World::<256, 4>::new(4);
    let mut journal = world.start();
    journal.set_time(Span::from_millis(1_000), Time::from_millis(START_MS)).unwrap();
    for counter_ms in [9_000, 4_000, 2_000] {
        journal.record(&text("t", b"1"), Time::from_millis(counter_ms)).unwrap();
    }
    journal.set_time(Span::from_millis(4_000), Time::from_millis(START_MS + 14_000)).unwrap();
    assert!(world.chip.bytes == frozen(include_str!("format-2.txt")), "other bytes are written");
    world.drain();
    let times = Vec::from_iter(world.network.rows["t"].iter().map(|row| row.0 - START_MS));
    assert_eq!(times, [7_000, 8_750, 12_250]);
}

/// A message in flight must keep its id over an update of the firmware, so the id is frozen too.
#[test]
fn format_1_opens_with_the_same_message() {
    let mut world = sample();
    world.chip.bytes = frozen(include_str!("format-1.txt"));
    let receipt = String::from_utf8(world.send().unwrap().unwrap()).unwrap();
    let body = "683e616e57599be628f72f1287fc3534106c37a015b224fe74946bd5b6d3420c";
    assert!(receipt.contains(body), "{receipt}");
    world.drain();
    world.assert_arrived("format 1");
}

#[test]
fn destroyed_cell_loses_at_most_its_own_reading() {
    let mut world = sample();
    world.send().unwrap();
    let rows = |rows: &Rows| Vec::from_iter(rows.values().flatten().cloned());
    let (mut lost, mut renamed) = (0, 0);
    for offset in (0..1024).step_by(16) {
        let mut world = world.clone();
        world.chip.bytes[offset + 3] ^= 0x11;
        world.record("door", b"open").unwrap();
        let damaged_bytes = world.start().status().unwrap().damaged_bytes;
        world.drain();
        let mut missing = rows(&world.recorded);
        let arrived = rows(&world.network.rows);
        missing.retain(|row| !arrived.iter().any(|it| it.1 == row.1));
        assert!(missing.len() <= usize::from(damaged_bytes > 0), "offset {offset}: {missing:?}");
        lost += missing.len();
        renamed += usize::from(world.network.rows.contains_key(UNKNOWN_STREAM));
    }
    assert_eq!((lost, renamed), (1, 4));
}

#[test]
fn reading_after_the_loss_of_its_pages_is_delivered() {
    let mut world = sample();
    world.drain();
    world.chip.bytes[512..].fill(0xff);
    world.record("door", b"open").unwrap();
    world.drain();
    world.assert_arrived("erased readings");
}
