//! Account state: balance, unused sequences and current key.
//!
//! A sequence is unused if it is at or above `next` or inside a gap. Bodies can therefore be
//! ordered out of sequence, an outage leaves one gap that can be filled days later, and gaps stay
//! visible (docs/spec/ledger.md). Invariant: gaps ascend, do not touch, end below the
//! highest used sequence, and are at most [`GAPS_MAX`]. Only an excess of gaps closes one. A used
//! sequence stays used, unless it lies above the ledger time at a change of the key (`replay`).
//!
//! Left out on purpose: the address, which is the account's key in the ledger.

use alloc::vec::Vec;
use core::ops::Range;

use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::KeyId,
    params::GAPS_MAX,
    units::{Amount, Sequence},
};

/// The state of one account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The balance.
    pub balance: Amount,
    next: Sequence,
    gaps: Vec<Gap>,
    key: Option<KeyId>,
}

impl Account {
    /// Creates an account with `balance` and no used sequence.
    pub fn opened(balance: Amount) -> Self {
        Self { balance, ..Self::default() }
    }

    /// One above the highest sequence used.
    pub const fn next(&self) -> Sequence {
        self.next
    }

    /// The unused ranges below [`Self::next`], ascending.
    pub fn gaps(&self) -> impl Iterator<Item = Range<u64>> {
        self.gaps.iter().map(|gap| gap.first..gap.end)
    }

    /// Whether `sequence` is unused, so that a body with it can take effect.
    pub fn is_fresh(&self, sequence: Sequence) -> bool {
        sequence >= self.next || self.gap_around(sequence).is_some()
    }

    /// Marks an unused sequence as used.
    ///
    /// # Panics
    /// If the sequence is used: callers check [`Self::is_fresh`] before.
    pub fn consume(&mut self, sequence: Sequence) {
        if sequence >= self.next {
            let skipped = Gap { first: self.next.0, end: sequence.0 };
            self.gaps.extend(skipped.present());
            self.next = sequence.checked_add(1).expect("sequences lie below 2^63");
        } else {
            let at = self.gap_around(sequence).expect("only a fresh sequence is used");
            let split =
                self.gaps.get(at).copied().into_iter().flat_map(|gap| gap.without(sequence));
            let split: Vec<Gap> = split.collect();
            self.gaps.splice(at..=at, split);
        }
        // A body adds at most one gap; the lowest gap is the oldest outage.
        while self.gaps.len() > GAPS_MAX {
            self.gaps.remove(0);
        }
    }

    /// Makes all sequences from `next` on unused, and closes the one below.
    #[cfg(feature = "machine")]
    pub(crate) fn restart(&mut self, next: Sequence) {
        let clipped = |gap: Gap| Gap { end: gap.end.min(next.0 - 1), ..gap }.present();
        self.gaps = self.gaps.drain(..).filter_map(clipped).collect();
        self.next = next;
    }

    /// The id of the key that must sign for the account.
    pub fn key_in_force(&self, address: &Address) -> KeyId {
        self.key.unwrap_or(address.first_key())
    }

    /// The id of the key in force, unless that is the first key.
    #[cfg(feature = "machine")]
    pub(crate) const fn rotated_key(&self) -> Option<KeyId> {
        self.key
    }

    /// Makes `key` the current key.
    pub fn rotate(&mut self, address: &Address, key: KeyId) {
        // As in a body, `None` means the first key.
        self.key = (key != address.first_key()).then_some(key);
    }

    /// The index of the gap that contains `sequence`.
    fn gap_around(&self, sequence: Sequence) -> Option<usize> {
        let at = self.gaps.partition_point(|gap| gap.end <= sequence.0);
        self.gaps.get(at).filter(|gap| gap.first <= sequence.0).map(|_| at)
    }
}

/// Unused sequences from `first` up to, but excluding, `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Gap {
    first: u64,
    end: u64,
}

impl Gap {
    fn present(self) -> Option<Self> {
        (self.first < self.end).then_some(self)
    }

    /// The remaining parts of the gap without `sequence`.
    fn without(self, sequence: Sequence) -> impl Iterator<Item = Self> {
        let below = Self { end: sequence.0, ..self };
        let above = Self { first: sequence.0.saturating_add(1), ..self };
        [below, above].into_iter().filter_map(Self::present)
    }
}

impl Encode for Gap {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.first.to_le_bytes());
        out.extend_from_slice(&self.end.to_le_bytes());
    }
}

impl Decode for Gap {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { first: reader.u64()?, end: reader.u64()? })
    }
}

impl Encode for Account {
    fn encode(&self, out: &mut Vec<u8>) {
        self.balance.encode(out);
        self.next.encode(out);
        encode_list(&self.gaps, out);
        match self.key {
            None => out.push(0),
            Some(key) => {
                out.push(1);
                key.encode(out);
            }
        }
    }
}

impl Decode for Account {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let account = Self {
            balance: Amount::decode(reader)?,
            next: Sequence::decode(reader)?,
            gaps: reader.list("gaps", GAPS_MAX)?,
            key: match reader.u8()? {
                0 => None,
                1 => Some(KeyId::decode(reader)?),
                tag => return Err(DecodeError::UnknownTag { field: "key", actual: tag.into() }),
            },
        };
        account.check_shape()?;
        Ok(account)
    }
}

