//! Summary: minimum, maximum, sum, count, first and last of the numbers of a series.

use crate::RowId;

/// A number with its row.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sample {
    /// Time and position of the reading.
    pub id: RowId,
    /// The number.
    pub value: f64,
}

/// Summary of at least one number. Up to rounding, the order of the merges has no effect.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Summary {
    /// Number of values.
    pub count: u64,
    /// Lowest value.
    pub min: f64,
    /// Highest value.
    pub max: f64,
    /// Sum of the values; not finite after an overflow.
    pub sum: f64,
    /// The oldest value.
    pub first: Sample,
    /// The newest value.
    pub last: Sample,
}

impl Summary {
    /// The summary of one number.
    pub const fn of(id: RowId, value: f64) -> Self {
        let sample = Sample { id, value };
        Self { count: 1, min: value, max: value, sum: value, first: sample, last: sample }
    }

    /// Adds the numbers of `other`.
    pub fn merge(&mut self, other: &Self) {
        self.count += other.count;
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
        self.sum += other.sum;
        if other.first.id < self.first.id {
            self.first = other.first;
        }
        if other.last.id >= self.last.id {
            self.last = other.last;
        }
    }

    /// The arithmetic mean, which rounding never moves beyond an extreme. `None` after an overflow.
    pub fn mean(&self) -> Option<f64> {
        self.sum.is_finite().then(|| (self.sum / self.count as f64).max(self.min).min(self.max))
    }
}
