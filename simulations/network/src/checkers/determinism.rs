//! C6: a seed determines a run, to the byte.

use super::{Rule, Violation, expect};

/// C6: two runs of one seed deliver the same bytes to the same parties at the same times. `first`
/// and `second` are the digests over all deliveries.
pub fn same_run(seed: u64, first: &[u8; 32], second: &[u8; 32]) -> Result<(), Violation> {
    expect(Rule::C6Determinism, first == second, || {
        format!("seed {seed}: two runs differ in their deliveries")
    })
}
