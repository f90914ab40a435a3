//! Sequence counter in flash: reserves sequences before a body with one of them is sent.
//!
//! Two records are written alternately. Each contains the limit of the sequences in use. A power
//! cut during a write damages one record and leaves the other. After a start, the counter continues
//! at the highest written limit. Reserved sequences that were not used remain unused, which the
//! ledger allows (docs/spec/ledger.md).
//!
//! An interrupted write looks like a record that was damaged after its use. So the counter assumes
//! that an unreadable record had the highest possible limit, [`RESERVED`] above that of the other.
//!
//! ```text
//! record   limit 8, little-endian | first 8 bytes of H("weft.con", limit)
//! ```
//!
//! Invariant: each sequence is returned at most once, and only below a limit that is stored in
//! flash. Each returned sequence is also less than [`RESERVED`] above the other limit.
//!
//! Left out on purpose: wear levelling. [`RESERVED`] bodies cost one write, and so does the first
//! body after each start. A device that starts for each reading needs the journal instead.

use weft_core::{
    digest::{Domain, digest},
    units::Sequence,
};

/// Length of a record, in bytes.
pub const RECORD_BYTES: usize = 16;
/// Number of records. Each needs a page of its own, so that erasing one leaves the other.
pub const SLOTS: usize = 2;
/// Limit before any sequence is reserved. Sequence 0 belongs to the registration.
const FIRST: u64 = 1;
/// Number of sequences that one write reserves.
pub const RESERVED: u64 = 256;

/// Storage for two records that survives a power cut.
pub trait Flash {
    /// Reads the record in `slot`, 0 or 1. A record that was never written reads as all 0x00 or
    /// 0xff.
    fn read(&mut self, slot: usize) -> Result<[u8; RECORD_BYTES], FlashError>;

    /// Erases and writes the record in `slot`. Returns once the record survives a power cut.
    fn write(&mut self, slot: usize, record: &[u8; RECORD_BYTES]) -> Result<(), FlashError>;
}

/// Error of a sequence that cannot be reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FlashError {
    /// The driver failed.
    #[error("the flash did not read or write; try again, or replace the part")]
    Device,
    /// Both records are damaged. Continuing could repeat a sequence.
    #[error("both records of the sequence are damaged; give the device a new seed and erase them")]
    Damaged,
    /// All sequences are used.
    #[error("this account has used all its transaction numbers; give the device a new seed")]
    Used,
}

/// Sequence counter, which starts at 1. Sequence 0 belongs to the registration.
#[derive(Debug)]
pub struct Sequences<F> {
    flash: F,
    next: u64,
    /// Highest limit in flash.
    limit: u64,
    /// Slot of the next record: never the one that contains the current limit.
    slot: usize,
}

impl<F: Flash> Sequences<F> {
    /// Continues at `next`, unless the counter is higher.
    pub fn skip_to(&mut self, next: Sequence) {
        self.next = self.next.max(next.0);
    }

    /// Reads the next sequence from flash.
    pub fn open(mut flash: F) -> Result<Self, FlashError> {
        let found = [Found::of(flash.read(0)?), Found::of(flash.read(1)?)];
        let (limit, slot, skipped) = match found {
            [Found::Limit(first), Found::Limit(second)] if second > first => (second, 0, 0),
            [Found::Limit(first), Found::Limit(_)] => (first, 1, 0),
            [Found::Limit(first), _] => (first, 1, RESERVED),
            [_, Found::Limit(second)] => (second, 0, RESERVED),
            // The first record is written to slot 0: no body was sent yet.
            [Found::Erased | Found::Begun, Found::Erased] => {
                let record = record(FIRST);
                flash.write(0, &record)?;
                flash.write(1, &record)?;
                (FIRST, 0, 0)
            }
            // Any other damaged record may have contained a limit.
            _ => return Err(FlashError::Damaged),
        };
        Ok(Self { flash, next: limit.saturating_add(skipped), limit, slot })
    }

