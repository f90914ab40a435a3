//! Power cuts, flipped bits and lost answers: each reading arrives once, with its time.

use proptest::{prelude::*, test_runner::RngAlgorithm, test_runner::TestRng};

use super::{super::*, chip::Wear, world::*};

const STREAMS: [&str; 3] = ["hall/temperature/north", "door", "hall/humidity"];

/// One step of a life that uses each page of a small flash more than once.
fn step<const UNIT: usize>(world: &mut World<256, UNIT>, index: usize) -> Result<(), JournalError> {
    match index % 5 {
        0 | 1 => world.record(STREAMS[index % 2], &b"21.4 and a longer text"[..4 + index % 3 * 9]),
        _ => world.exchange().map(|_| ()),
    }
}

/// Cuts the power at each byte of a step, and then again at each of `second` later bytes.
fn cut_at_each_byte<const UNIT: usize>(world: &World<256, UNIT>, index: usize, second: usize) {
    for power in 0.. {
        let mut cut = world.clone();
        cut.chip.power = power;
        if step(&mut cut, index).is_ok() {
            break;
        }
        for again in (0..second).chain([usize::MAX]) {
            let mut cut = cut.clone();
            cut.chip.power = again;
            let _ = step(&mut cut, index).and_then(|()| cut.record("door", b"open"));
            cut.drain();
            cut.assert_arrived(&format!("step {index}, cuts after {power} and {again} bytes"));
        }
    }
}

/// Cuts the first `steps` steps, and the step that first erases a used page of each log.
fn cut_steps<const UNIT: usize>(steps: usize, second: usize) {
    let mut world = World::<256, UNIT>::new(6);
    // Pages that each log can erase until an erasure destroys records.
    let (mut index, mut unused) = (0, [2, 4]);
    while index < steps || unused.iter().any(|pages| *pages >= 0) {
        let mut before = world.clone();
        step(&mut world, index).unwrap();
        let has_erased = world.chip.erasures > before.chip.erasures;
        let pages = &mut unused[usize::from(index % 5 < 2)];
        *pages -= i32::from(has_erased);
        if index < steps || (has_erased && *pages == -1) {
            for has_ecc in [false, true] {
                before.chip.has_ecc = has_ecc;
                cut_at_each_byte(&before, index, second);
            }
        }
        index += 1;
    }
}

#[test]
fn no_power_cut_loses_or_repeats_a_reading() {
    cut_steps::<4>(5, 0);
    if is_full_campaign() {
        cut_steps::<1>(80, 0);
        cut_steps::<32>(40, 0);
        cut_steps::<4>(0, 48);
    }
}

/// Flips bits of a flash with a half delivered round, whose last answer was lost.
fn flip_bits(stride: usize) {
    let mut world = World::<256, 4>::new(4);
    (0..42).for_each(|index| step(&mut world, index).unwrap());
    assert_eq!(world.exchange(), Ok(Some(Progress::Applied)));
    assert!(world.send().unwrap().is_some());
    for bit in (0..8 * world.chip.bytes.len()).step_by(stride) {
        let mut world = world.clone();
        world.chip.flip(bit);
        world.record("door", b"open").unwrap();
        assert_eq!(world.drain(), [Progress::Applied; 2], "bit {bit}");
        world.assert_arrived(&format!("bit {bit}"));
    }
}

#[test]
fn no_flipped_bit_loses_or_repeats_a_reading() {
    flip_bits(if is_full_campaign() { 1 } else { 61 });
}

#[test]
fn power_that_fails_in_each_write_fills_neither_log() {
    let mut world = World::<256, 4>::new(4);
    world.record("door", b"open").unwrap();
    world.exchange().unwrap();
    let receipt = world.send().unwrap().unwrap();
    // A new page takes 36 units of power before its first record.
    let cut = |world: &mut World<256, 4>, call: &dyn Fn(&mut World<256, 4>) -> bool| {
        let mut longer = world.clone();
        longer.chip.power = 36 + 5;
        if call(&mut longer) {
            world.chip.power = 5;
            assert!(!call(world));
        } else {
            *world = longer;
        }
    };
    (0..50).for_each(|_| cut(&mut world, &|it| it.answer(&receipt).is_ok()));
    assert!(world.chip.erasures >= 5, "the second page of states began again");
    assert_eq!(world.drain(), [Progress::Applied]);
    for _ in 0..50 {
        world.chip.power = usize::MAX;
        let result = world.clone().record("door", b"shut");
        assert_eq!(result, Ok(()), "incomplete records have filled the journal");
        cut(&mut world, &|it| it.record("door", b"shut").is_ok());
    }
    assert!(world.chip.erasures >= 8, "the pages of readings were used again");
    world.drain();
    world.assert_arrived("after 100 cuts");
}

/// Uses each page several times, and returns the highest count of worn pages.
fn live_with<const UNIT: usize>(worn: std::ops::Range<usize>, wear: Wear) -> u32 {
    let case = format!("{wear:?} at {worn:?}");
    let mut world = World::<256, UNIT>::new(6);
    world.chip.wear = Some((worn, wear));
    let mut worn_pages = 0;
    for _ in 0..16 {
        (0..3).for_each(|_| world.record("door", b"ajar by 5 cm").expect(&case));
        world.drain();
        worn_pages = worn_pages.max(world.start().worn_pages().unwrap());
    }
    world.assert_arrived(&case);
    worn_pages
}

