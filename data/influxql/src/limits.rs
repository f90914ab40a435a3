//! Limits of a request (`docs/reference/limits.md`). The source limits its time.

use crate::error::Result;

/// Maximum length of the body of a request, in bytes: the longest query with each byte escaped.
pub const REQUEST_BYTES_MAX: usize = 4 * QUERY_BYTES_MAX;

/// Maximum length of all statements of a request with their bound parameters, in bytes.
pub(crate) const QUERY_BYTES_MAX: usize = 64 << 10;

/// Maximum number of statements of a request.
pub(crate) const STATEMENTS_MAX: usize = 100;

/// Maximum nesting of an expression.
pub(crate) const DEPTH_MAX: usize = 64;

/// Maximum nesting of subqueries.
pub(crate) const NESTING_MAX: usize = 8;

/// Maximum number of the subqueries of a statement, and of their runs. A subquery runs once for
/// each range that the outer statement reads.
const SUBQUERIES_MAX: usize = 64;

/// Maximum number of regular expressions of a request.
pub(crate) const REGEXES_MAX: usize = 32;

/// Maximum size of a compiled regular expression, and of its cache, in bytes.
pub(crate) const REGEX_BYTES_MAX: usize = 1 << 20;

/// Maximum number of columns of a statement, and of its names, calls and tags in `GROUP BY`.
pub(crate) const COLUMNS_MAX: usize = 1_024;

/// Maximum number of tag sets in the streams of a `SELECT`.
pub(crate) const SERIES_MAX: usize = 100_000;

/// Maximum length of an answer, in bytes.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 << 20;

/// Maximum size of the rows and intervals of one series, in bytes. The names of a statement and the
/// results of its subqueries together have the same limit.
const MEMORY_BYTES_MAX: usize = 64 << 20;

/// Counter of used memory.
#[derive(Default)]
pub(crate) struct Memory {
    bytes: usize,
}

impl Memory {
    /// Counts bytes, and fails beyond the limit.
    pub(crate) fn take(&mut self, bytes: usize) -> Result<()> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes <= MEMORY_BYTES_MAX {
            return Ok(());
        }
        Err(format!(
            "the statement needs more than {} MiB of memory; select a shorter range, longer \
             intervals, or fewer streams and fields",
            MEMORY_BYTES_MAX >> 20
        )
        .into())
    }

    /// Returns bytes that were taken.
    pub(crate) const fn release(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

/// Fails if a statement has too many columns, or other `things`.
pub(crate) fn check_width(count: usize, things: &str) -> Result<()> {
    if count <= COLUMNS_MAX {
        return Ok(());
    }
    Err(format!("the statement has more than {COLUMNS_MAX} {things}; select fewer").into())
}

/// Counts a subquery, and fails beyond the limit.
pub(crate) fn count_subquery(count: &mut usize) -> Result<()> {
    *count += 1;
    if *count <= SUBQUERIES_MAX {
        return Ok(());
    }
    Err(format!("the statement runs more than {SUBQUERIES_MAX} subqueries; split it").into())
}

/// Returns the position of `item`, after adding it if it is new.
pub(crate) fn intern<T: PartialEq>(items: &mut Vec<T>, item: T) -> Result<usize> {
    if let Some(position) = items.iter().position(|known| *known == item) {
        return Ok(position);
    }
    items.push(item);
    check_width(items.len(), "names or calls")?;
    Ok(items.len() - 1)
}
