//! A seller that has lost chunks finds their readings by the batches on the ledger.

use proptest::{collection::vec, prelude::*};
use weft_core::{
    market::batch::{SealLevel, SealedBatch},
    time::Time,
};
use weft_trade::sell::LostChunks;

/// The batches of blinded chunks with readings at these times.
fn batches(chunks: &[Vec<u64>]) -> Vec<SealedBatch> {
    let batch = |(chunk, times): (u64, &Vec<u64>)| SealedBatch {
        level: SealLevel::Gateway,
        chunk,
        first: Time::from_millis(*times.iter().min().unwrap()),
        last: Time::from_millis(*times.iter().max().unwrap()),
        count: u16::try_from(times.len() + 1).unwrap(),
        plain_root: [0; 32],
        ciphertext: [0; 32],
        key_commitment: [0; 32],
    };
    (0..).zip(chunks).map(batch).collect()
}

/// The number of readings at `times` that count as sold.
fn count_sold(lost: &LostChunks, times: &[u64]) -> Option<usize> {
    let mut search = lost.search_end();
    times.iter().position(|ms| search.is_end(Time::from_millis(*ms))).map(|at| at + 1)
}

proptest! {
    /// Few times in any order, so that many are equal.
    #[test]
    fn a_source_continues_after_exactly_the_lost_readings(
        chunks in vec(vec(0..4_u64, 1..5), 1..20),
        unsold in vec(0..6_u64, 0..9),
        stored in any::<prop::sample::Index>(),
    ) {
        let stored = stored.index(chunks.len());
        let lost = LostChunks::new(stored as u64, batches(&chunks));
        let sold = chunks[stored..].concat();
        prop_assert!(lost.is_complete());
        prop_assert!(sold.iter().all(|ms| lost.may_contain(Time::from_millis(*ms))));
        prop_assert_eq!(count_sold(&lost, &[&sold[..], &unsold].concat()), Some(sold.len()));
    }

    #[test]
    fn the_newest_batches_suffice_for_a_source_in_the_order_of_time(
        sizes in vec(1..5_u64, 1..200),
        pruned in any::<prop::sample::Index>(),
    ) {
        let mut clock = 0..;
        let chunks = sizes.iter().map(|size| (0..*size).flat_map(|_| clock.next()).collect());
        let chunks: Vec<Vec<u64>> = chunks.collect();
        let lost = LostChunks::new(0, batches(&chunks).split_off(pruned.index(chunks.len())));
        let sold = chunks.concat().len();
        let source = Vec::from_iter(0..sold as u64 + 3);
        prop_assert_eq!(count_sold(&lost, &source), Some(sold));
        for (at, ms) in source.into_iter().enumerate() {
            prop_assert_eq!(lost.may_contain(Time::from_millis(ms)), at < sold);
        }
    }
}

#[test]
fn a_source_that_lacks_a_lost_reading_has_no_exact_end() {
    let lost = LostChunks::new(0, batches(&[vec![1, 2], vec![3, 4]]));
    assert_eq!(count_sold(&lost, &[1, 3, 4, 5]), None);
    assert_eq!(lost.until(), Some(Time::from_millis(4)));
}