    /// Returns the next sequence. Reserves further ones in flash if none is left.
    pub fn take(&mut self) -> Result<Sequence, FlashError> {
        if self.next >= self.limit {
            self.reserve()?;
        }
        let taken = Sequence(self.next);
        self.next += 1;
        Ok(taken)
    }

    fn reserve(&mut self) -> Result<(), FlashError> {
        let limit = self.next.saturating_add(RESERVED).min(Sequence::LIMIT);
        if limit <= self.next {
            return Err(FlashError::Used);
        }
        // After a skip, both records move, because either must be enough for the next start.
        if self.next > self.limit {
            self.write(self.next)?;
        }
        self.write(limit)
    }

    fn write(&mut self, limit: u64) -> Result<(), FlashError> {
        self.flash.write(self.slot, &record(limit))?;
        self.limit = limit;
        self.slot = 1 - self.slot;
        Ok(())
    }
}

/// Content of a slot.
enum Found {
    Erased,
    /// Beginning of the very first record, as a power cut leaves it.
    Begun,
    Damaged,
    Limit(u64),
}

impl Found {
    fn of(bytes: [u8; RECORD_BYTES]) -> Self {
        let first = record(FIRST);
        let written = bytes.iter().zip(first).take_while(|(byte, first)| *byte == first).count();
        let rest = bytes.get(written..).unwrap_or_default();
        let is_rest_erased = [0, 0xff].iter().any(|erased| rest.iter().all(|byte| byte == erased));
        if bytes == [0; RECORD_BYTES] || bytes == [0xff; RECORD_BYTES] {
            return Self::Erased;
        }
        if bytes != first && is_rest_erased {
            return Self::Begun;
        }
        let [a, b, c, d, e, f, g, h, ..] = bytes;
        let limit = u64::from_le_bytes([a, b, c, d, e, f, g, h]);
        if bytes == record(limit) { Self::Limit(limit) } else { Self::Damaged }
    }
}

