//! Search for the newest entries of a list that a node serves in ascending order only.
//!
//! Cursors grow with the entries, so an exponential and then a binary search finds a cursor shortly
//! before the end. The number of requests is logarithmic in the length of the list.

use std::collections::VecDeque;

use weft_client::host::{ClientError, Cursor, Page};

use crate::failure::Failure;

/// Maximum number of entries in one response.
const PAGE_MAX: u16 = 1_000;

/// Passes at most `limit` entries after a cursor to `each`, oldest first. Returns their number.
pub(super) async fn scan<T>(
    fetch: &impl AsyncFn(Cursor, u16) -> Result<Page<T>, ClientError>,
    mut after: Cursor,
    limit: u64,
    mut each: impl FnMut(T) -> Result<(), Failure>,
) -> Result<u64, Failure> {
    let mut count = 0;
    while count < limit {
        let size = u16::try_from(limit - count).unwrap_or(PAGE_MAX).min(PAGE_MAX);
        let page = fetch(after, size).await?;
        count += page.items.len() as u64;
        page.items.into_iter().try_for_each(&mut each)?;
        if page.next == after {
            break;
        }
        after = page.next;
    }
    Ok(count)
}

/// Returns the last `limit` entries, newest first, each converted by `keep`.
pub(super) async fn newest<T, U>(
    fetch: &impl AsyncFn(Cursor, u16) -> Result<Page<T>, ClientError>,
    limit: u64,
    keep: impl Fn(&T) -> U,
) -> Result<VecDeque<U>, Failure> {
    let mut kept = VecDeque::new();
    let push = |entry| {
        kept.push_front(keep(&entry));
        kept.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
        Ok(())
    };
    scan(fetch, find_start(fetch, limit).await?, u64::MAX, push).await?;
    Ok(kept)
}

/// Finds a cursor that `limit` to twice as many entries follow, or the start of a shorter list.
async fn find_start<T>(
    fetch: &impl AsyncFn(Cursor, u16) -> Result<Page<T>, ClientError>,
    limit: u64,
) -> Result<Cursor, Failure> {
    let too_many = limit.saturating_mul(2).saturating_add(1);
    let mut low = 0;
    let mut high = u64::MAX;
    let mut probe = 0;
    loop {
        match scan(fetch, Cursor(probe), too_many, |_| Ok(())).await? {
            count if count < limit => high = probe,
            count if count < too_many => return Ok(Cursor(probe)),
            _ => low = probe,
        }
        probe = low.midpoint(high).min(low.saturating_mul(16).saturating_add(too_many));
        if probe == low {
            return Ok(Cursor(low));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn finds_the_newest_entries_without_reading_the_list() {
        let dense: Vec<u64> = (1..=1_000_000).collect();
        let sparse = (1..5_000).map(|commit| commit * 4_096).chain([1 << 50]).collect();
        for cursors in [vec![], vec![1, 2, 3], dense, sparse] {
            for limit in [0, 1, 3, 100, 1_500] {
                let read = Cell::new(0);
                let fetch = async |after: Cursor, size: u16| {
                    let rest = &cursors[cursors.partition_point(|cursor| *cursor <= after.0)..];
                    let items: Vec<_> = rest.iter().copied().take(size.into()).collect();
                    read.set(read.get() + items.len());
                    Ok(Page { next: items.last().copied().map_or(after, Cursor), items })
                };
                let found = newest(&fetch, limit as u64, |cursor| *cursor).await.unwrap();
                assert!(found.iter().eq(cursors.iter().rev().take(limit)), "limit {limit}");
                assert!(read.get() <= 64 * (limit + 1), "{} for {limit}", read.get());
            }
        }
    }
}
