//! Result rows: reference, simulated value and status, and the table that prints them.

use std::fmt::Write as _;

use serde::Serialize;

/// Number of standard errors that chance may account for.
const ERRORS_MAX: f64 = 4.0;

/// Most tolerances that chance may account for, so that a noisy engine can fail.
const TOLERANCES_MAX: f64 = 2.0;

/// Expected value of a quantity.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// A reference with a tolerance.
    Near {
        /// The reference.
        reference: f64,
        /// Maximum deviation of the model, in the unit of the reference.
        tolerance: f64,
    },
    /// An inclusive range, regardless of the standard error.
    Between(f64, f64),
}

impl Target {
    /// `reference`, with a tolerance relative to it.
    pub fn about(reference: f64, share: f64) -> Self {
        Self::Near { reference, tolerance: reference.abs() * share }
    }
}

/// Result of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RowStatus {
    /// The simulated value matches the target.
    Passed,
    /// The simulated value misses the target.
    Failed,
}

/// A row of the table.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    /// Row id: a letter and a number.
    pub id: &'static str,
    /// The measured quantity, with the conditions.
    pub quantity: String,
    /// Source of the reference.
    pub source: &'static str,
    /// Expected value.
    pub target: Target,
    /// Mean over the seeds.
    pub simulated: f64,
    /// Standard error of the mean; 0 for exact values.
    pub error: f64,
    /// Number of runs.
    pub seeds: u32,
}

impl Row {
    /// The deviation that passes: four standard errors, but from one to two tolerances.
    fn slack(&self, tolerance: f64) -> f64 {
        tolerance.max((ERRORS_MAX * self.error).min(TOLERANCES_MAX * tolerance))
    }

    /// The status: failed if the mean is NaN, or misses the reference by more than the tolerance
    /// and by more than four standard errors, or by more than twice the tolerance.
    pub fn status(&self) -> RowStatus {
        let holds = match self.target {
            Target::Near { reference, tolerance } => {
                (self.simulated - reference).abs() <= self.slack(tolerance)
            }
            Target::Between(low, high) => (low..=high).contains(&self.simulated),
        };
        if holds { RowStatus::Passed } else { RowStatus::Failed }
    }
}

/// The rows as aligned text. The last line counts passed and failed rows.
pub fn table(rows: &[Row]) -> String {
    let heads =
        ["row", "quantity", "reference", "simulated", "95% CI", "tolerance", "R", "verdict"]
            .map(str::to_owned);
    let lines: Vec<[String; 8]> = std::iter::once(heads).chain(rows.iter().map(cells)).collect();
    let mut widths = [0; 8];
    for line in &lines {
        for (width, cell) in widths.iter_mut().zip(line) {
            *width = cell.chars().count().max(*width);
        }
    }
    let mut text = String::new();
    for (line, row) in lines.iter().zip(std::iter::once(None).chain(rows.iter().map(Some))) {
        for (place, (cell, width)) in line.iter().zip(widths).enumerate() {
            // Text is left-aligned, numbers are right-aligned.
            let is_number = (2..7).contains(&place);
            let gap = " ".repeat(width - cell.chars().count());
            let (before, after) = if is_number { (gap.as_str(), "") } else { ("", gap.as_str()) };
            text.push_str(&format!("{before}{cell}{after}  "));
        }
        text.push_str(row.map_or("source", |row| row.source));
        text.push('\n');
    }
    let failed = rows.iter().filter(|row| row.status() == RowStatus::Failed).count();
    // Writing to a string cannot fail.
    let _ = writeln!(text, "{} passed, {failed} failed", rows.len() - failed);
    text
}

fn cells(row: &Row) -> [String; 8] {
    let (reference, tolerance) = match row.target {
        Target::Near { reference, tolerance } => {
            (short(reference), format!("±{}", short(row.slack(tolerance))))
        }
        Target::Between(low, high) if high == f64::INFINITY => {
            (format!(">= {}", short(low)), "-".into())
        }
        Target::Between(low, high) => (format!("{}..{}", short(low), short(high)), "-".into()),
    };
    let status = match row.status() {
        RowStatus::Passed => "pass",
        RowStatus::Failed => "FAIL",
    };
    [
        row.id.to_owned(),
        row.quantity.clone(),
        reference,
        short(row.simulated),
        format!("±{}", short(1.96 * row.error)),
        tolerance,
        row.seeds.to_string(),
        status.to_owned(),
    ]
}

/// The value with four significant digits.
fn short(value: f64) -> String {
    let size = value.abs();
    if size == 0.0 {
        "0".to_owned()
    } else if size < 0.001 {
        format!("{value:.3e}")
    } else if size < 10.0 {
        format!("{value:.4}")
    } else if size < 1_000.0 {
        format!("{value:.2}")
    } else {
        format!("{value:.0}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(target: Target, simulated: f64, error: f64) -> Row {
        let quantity = "k=2".to_owned();
        Row { id: "A1", quantity, source: "[D]", target, simulated, error, seeds: 4 }
    }

    #[test]
    fn row_fails_beyond_both_tolerance_and_standard_error() {
        let near = Target::Near { reference: 2.0, tolerance: 0.1 };
        assert_eq!(row(near, 2.09, 0.0).status(), RowStatus::Passed);
        assert_eq!(row(near, 2.11, 0.0).status(), RowStatus::Failed);
        assert_eq!(row(near, 2.11, 0.03).status(), RowStatus::Passed);
        assert_eq!(row(near, 2.21, 9.0).status(), RowStatus::Failed, "noise excuses no more");
        assert_eq!(row(near, f64::NAN, 1.0).status(), RowStatus::Failed);
        assert_eq!(row(Target::Between(1.0, 2.0), 2.01, 1.0).status(), RowStatus::Failed);
    }

    #[test]
    fn table_is_aligned_and_ends_with_the_counts() {
        let rows = [
            row(Target::about(2.0, 0.01), 2.0, 0.001),
            row(Target::Between(0.5, f64::INFINITY), 0.1, 0.0),
        ];
        let text = table(&rows);
        assert_eq!(
            text,
            "row  quantity  reference  simulated   95% CI  tolerance  R  verdict  source\n\
             A1   k=2          2.0000     2.0000  ±0.0020    ±0.0200  4  pass     [D]\n\
             A1   k=2       >= 0.5000     0.1000       ±0          -  4  FAIL     [D]\n\
             1 passed, 1 failed\n"
        );
    }
}
