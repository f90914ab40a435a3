//! Seen readings: lets a follower pass one of the two copies of a disclosed reading.
//!
//! Each holder of a signed private message can attach it to the ledger, at any time. A follower
//! cannot wait for the private copy, because a device can also send a message only to a node.
//!
//! Invariant: a reading is skipped only in place of one that the follower has passed from the other
//! route, with the same stream, issuer, sequence and values. So no reading is lost. Times are not
//! compared, because the ledger and a site give different times to an undated reading. Nor are the
//! values of a changed message, which no longer equal those on the ledger.

use std::{
    collections::{HashMap, VecDeque},
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, Mutex, PoisonError},
};

use weft_core::address::Address;

use super::parse_address;
use crate::{Decoded, NamedValue};

/// Readings that a follower remembers of each route. Beyond this limit it forgets the oldest one,
/// whose other copy then passes too.
const READINGS_MAX: usize = 16_384;

/// The way on which a signed message reaches a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// In a transaction of its issuer.
    Ledger,
    /// From a gateway, or from the copy of a partner.
    Private,
    /// As [`Self::Private`], for a message from which a secret or a reading was removed.
    Changed,
}

/// One copy of a signed message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageCopy {
    /// The route of this copy.
    pub route: Route,
    /// The issuer of the body.
    pub issuer: Address,
    /// The sequence of the body.
    pub sequence: u64,
}

/// The recent signed readings of one follower. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct SeenReadings(Arc<Mutex<Routes>>);

#[derive(Debug, Default)]
struct Routes {
    /// Has a secret key, so that no sender can choose readings with equal hashes.
    hasher: RandomState,
    ledger: Unpaired,
    private: Unpaired,
    /// One hash for each passed reading of these two routes, without its values. No pair ends it.
    ledger_messages: Unpaired,
    changed_messages: Unpaired,
}

/// The hashes of the readings that have passed on one route, and have not come on the other.
#[derive(Debug, Default)]
struct Unpaired {
    /// A batch can have equal readings.
    counts: HashMap<u64, u32>,
    /// The oldest first.
    order: VecDeque<u64>,
}

impl MessageCopy {
    /// `None` if `issuer` is no address.
    pub fn parse(route: Route, issuer: &str, sequence: u64) -> Option<Self> {
        Some(Self { route, issuer: parse_address(issuer)?, sequence })
    }
}

impl SeenReadings {
    /// Whether `row` is new. If so, the caller must pass it on. A row without a `copy` always is.
    pub fn admit(&self, copy: Option<MessageCopy>, stream: &str, row: &Decoded) -> bool {
        let Some(MessageCopy { route, issuer, sequence }) = copy else { return true };
        // The text of a whole point has its time, which a gateway removes if it is impossible.
        let values = Vec::from_iter(row.leaves().map(comparable));
        let mut routes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Routes { hasher, ledger, private, ledger_messages, changed_messages } = &mut *routes;
        let message = hasher.hash_one((stream, issuer, sequence));
        let reading = hasher.hash_one((message, values, &row.data));
        match route {
            Route::Ledger if private.remove(reading) || changed_messages.contains(message) => {
                return false;
            }
            Route::Private if ledger.remove(reading) => return false,
            Route::Changed if ledger_messages.contains(message) => return false,
            Route::Ledger => {
                ledger.insert(reading);
                ledger_messages.insert(message);
            }
            Route::Private => private.insert(reading),
            Route::Changed => changed_messages.insert(message),
        }
        true
    }

    /// Keeps the `rows` that [`Self::admit`] finds new. False if it has removed the last one.
    pub fn admit_rows(
        &self,
        copy: Option<MessageCopy>,
        stream: &str,
        rows: &mut Vec<Decoded>,
    ) -> bool {
        let was_empty = rows.is_empty();
        rows.retain(|row| self.admit(copy, stream, row));
        was_empty || !rows.is_empty()
    }
}

impl Unpaired {
    fn insert(&mut self, hash: u64) {
        *self.counts.entry(hash).or_default() += 1;
        self.order.push_back(hash);
        if self.order.len() > READINGS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.remove(oldest);
        }
    }

    fn contains(&self, hash: u64) -> bool {
        self.counts.contains_key(&hash)
    }

    /// Returns whether `hash` was present.
    fn remove(&mut self, hash: u64) -> bool {
        let Some(count) = self.counts.get_mut(&hash) else { return false };
        *count -= 1;
        if *count == 0 {
            self.counts.remove(&hash);
        }
        true
    }
}

