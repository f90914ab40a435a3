//! C14: honest issuers with equal demand get similar shares.

use super::{Rule, Violation, expect};

/// Maximum ratio of the highest to the lowest share. Issuers draw their pauses at random between
/// 0.5 and 1.5 times the mean, so a ratio of three occurs by chance.
const RATIO_MAX: u64 = 4;

/// C14: no share is less than a quarter of another. Each of `shares` belongs to an issuer with the
/// same demand in the same time. Max-min instead of Jain's index: among many well-served issuers,
/// the index hides a starved one.
pub fn similar_shares(shares: &[u64]) -> Result<(), Violation> {
    let lowest = shares.iter().min().copied().unwrap_or_default();
    let highest = shares.iter().max().copied().unwrap_or_default();
    expect(Rule::C14Fairness, highest <= lowest.saturating_mul(RATIO_MAX), || {
        format!("issuers with equal demand got {highest} and {lowest}: {shares:?}")
    })
}
