//! Order: the one way in which this package sorts.
//!
//! Each report contains this package as a WebAssembly module. There, each instance of a slice's
//! `sort_unstable` takes about 3 kB, and a heap a tenth of that.

use std::collections::BinaryHeap;

pub(crate) fn ascending<T: Ord>(items: Vec<T>) -> Vec<T> {
    BinaryHeap::from(items).into_sorted_vec()
}

/// Items with equal keys keep their order.
pub(crate) fn sort_by<T>(items: &mut [T], key: fn(&T) -> (u64, u64)) {
    let keys = items.iter().map(key).zip(0..);
    let mut sources = ascending(Vec::<((u64, u64), usize)>::from_iter(keys));
    // Follows each cycle of the permutation. A filled place becomes its own source.
    for start in 0..items.len() {
        let mut place = start;
        while let Some((_, source)) = sources.get_mut(place) {
            let source = std::mem::replace(source, place);
            if source == start || source == place {
                break;
            }
            items.swap(place, source);
            place = source;
        }
    }
}

/// A key with the order of [`f64::total_cmp`].
pub(crate) const fn key_of(value: f64) -> u64 {
    if value.is_sign_negative() { !value.to_bits() } else { value.to_bits() | 1 << 63 }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_order_is_that_of_a_stable_sort(
            mut items in prop::collection::vec((0..4_u64, -2..3_i8, any::<u8>()), 0..40),
        ) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| (item.0, item.1));
            sort_by(&mut items, |item| (item.0, key_of(item.1.into())));
            prop_assert_eq!(items, expected);
        }
    }
}