/// Rounds a number, because its last bit can change on the way through JSON.
fn comparable(named: &NamedValue) -> (&str, Option<String>, Option<&str>) {
    let number = named.value.map(|value| format!("{value:.9e}"));
    (named.name.as_str(), number, named.text.as_deref())
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};
    use weft_core::{digest::KeyId, tx::ContentType};

    use super::*;

    const STREAM: &str = "hall/temp";

    fn copy(route: Route, issuer: u8, sequence: u64) -> MessageCopy {
        MessageCopy { route, issuer: Address::of(KeyId([issuer; 32])), sequence }
    }

    fn row(value: u8, time: u64) -> Decoded {
        crate::decode(STREAM, ContentType::TEXT, value.to_string().as_bytes(), time).remove(0)
    }

    #[test]
    fn only_the_same_reading_on_the_other_route_is_skipped() {
        let seen = SeenReadings::default();
        let private = Some(copy(Route::Private, 1, 5));
        assert!(seen.admit(Some(copy(Route::Ledger, 1, 5)), STREAM, &row(7, 0)));
        assert!(seen.admit(None, STREAM, &row(7, 0)));
        assert!(seen.admit(Some(copy(Route::Private, 2, 5)), STREAM, &row(7, 0)));
        assert!(seen.admit(Some(copy(Route::Private, 1, 6)), STREAM, &row(7, 0)));
        assert!(seen.admit(private, "yard/temp", &row(7, 0)));
        assert!(seen.admit(private, STREAM, &row(8, 0)));
        assert!(!seen.admit_rows(private, STREAM, &mut vec![row(7, 99)]));
        assert!(seen.admit_rows(private, STREAM, &mut Vec::new()));
    }

    #[test]
    fn a_reading_that_the_gateway_has_changed_passes_once_in_either_order() {
        for (sent, route, stored) in [
            ("temp v=4.5 4102444800", Route::Private, "temp v=4.5"),
            ("v=4.5&password=hunter22", Route::Changed, "v=4.5"),
        ] {
            let admit = |seen: &SeenReadings, route, sequence, text: &str| {
                let row = crate::decode(STREAM, ContentType::TEXT, text.as_bytes(), 0).remove(0);
                seen.admit(Some(copy(route, 1, sequence)), STREAM, &row)
            };
            let seen = SeenReadings::default();
            assert!(admit(&seen, Route::Ledger, 5, sent) && !admit(&seen, route, 5, stored));
            assert!(admit(&seen, route, 6, stored) && !admit(&seen, Route::Ledger, 6, sent));
            assert!(admit(&seen, route, 7, stored) && admit(&seen, route, 7, stored));
        }
    }

    #[test]
    fn the_oldest_reading_is_forgotten() {
        let seen = SeenReadings::default();
        let row = row(7, 0);
        let admit = |route, sequence| seen.admit(Some(copy(route, 1, sequence)), STREAM, &row);
        assert!((0..=READINGS_MAX as u64).all(|sequence| admit(Route::Ledger, sequence)));
        assert!(admit(Route::Private, 0));
        assert!(!admit(Route::Private, 1));
    }

    proptest! {
        /// Each reading is a sequence, a value, and its place in the order of arrival on each route
        /// that it takes. So messages have equal readings, and some lack readings in private.
        #[test]
        fn each_reading_passes_once_in_any_order(
            readings in vec((1_u64..6, 0_u8..2, any::<u8>(), any::<Option<u8>>()), 0..40),
            only_private in vec((6_u64..9, 0_u8..2, any::<u8>()), 0..10),
        ) {
            let mut arrivals = Vec::new();
            let mut expected = Vec::new();
            for (sequence, value, on_ledger, in_private) in readings {
                expected.push((sequence, value));
                arrivals.push((on_ledger, Route::Ledger, sequence, value));
                arrivals.extend(in_private.map(|at| (at, Route::Private, sequence, value)));
            }
            for (sequence, value, at) in only_private {
                expected.push((sequence, value));
                arrivals.push((at, Route::Private, sequence, value));
            }
            arrivals.sort_by_key(|arrival| arrival.0);
            let seen = SeenReadings::default();
            let mut passed = Vec::new();
            for (at, route, sequence, value) in arrivals {
                if seen.admit(Some(copy(route, 1, sequence)), STREAM, &row(value, at.into())) {
                    passed.push((sequence, value));
                }
            }
            passed.sort_unstable();
            expected.sort_unstable();
            prop_assert_eq!(passed, expected);
        }
    }
}
