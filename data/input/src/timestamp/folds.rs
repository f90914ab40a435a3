//! Folds: local hours that occur twice because clocks were set back.
//!
//! The lines of a fold step against the order of the file once, where the other hour begins. The
//! lines around the fold show whether the file begins with its oldest or its newest row.

use std::collections::BTreeMap;

use jiff::{SignedDuration, civil::DateTime};

use crate::InputError;

/// Minimum step that shows a change of the clocks. Rows that are slightly out of order step less.
const STEP_MIN: SignedDuration = SignedDuration::from_mins(30);

/// The folds of one file. A second pass over the lines uses the findings of the first.
#[derive(Clone, Debug, Default)]
pub(super) struct Folds {
    /// By first line. A file that is sorted by sensor passes the same hour once per sensor.
    runs: BTreeMap<u64, Run>,
    /// The last line so far, and its time.
    last: Option<(u64, DateTime)>,
    /// Whether consecutive lines outside of folds have equal times.
    has_ties: bool,
}

/// Consecutive lines in a fold.
#[derive(Clone, Debug, Default)]
struct Run {
    lines: u64,
    last_line: u64,
    /// Whether the time rises from the line before the run, and to the line after the run.
    rises_into: Option<bool>,
    rises_out: Option<bool>,
    /// Sum of the steps inside of the run.
    span: SignedDuration,
    /// First lines after a large step.
    stepped_back: Option<u64>,
    stepped_forward: Option<u64>,
}

impl Folds {
    /// Adds the local time of a line.
    pub(super) fn add(&mut self, line: u64, moment: DateTime, is_in_fold: bool) {
        if self.last.is_some_and(|(last, _)| line <= last) {
            return;
        }
        let (before, step) = self
            .last
            .replace((line, moment))
            .map(|(before, time)| (before, moment.duration_since(time)))
            .unzip();
        let open = self.runs.values_mut().next_back().filter(|run| Some(run.last_line) == before);
        match (open.zip(step), is_in_fold) {
            (Some((run, step)), true) => run.extend(line, step),
            (Some((run, step)), false) => run.rises_out = Some(step.is_positive()),
            (None, true) => {
                let rises_into = step.map(|step| step.is_positive());
                self.runs
                    .insert(line, Run { lines: 1, last_line: line, rises_into, ..Run::default() });
            }
            (None, false) => self.has_ties |= step.is_some_and(|step| step.is_zero()),
        }
    }

    /// Whether a line in a fold belongs to the later hour.
    pub(super) fn is_later(&self, line: u64) -> bool {
        self.runs.range(..=line).next_back().is_some_and(|(_, run)| {
            run.border(self.has_ties).is_some_and(|border| line >= border) == run.is_ascending()
        })
    }

    /// Refuses a fold whose lines do not show which of the two hours is meant.
    pub(super) fn check(&self) -> Result<(), InputError> {
        let unclear = self.runs.iter().find(|(_, run)| run.border(self.has_ties).is_none());
        let Some((line, _)) = unclear else { return Ok(()) };
        let cause = format!(
            "line {line}: clocks were set back, so this hour occurred twice, and the lines do not \
            show which one is meant"
        );
        let next = "add the UTC offset to the times of this hour, such as 02:30+01:00";
        Err(InputError::usage(cause).next(next))
    }
}

impl Run {
    fn extend(&mut self, line: u64, step: SignedDuration) {
        self.lines += 1;
        self.last_line = line;
        self.span += step;
        self.stepped_back = self.stepped_back.or((step <= -STEP_MIN).then_some(line));
        self.stepped_forward = self.stepped_forward.or((step >= STEP_MIN).then_some(line));
    }

    fn is_ascending(&self) -> bool {
        self.rises_into.or(self.rises_out).unwrap_or(!self.span.is_negative())
    }

    /// The first line of the other hour.
    fn border(&self, has_ties: bool) -> Option<u64> {
        let is_sorted = self.rises_out.is_none_or(|rises| rises == self.is_ascending());
        let is_hourly = self.lines == 2
            && self.span.is_zero()
            && !has_ties
            && self.rises_into.or(self.rises_out).is_some();
        let stepped = if self.is_ascending() { self.stepped_back } else { self.stepped_forward };
        stepped.or(is_hourly.then_some(self.last_line)).filter(|_| is_sorted)
    }
}