impl Account {
    fn check_shape(&self) -> Result<(), DecodeError> {
        let broken = |field, rule| Err(DecodeError::NotCanonical { field, rule });
        if self.next.0 > Sequence::LIMIT {
            return broken("next", "at most 2^63");
        }
        let ends = self.gaps.iter().map(|gap| gap.end);
        let firsts = self.gaps.iter().map(|gap| gap.first);
        if self.gaps.iter().any(|gap| gap.present().is_none()) {
            return broken("gaps", "none is empty");
        }
        // At least one sequence was used between two gaps, and above the last gap.
        if !ends.zip(firsts.skip(1).chain([self.next.0])).all(|(end, above)| end < above) {
            return broken("gaps", "ascending, and a used sequence above each");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::{collections::BTreeSet, vec};

    use proptest::prelude::*;

    use super::*;

    /// A naive model: every unused sequence below `next`, one by one.
    #[derive(Default)]
    struct Naive {
        next: u64,
        open: BTreeSet<u64>,
    }

    impl Naive {
        fn runs(&self) -> Vec<Range<u64>> {
            let mut runs: Vec<Range<u64>> = Vec::new();
            for open in &self.open {
                match runs.last_mut() {
                    Some(run) if run.end == *open => run.end += 1,
                    _ => runs.push(*open..open + 1),
                }
            }
            runs
        }

        fn consume(&mut self, sequence: u64) -> bool {
            let is_fresh = sequence >= self.next || self.open.contains(&sequence);
            if is_fresh {
                self.open.extend(self.next..sequence);
                self.open.remove(&sequence);
                self.next = self.next.max(sequence + 1);
                while let runs = self.runs()
                    && runs.len() > 256
                {
                    self.open.retain(|open| !runs[0].contains(open));
                }
            }
            is_fresh
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// Steps of two leave so many gaps that the lowest ones are closed.
        #[test]
        fn unused_sequences_match_a_plain_set(
            wide in 0_u64..1_200,
            tries in prop::collection::vec(0_u64..1_200, 0..300),
            key in any::<Option<[u8; 32]>>(),
        ) {
            let address = Address::of(KeyId([1; 32]));
            let mut account = Account::opened(Amount(7));
            let mut naive = Naive::default();
            for sequence in (wide..1_200).step_by(2).chain(tries) {
                let is_fresh = account.is_fresh(Sequence(sequence));
                if is_fresh {
                    account.consume(Sequence(sequence));
                }
                prop_assert_eq!(is_fresh, naive.consume(sequence), "{}", sequence);
            }
            prop_assert_eq!(account.next().0, naive.next);
            prop_assert_eq!(account.gaps().collect::<Vec<_>>(), naive.runs());
            account.rotate(&address, KeyId(key.unwrap_or([1; 32])));
            prop_assert_eq!(account.key_in_force(&address), KeyId(key.unwrap_or([1; 32])));
            let bytes = account.to_bytes();
            prop_assert_eq!(Account::from_bytes(&bytes), Ok(account));
        }

        #[test]
        fn an_account_has_one_encoding(
            changes in prop::collection::vec((0_usize..60, any::<u8>()), 1..4),
        ) {
            let mut account = Account::default();
            for sequence in [3, 9, 10, 6] {
                account.consume(Sequence(sequence));
            }
            let mut bytes = account.to_bytes();
            for (at, byte) in changes {
                let at = at % bytes.len();
                bytes[at] = byte;
            }
            if let Ok(account) = Account::from_bytes(&bytes) {
                prop_assert_eq!(account.to_bytes(), bytes);
            }
        }
    }

    #[test]
    fn rejects_invalid_gaps() {
        let with = |next, gaps: &[(u64, u64)]| {
            let gaps = gaps.iter().map(|(first, end)| Gap { first: *first, end: *end }).collect();
            Account::from_bytes(
                &Account { next: Sequence(next), gaps, ..Account::default() }.to_bytes(),
            )
        };
        assert!(with(9, &[(0, 3), (4, 8)]).is_ok());
        assert!(with(9, &[(0, 3), (3, 8)]).is_err(), "they touch");
        assert!(with(9, &[(4, 8), (0, 3)]).is_err(), "descending");
        assert!(with(9, &[(3, 3)]).is_err(), "empty");
        assert!(with(9, &[(3, 9)]).is_err(), "nothing used above");
        assert!(with(Sequence::LIMIT + 1, &[]).is_err());
        assert!(with(Sequence::LIMIT, &[]).is_ok());
        let many = vec![(0, 1); GAPS_MAX + 1];
        assert!(with(9, &many).is_err());
    }

    #[test]
    fn the_last_sequence_can_be_used() {
        let mut account = Account::default();
        account.consume(Sequence(Sequence::LIMIT - 1));
        assert!(!account.is_fresh(Sequence(Sequence::LIMIT - 1)));
        assert_eq!(Account::from_bytes(&account.to_bytes()), Ok(account));
    }
}