fn record(limit: u64) -> [u8; RECORD_BYTES] {
    let [a, b, c, d, e, f, g, h] = limit.to_le_bytes();
    let [i, j, k, l, m, n, o, p, ..] = digest(Domain::Content, &limit.to_le_bytes());
    [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p]
}

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, rc::Rc};

    use super::*;

    /// Flash pages that lose power after `power` written bytes.
    #[derive(Clone, Debug)]
    struct Pages(Rc<RefCell<(Vec<[u8; RECORD_BYTES]>, usize)>>);

    impl Pages {
        fn with_power(pages: Vec<[u8; RECORD_BYTES]>, bytes: usize) -> Self {
            Self(Rc::new(RefCell::new((pages, bytes))))
        }

        fn kept(&self) -> Vec<[u8; RECORD_BYTES]> {
            self.0.borrow().0.clone()
        }
    }

    impl Flash for Pages {
        fn read(&mut self, slot: usize) -> Result<[u8; RECORD_BYTES], FlashError> {
            Ok(self.0.borrow().0[slot])
        }

        fn write(&mut self, slot: usize, record: &[u8; RECORD_BYTES]) -> Result<(), FlashError> {
            let (pages, power) = &mut *self.0.borrow_mut();
            if *power == 0 {
                return Err(FlashError::Device);
            }
            // A page is erased whole, then filled from the front.
            pages[slot] = [0xff; RECORD_BYTES];
            let written = RECORD_BYTES.min(*power - 1);
            pages[slot][..written].copy_from_slice(&record[..written]);
            *power -= written + 1;
            if written < RECORD_BYTES { Err(FlashError::Device) } else { Ok(()) }
        }
    }

    /// Starts the counter and takes sequences until the power is cut or `most` are taken.
    fn run(pages: &Pages, most: usize) -> Vec<u64> {
        let Ok(mut sequences) = Sequences::open(pages.clone()) else { return Vec::new() };
        (0..most).map_while(|_| sequences.take().ok()).map(|taken| taken.0).collect()
    }

    #[test]
    fn no_power_cut_repeats_a_sequence() {
        // A write costs 17 units: the erasure and each byte. There are two power cuts: one at each
        // position of the first six writes, and one at each position of the three writes that
        // follow.
        for first in 0..=6 * 17 {
            let pages = Pages::with_power(vec![[0xff; RECORD_BYTES]; SLOTS], first);
            let before = run(&pages, 900);
            for second in 0..=3 * 17 {
                let pages = Pages::with_power(pages.kept(), second);
                let mut all = [before.clone(), run(&pages, 300)].concat();
                let pages = Pages::with_power(pages.kept(), usize::MAX);
                let last = run(&pages, 2);
                assert_eq!(last.len(), 2, "cuts at {first} and {second}: starts up again");
                all.extend(last);
                assert!(all.is_sorted_by(|a, b| a < b), "cuts at {first} and {second}: {all:?}");
                assert!(all[0] >= 1, "0 is the registration's");
            }
        }
    }

    #[test]
    fn no_flipped_bit_repeats_a_sequence() {
        for skip in [0, 1_000_000] {
            let pages = Pages::with_power(vec![[0xff; RECORD_BYTES]; SLOTS], usize::MAX);
            let mut sequences = Sequences::open(pages.clone()).unwrap();
            sequences.skip_to(Sequence(skip));
            let mut last = sequences.take().unwrap().0;
            let mut kept = pages.kept();
            // Each start finds one flipped bit, twice in a row in each record.
            for turn in 0..4 * 8 * RECORD_BYTES {
                let (bit, slot) = (turn / 4, turn / 2 % SLOTS);
                kept[slot][bit / 8] ^= 1 << (bit % 8);
                let pages = Pages::with_power(kept, usize::MAX);
                let taken = run(&pages, 2);
                assert!(taken[0] > last, "bit {bit} of record {slot}: {taken:?} after {last}");
                (last, kept) = (taken[1], pages.kept());
            }
        }
    }

    #[test]
    fn no_power_cut_after_a_flipped_bit_repeats_a_sequence() {
        let pages = Pages::with_power(vec![[0xff; RECORD_BYTES]; SLOTS], usize::MAX);
        let before = run(&pages, 300);
        for (slot, power) in (0..SLOTS).flat_map(|slot| (0..=2 * 17).map(move |it| (slot, it))) {
            let mut kept = pages.kept();
            kept[slot][0] ^= 2;
            let cut = Pages::with_power(kept, power);
            let between = run(&cut, 1);
            let after = run(&Pages::with_power(cut.kept(), usize::MAX), 1);
            assert_eq!(after.len(), 1, "record {slot}, cut at {power}");
            let all = [before.clone(), between, after].concat();
            assert!(all.is_sorted_by(|a, b| a < b), "record {slot}, cut at {power}");
        }
    }

    #[test]
    fn two_damaged_records_stop_the_device() {
        let pages = Pages::with_power(vec![[7; RECORD_BYTES]; SLOTS], usize::MAX);
        assert_eq!(Sequences::open(pages).unwrap_err(), FlashError::Damaged);
    }

    #[test]
    fn a_used_device_with_an_erased_and_a_damaged_record_does_not_start_again() {
        let pages = Pages::with_power(vec![[0xff; RECORD_BYTES]; SLOTS], usize::MAX);
        run(&pages, 300);
        for erased in 0..SLOTS {
            for damaged in 0..RECORD_BYTES {
                let mut kept = pages.kept();
                kept[erased] = [0xff; RECORD_BYTES];
                kept[1 - erased][damaged] ^= 0x10;
                let broken = Pages::with_power(kept, usize::MAX);
                assert_eq!(Sequences::open(broken).unwrap_err(), FlashError::Damaged);
            }
        }
    }

    #[test]
    fn the_last_sequence_is_returned_once() {
        let pages = vec![record(Sequence::LIMIT - 2), record(5)];
        let pages = Pages::with_power(pages, usize::MAX);
        let mut sequences = Sequences::open(pages).unwrap();
        assert_eq!(sequences.take(), Ok(Sequence(Sequence::LIMIT - 2)));
        assert_eq!(sequences.take(), Ok(Sequence(Sequence::LIMIT - 1)));
        assert_eq!(sequences.take(), Err(FlashError::Used));
    }
}
