//! Validation: compares simulated values with published or derived ones, row by row.
//!
//! A row runs an engine over a few seeds and compares the mean with a reference. The reference is
//! computed from a formula of its own (`theory`), never from the engine. A row fails if the two
//! differ by more than the tolerance and by more than four standard errors: the tolerance covers
//! what the model omits, the standard errors cover chance. Beyond twice the tolerance, a row always
//! fails.
//!
//! Invariant: rows depend on seeds alone, not on the number of threads.
//!
//! Left out on purpose: quantities without an independent reference, and the rows that need real
//! nodes (`weft-simulations`).

mod access;
mod approval;
mod bench;
mod faults;
mod growth;
mod inflation;
mod queues;
mod row;
pub mod statistics;
mod theory;
mod tips;

use rayon::prelude::*;

pub use self::{
    bench::{Bench, Check, Head, head},
    row::{Row, RowStatus, Target, table},
};

/// All checks of the research models, in the order of the table.
pub const CHECKS: &[Check] = &[
    tips::constant_delay,
    tips::more_parents,
    tips::small_rates,
    tips::rounds,
    tips::any_delay,
    tips::local_views,
    tips::low_load,
    approval::first_approval,
    growth::late,
    growth::early,
    growth::adaptation,
    growth::mean_curve,
    inflation::spam,
    inflation::threshold,
    inflation::orphans,
    queues::gossip,
    queues::flood,
    queues::stations,
    faults::injectors,
    faults::work,
    faults::catch_up,
    access::fair_shares,
    access::access_control,
];

/// Runs `checks` on `threads` threads and returns their rows in the order of the table.
///
/// # Errors
/// The threads cannot be started.
pub fn run_checks(
    checks: &[Check],
    bench: &Bench,
    threads: usize,
) -> Result<Vec<Row>, rayon::ThreadPoolBuildError> {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build()?;
    let rows: Vec<Vec<Row>> =
        pool.install(|| checks.par_iter().map(|check| check(bench)).collect());
    let mut rows: Vec<Row> = rows.into_iter().flatten().collect();
    // Row ids are a letter and a number.
    rows.sort_by_key(|row| (row.id.get(..1), row.id.get(1..).map(str::len), row.id));
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(rows: &[Row]) -> Vec<&Row> {
        rows.iter().filter(|row| row.status() == RowStatus::Failed).collect()
    }

    /// Rows about tips with a short run time.
    const SHORT: &[Check] = &[tips::more_parents, tips::rounds];

    #[test]
    #[ignore = "slow"]
    fn slow_results_do_not_depend_on_the_number_of_threads() {
        let run = |threads| run_checks(SHORT, &Bench::brief(), threads).unwrap();
        let (one, two) = (run(1), run(2));
        assert!(one == two && table(&one) == table(&two));
    }

    #[test]
    #[ignore = "slow"]
    fn slow_rows_fail_when_the_engine_uses_one_more_parent() {
        let tampered = Bench { tamper: Some(|model| model.parents += 1), ..Bench::brief() };
        let right = run_checks(SHORT, &Bench::brief(), 1).unwrap();
        let wrong = run_checks(SHORT, &tampered, 1).unwrap();
        assert!(failed(&right).is_empty(), "{}", table(&right));
        assert_eq!(failed(&wrong).len(), wrong.len(), "{}", table(&wrong));
    }
}
