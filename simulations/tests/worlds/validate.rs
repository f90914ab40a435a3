//! Validation with few seeds: every row of the table passes.

use weft_simulations::validate::{self, RowStatus};

#[test]
#[ignore = "slow"]
fn slow_every_row_passes() {
    let rows = validate::run(true, 2).expect("two threads");
    let failed = rows.iter().filter(|row| row.status() == RowStatus::Failed).count();
    assert_eq!(failed, 0, "{}", validate::table(&rows));
}
