//! Isolation of refused samples: Prometheus refuses a whole request for one sample, and names none.
//!
//! The size of requests halves after a refusal, and doubles after a success. A run of samples that
//! are too old takes a logarithmic number of requests.

/// Age up to which the series decides whether Prometheus accepts a sample, and not only the time.
const RECENT_MS: u64 = 3_600_000;

/// Writes `samples`, whose times ascend. `write` returns the reason of a refusal.
///
/// Returns the refused samples, and the last reason.
pub(super) async fn write_all<T, E>(
    mut samples: &[T],
    time: fn(&T) -> u64,
    now_ms: u64,
    mut write: impl AsyncFnMut(&[T]) -> Result<Option<String>, E>,
) -> Result<(Vec<&T>, String), E> {
    let mut size = samples.len();
    let mut refused = Vec::new();
    let mut reason = String::new();
    while let (part @ [_, ..], later) = samples.split_at(size.min(samples.len())) {
        match write(part).await? {
            None => {
                samples = later;
                size = part.len() * 2;
            }
            Some(_) if part.len() > 1 => size = part.len() / 2,
            Some(cause) => {
                let mut count = 1;
                while is_too_old(&cause)
                    && let Some(run @ [.., last]) = longer_run(samples, count, time, now_ms)
                    && write(std::slice::from_ref(last)).await?.is_some_and(|it| is_too_old(&it))
                {
                    count = run.len();
                }
                let (run, later) = samples.split_at(count);
                refused.extend(run);
                samples = later;
                reason = cause;
            }
        }
    }
    Ok((refused, reason))
}

/// Whether a reason also applies to all earlier samples.
pub(super) fn is_too_old(reason: &str) -> bool {
    reason.contains("too old sample") || reason.contains("out of bounds")
}

/// Extends a run of `count` old samples, by at most its length and half of its age. The steps are
/// small, because the server may accept the last sample, which makes the earlier ones late.
fn longer_run<T>(samples: &[T], count: usize, time: fn(&T) -> u64, now_ms: u64) -> Option<&[T]> {
    let limit = time(samples.get(count - 1)?).midpoint(now_ms.saturating_sub(RECENT_MS));
    let end = samples.partition_point(|sample| time(sample) <= limit).min(count * 2);
    samples.get(..end).filter(|_| end > count)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use futures_util::FutureExt as _;
    use proptest::{collection::btree_set, prelude::*};

    use super::*;

    const NOW_MS: u64 = 100 * RECENT_MS;

    /// Returns the stored samples, the number of refused samples, and the number of requests.
    fn run(samples: &[u64], judge: impl Fn(&u64) -> Option<String>) -> (BTreeSet<u64>, usize, u32) {
        let (mut stored, mut requests) = (BTreeSet::new(), 0);
        let write = async |part: &[u64]| {
            let refusal = part.iter().find_map(&judge);
            requests += 1;
            stored.extend(part.iter().filter(|_| refusal.is_none()));
            Ok::<_, !>(refusal)
        };
        let Ok((refused, _)) = write_all(samples, |it| *it, NOW_MS, write).now_or_never().unwrap();
        (stored, refused.len(), requests)
    }

    proptest! {
        #[test]
        fn each_valid_sample_is_stored_and_each_other_is_counted(
            samples in btree_set(0..NOW_MS * 2, 0..200),
            oldest in 0..NOW_MS,
            divisor in 1..50_u64,
        ) {
            let judge = |time: &u64| match time {
                _ if !(oldest..NOW_MS).contains(time) => Some("out of bounds".to_owned()),
                _ => time.is_multiple_of(divisor).then(|| "duplicate sample".to_owned()),
            };
            let (stored, refused, _) = run(&Vec::from_iter(samples.clone()), judge);
            assert_eq!(stored.len() + refused, samples.len());
            assert!(stored.iter().eq(samples.iter().filter(|time| judge(time).is_none())));
        }

        #[test]
        fn old_samples_take_few_requests(old in 0..=1_000_u64) {
            let judge = |time: &u64| (*time < old).then(|| "too old sample".to_owned());
            let (_, _, requests) = run(&Vec::from_iter(0..1_000), judge);
            assert!(requests < 80, "{requests}");
        }
    }
}
