//! Cache of the newest bodies, which the indexer and subscribers read soon after their commit.
//!
//! A hit saves a search of the memtables. After a flush it also saves a read of a blob file, which
//! would fill the cache of the database with bodies that nobody reads again. The values are not
//! compressed, and most share their memory with the memtables.
//!
//! Invariant: a cached body is stored, unless its position is below the floor of the log.

use std::collections::{HashMap, VecDeque};

use fjall::Slice;
use weft_core::{digest::BodyId, units::Position};

use crate::record;

/// Size of all values, in bytes: 0.3 s at 20,000 readings per second. The oldest leave first.
const BYTES_MAX: usize = 16 << 20;

/// Values of [`record::placed`] by body.
#[derive(Default)]
pub(super) struct RecentBodies {
    values: HashMap<BodyId, Slice>,
    /// Ids with the lengths of their values, the oldest first.
    order: VecDeque<(BodyId, usize)>,
    bytes: usize,
}

impl RecentBodies {
    /// The cached value of a body, unless its first attachment has been pruned since.
    pub(super) fn find(&self, id: &BodyId, floor: Position) -> Option<Slice> {
        let value = self.values.get(id)?;
        let position = record::body_position(value).ok()?;
        (position >= floor).then(|| value.clone())
    }

    /// Adds the bodies of a written batch.
    pub(super) fn remember(&mut self, bodies: impl IntoIterator<Item = (BodyId, Slice)>) {
        for (id, value) in bodies {
            self.bytes += value.len();
            self.order.push_back((id, value.len()));
            self.values.insert(id, value);
        }
        while self.bytes > BYTES_MAX
            && let Some((id, bytes)) = self.order.pop_front()
        {
            self.bytes -= bytes;
            self.values.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_core::codec::Decode as _;

    use super::*;

    fn id(number: u8) -> BodyId {
        BodyId::from_bytes(&[number; 32]).unwrap()
    }

    fn value(position: u64, bytes: usize) -> Slice {
        record::placed(Position(position), &vec![0; bytes]).into()
    }

    #[test]
    fn keeps_the_newest_bodies_that_fit() {
        let mut cache = RecentBodies::default();
        for number in 0..6 {
            cache.remember([(id(number), value(number.into(), BYTES_MAX / 4))]);
        }
        let kept = (0..6).filter(|number| cache.find(&id(*number), Position::ZERO).is_some());
        assert_eq!(Vec::from_iter(kept), [3, 4, 5]);
    }

    #[test]
    fn a_pruned_body_is_absent_until_it_returns_with_its_new_seal() {
        let mut cache = RecentBodies::default();
        cache.remember([(id(1), value(4, 10))]);
        assert_eq!(cache.find(&id(1), Position(4)), Some(value(4, 10)));
        assert_eq!(cache.find(&id(1), Position(5)), None);
        cache.remember([(id(1), value(9, 20))]);
        assert_eq!(cache.find(&id(1), Position(5)), Some(value(9, 20)));
    }
}