const CELL_WEAR: [Wear; 4] =
    [Wear::StuckAt(0), Wear::StuckAt(0xff), Wear::WriteFails, Wear::ReadFails];

#[test]
fn worn_cell_in_any_page_loses_no_reading() {
    for cell in (0..6 * 16).step_by(if is_full_campaign() { 1 } else { 17 }) {
        let worn = 16 * cell + 12..16 * cell + 16;
        for wear in CELL_WEAR {
            assert_eq!(live_with::<4>(worn.clone(), wear), u32::from(cell % 16 < 2));
            live_with::<32>(worn.clone(), wear);
        }
    }
}

#[test]
fn worn_page_loses_no_reading_and_is_reported() {
    for wear in CELL_WEAR.into_iter().chain([Wear::EraseFails]) {
        for page in [0, 1, 2, 5] {
            assert_eq!(live_with::<4>(256 * page..256 * (page + 1), wear), 1, "{wear:?}");
            live_with::<4>(256 * page + 32..256 * (page + 1), wear);
        }
    }
}

#[test]
fn no_power_cut_harms_a_borrowed_page() {
    let mut world = World::<256, 4>::new(6);
    world.chip.has_ecc = true;
    for index in 0..110 {
        if index == 30 {
            world.chip.wear = Some((0..256, Wear::EraseFails));
        }
        let before = world.clone();
        step(&mut world, index).unwrap();
        if index >= 30 && index % 5 >= 2 && world.chip.erasures > before.chip.erasures {
            cut_at_each_byte(&before, index, 0);
        }
    }
    assert_eq!(world.start().worn_pages(), Ok(1));
}

#[test]
fn unreadable_word_costs_its_own_reading_and_is_reported() {
    let mut world = World::<256, 4>::new(4);
    (0..3).for_each(|_| world.record("door", b"open").unwrap());
    world.chip.unreadable.insert(2 * 16 + 4);
    world.recorded.get_mut("door").unwrap().remove(1);
    assert_eq!(world.start().status().unwrap().damaged_bytes, 16);
    world.drain();
    world.assert_arrived("unreadable word");
}

#[test]
fn fault_of_the_bus_is_not_taken_for_damage() {
    let mut world = World::<256, 4>::new(4);
    (0..7).for_each(|index| step(&mut world, index).unwrap());
    world.chip.reads = 0;
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &[1; 32]);
    let mut healthy = world.clone();
    healthy.send().unwrap();
    for first in 1..=healthy.chip.reads {
        for (length, percent) in [(1, 100), (4, 100), (99, 100), (99, 50), (999, 10)] {
            let mut world = world.clone();
            world.chip.failing_reads =
                (first..first + length).filter(|_| random.next_u32() % 100 < percent).collect();
            let out = &mut [0; 4_400];
            let sent =
                Journal::open(&mut world.chip).and_then(|mut it| it.next_message(&sender(), out));
            world.chip.failing_reads.clear();
            if let Ok(Some(message)) = sent {
                world.network.post(&out[..message.bytes], message.body);
            }
            world.drain();
            world.assert_arrived(&format!("{percent} % of {length} reads from {first}"));
        }
    }
}

/// Records `count` readings under random faults. The link is down for `offline` readings.
fn campaign<const PAGE: usize>(seed: [u8; 32], pages: usize, count: usize, offline: usize) {
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
    let mut below = |limit: usize| random.next_u32() as usize % limit;
    let mut world = World::<PAGE, 8>::new(pages);
    let (mut recorded, mut late) = (0, Vec::new());
    let outage = count / 5..count / 5 + offline;
    while recorded < count {
        world.chip.power = if below(8) == 0 { below(100) } else { usize::MAX };
        if below(10) == 0 {
            world.chip.flip(below(8 * pages * PAGE));
        }
        let content = format!("{recorded:0width$}", width = [4, 4, 4, 30][below(4)]);
        match world.record(STREAMS[below(3)], content.as_bytes()) {
            Ok(()) => recorded += 1,
            Err(error) => assert_eq!(error, JournalError::Flash),
        }
        if outage.contains(&recorded) || below(8) > 0 {
            continue;
        }
        // A lost answer ends the contact, and may arrive at a later one.
        while let Ok(Some(receipt)) = world.send() {
            let answer =
                if below(5) == 0 { std::mem::replace(&mut late, receipt) } else { receipt };
            if world.answer(&answer) != Ok(Progress::Applied) {
                break;
            }
        }
    }
    assert!(world.drain().iter().all(|progress| *progress == Progress::Applied));
    world.assert_arrived("campaign");
    assert!(world.chip.erasures > pages, "the log has wrapped around");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2, max_shrink_iters: 0, ..Default::default() })]

    #[test]
    fn readings_arrive_once_under_random_faults(seed: [u8; 32]) {
        campaign::<512>(seed, 24, 300, 50);
        if is_full_campaign() {
            // At one reading in two minutes, a week has 5,040 readings.
            campaign::<4096>(seed, 64, 10_000, 5_040);
        }
    }
}
