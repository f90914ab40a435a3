//! Reducer: a function that turns the values of an interval into one, or selects some.
//!
//! Invariant: the summary of a block and its rows give the same state, up to rounding.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use weft_series::{RowId, Sample, Summary};

use super::Point;
use super::ranking::{self, Candidate, Ranking};
use crate::error::Result;
use crate::formula::{OrderedValue, Value};
use crate::syntax::Expr;
use crate::time::{self, Nanos, SECOND};

/// Size of an entry without its text, in bytes. The nodes of a tree are at least half full.
const ENTRY_BYTES: usize = 2 * size_of::<(OrderedValue, Occurrences)>();

/// Size of the empty part of the first node, in bytes.
const TREE_BYTES: usize = 5 * ENTRY_BYTES;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reducer {
    Count,
    Sum,
    Mean,
    Spread,
    Min,
    Max,
    First,
    Last,
    Median,
    Stddev,
    Percentile(f64),
    Integral {
        unit: Nanos,
    },
    Distinct,
    CountDistinct,
    Mode,
    Ranked(Ranking),
    /// Keeps each number, for a transformation of readings.
    Each,
}

/// State of a reducer after at least one value.
pub(super) enum State {
    Total { count: u64, sum: f64, min: f64, max: f64 },
    Selected { id: RowId, value: Value, shown: Option<Value> },
    Samples(Vec<Sample>),
    Tally(Tally),
    Candidates(Vec<Candidate>),
}

impl State {
    pub(super) fn heap_bytes(&self) -> usize {
        match self {
            Self::Total { .. } => 0,
            Self::Selected { value, shown, .. } => selected_bytes(value, shown.as_ref()),
            Self::Samples(samples) => size_of_val(samples.as_slice()),
            Self::Tally(tally) => tally.heap_bytes(),
            Self::Candidates(candidates) => ranking::heap_bytes(candidates),
        }
    }

    /// The kept numbers, in the order of time. Equal times keep the order of their groups.
    pub(super) fn into_samples(self) -> Vec<Sample> {
        let Self::Samples(mut samples) = self else { return Vec::new() };
        samples.sort_by_key(|sample| sample.id.time);
        samples
    }
}

impl Reducer {
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "count" => Self::Count,
            "sum" => Self::Sum,
            "mean" => Self::Mean,
            "spread" => Self::Spread,
            "min" => Self::Min,
            "max" => Self::Max,
            "first" => Self::First,
            "last" => Self::Last,
            "median" => Self::Median,
            "stddev" => Self::Stddev,
            "percentile" => Self::Percentile(0.0),
            "integral" => Self::Integral { unit: SECOND },
            "distinct" => Self::Distinct,
            "mode" => Self::Mode,
            "top" | "bottom" => Self::Ranked(Ranking { is_top: name == "top", places: 1 }),
            _ => return None,
        })
    }

    /// Applies the arguments after the field.
    pub(super) fn with_options(self, name: &str, options: &[Expr]) -> Result<Self> {
        let percentile = "percentile() takes a field and a number from 0 to 100";
        match (self, options) {
            (Self::Percentile(_), [rank]) => {
                let rank = rank.number().filter(|rank| (0.0..=100.0).contains(rank));
                Ok(Self::Percentile(rank.ok_or(percentile)?))
            }
            (Self::Percentile(_), _) => Err(percentile.into()),
            (Self::Ranked(ranking), [.., Expr::Integer(places @ 1..)]) => {
                let places = usize::try_from(*places).unwrap_or(usize::MAX);
                Ok(Self::Ranked(Ranking { places, ..ranking }))
            }
            (Self::Ranked(_), _) => {
                Err(format!("{name}() takes a field, any tags, and a whole number from 1").into())
            }
            (_, []) => Ok(self),
            (Self::Integral { .. }, [Expr::Duration(unit @ 1..)]) => {
                Ok(Self::Integral { unit: *unit })
            }
            (Self::Integral { .. }, _) => {
                Err("integral() takes a field and a duration such as 1h".into())
            }
            _ => Err(format!("{name}() takes one argument").into()),
        }
    }

    pub(super) const fn takes_texts(self) -> bool {
        self.keeps_tally() || matches!(self, Self::Count | Self::First | Self::Last)
    }

    pub(super) const fn is_count(self) -> bool {
        matches!(self, Self::Count | Self::CountDistinct)
    }

    /// Whether an interval can have several results.
    pub(super) const fn has_many_results(self) -> bool {
        matches!(self, Self::Distinct | Self::Ranked(_))
    }

    /// Whether the result is one of the readings.
    pub(super) const fn is_selector(self) -> bool {
        self.keeps_row() || matches!(self, Self::Percentile(_))
    }

    /// Whether the state can keep another value of the selected reading.
    pub(super) const fn keeps_row(self) -> bool {
        matches!(self, Self::Min | Self::Max | Self::First | Self::Last | Self::Ranked(_))
    }

    /// Whether the summary of a block is not enough.
    pub(super) const fn needs_rows(self) -> bool {
        self.keeps_samples() || self.keeps_tally() || self.has_many_results()
    }

    /// Whether the state grows with each number.
    const fn keeps_samples(self) -> bool {
        matches!(
            self,
            Self::Median | Self::Stddev | Self::Percentile(_) | Self::Integral { .. } | Self::Each
        )
    }

    const fn keeps_tally(self) -> bool {
        matches!(self, Self::Distinct | Self::CountDistinct | Self::Mode)
    }

    /// For a reducer that is no ranking.
    pub(super) fn of_value(self, id: RowId, value: Value, shown: Option<Value>) -> State {
        if self.keeps_tally() {
            return State::Tally(Tally::of(id, value));
        }
        if self.keeps_row() {
            return State::Selected { id, value, shown };
        }
        let value = value.number().unwrap_or_default();
        if self.keeps_samples() {
            return State::Samples(vec![Sample { id, value }]);
        }
        State::Total { count: 1, sum: value, min: value, max: value }
    }

    /// For a reducer that needs no rows. A summary lacks the times of its extremes.
    pub(super) const fn of_summary(self, summary: &Summary) -> State {
        let Summary { count, sum, min, max, first, last } = *summary;
        let Sample { id, value } = match self {
            Self::First => first,
            Self::Last => last,
            Self::Min => Sample { value: min, ..first },
            Self::Max => Sample { value: max, ..first },
            _ => return State::Total { count, sum, min, max },
        };
        State::Selected { id, value: Value::Number(value), shown: None }
    }

    /// Of two readings with the same time, the order of arrival decides within a group. Between
    /// groups the greater value wins, as in InfluxDB. Returns the number of bytes that become free.
    pub(super) fn merge(self, state: &mut State, other: State, is_same_group: bool) -> usize {
        match (state, other) {
            (
                State::Total { count, sum, min, max },
                State::Total { count: more, sum: added, min: low, max: high },
            ) => {
                *count += more;
                *sum += added;
                *min = min.min(low);
                *max = max.max(high);
                0
            }
            (State::Samples(samples), State::Samples(more)) => {
                samples.extend(more);
                0
            }
            (State::Tally(tally), State::Tally(more)) => tally.merge(more),
            (State::Candidates(known), State::Candidates(more)) => {
                self.ranking().merge(known, more)
            }
            (
                State::Selected { id, value, shown },
                State::Selected { id: at, value: new, shown: of },
            ) => {
                let by_time = if is_same_group { at.cmp(id) } else { at.time.cmp(&id.time) };
                let by_value = new.compare(value).unwrap_or(Ordering::Equal);
                let is_better = match self {
                    Self::Min => by_value.then(by_time).is_lt(),
                    Self::Max => by_value.then(by_time.reverse()).is_gt(),
                    Self::First if is_same_group => by_time.is_lt(),
                    Self::First => by_time.reverse().then(by_value).is_gt(),
                    _ if is_same_group => by_time.is_ge(),
                    _ => by_time.then(by_value).is_gt(),
                };
                if !is_better {
                    return selected_bytes(&new, of.as_ref());
                }
                let freed = selected_bytes(value, shown.as_ref());
                *id = at;
                *value = new;
                *shown = of;
                freed
            }
            _ => unreachable!("a reducer has one kind of state"),
        }
    }

    /// Adds the result at the time `start`, or else at the time of the selected reading.
    pub(super) fn finish(self, state: State, start: Option<Nanos>, points: &mut Vec<Point>) {
        let mut add = |id: RowId, value| {
            points.push((start.unwrap_or_else(|| time::of_millis(id.time)), value));
        };
        match state {
            State::Total { count, sum, min, max } => {
                let number = match self {
                    Self::Count => count as f64,
                    Self::Sum => sum,
                    Self::Spread => max - min,
                    _ if sum.is_finite() => (sum / count as f64).clamp(min, max),
                    _ => f64::NAN,
                };
                add(RowId::default(), Value::Number(number));
            }
            State::Selected { id, value, shown } => add(id, shown.unwrap_or(value)),
            State::Tally(tally) => match self {
                Self::Mode => add(RowId::default(), tally.into_mode()),
                Self::Distinct => tally.into_values().for_each(|it| add(RowId::default(), it)),
                _ => add(RowId::default(), Value::Number(tally.len() as f64)),
            },
            State::Candidates(candidates) => {
                self.ranking().finish(candidates).into_iter().for_each(|it| add(it.id, it.shown));
            }
            State::Samples(mut samples) => {
                samples.sort_by_key(|sample| sample.id);
                if self != Self::Each {
                    samples = Vec::from_iter(self.statistic(&mut samples));
                }
                samples.into_iter().for_each(|it| add(it.id, Value::Number(it.value)));
            }
        }
    }

    fn ranking(self) -> Ranking {
        let Self::Ranked(ranking) = self else { unreachable!("only a ranking has candidates") };
        ranking
    }

    fn statistic(self, samples: &mut [Sample]) -> Option<Sample> {
        let count = samples.len() as f64;
        if self == Self::Stddev {
            let numbers = || samples.iter().map(|sample| sample.value);
            let mean = numbers().sum::<f64>() / count;
            let squares: f64 = numbers().map(|number| (number - mean).powi(2)).sum();
            return Some(Sample { value: (squares / (count - 1.0)).sqrt(), ..*samples.first()? });
        }
        samples.sort_by(|one, other| one.value.total_cmp(&other.value));
        if let Self::Percentile(percent) = self {
            #[expect(clippy::cast_possible_truncation, reason = "a rank is at most the count")]
            let rank = (count * percent / 100.0 + 0.5) as usize;
            return samples.get(rank.checked_sub(1)?).copied();
        }
        let low = samples.get(samples.len().checked_sub(1)? / 2)?;
        let high = samples.get(samples.len() / 2)?;
        Some(Sample { value: low.value.midpoint(high.value), ..*low })
    }
}

pub(super) struct Tally(BTreeMap<OrderedValue, Occurrences>);

struct Occurrences {
    count: u64,
    first: RowId,
    last: RowId,
}

impl Tally {
    pub(super) fn of(id: RowId, value: Value) -> Self {
        Self(BTreeMap::from([(OrderedValue(value), Occurrences { count: 1, first: id, last: id })]))
    }

    pub(super) fn heap_bytes(&self) -> usize {
        TREE_BYTES + self.0.keys().map(entry_bytes).sum::<usize>()
    }

    /// Returns the number of bytes that become free.
    pub(super) fn merge(&mut self, other: Self) -> usize {
        let mut freed = TREE_BYTES;
        for (value, more) in other.0 {
            match self.0.entry(value) {
                Entry::Vacant(entry) => drop(entry.insert(more)),
                Entry::Occupied(entry) => {
                    freed += entry_bytes(entry.key());
                    let known = entry.into_mut();
                    known.count += more.count;
                    known.first = known.first.min(more.first);
                    known.last = known.last.max(more.last);
                }
            }
        }
        freed
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The values in the order in which they first occurred.
    pub(super) fn into_values(self) -> impl Iterator<Item = Value> {
        let mut entries = Vec::from_iter(self.0);
        entries.sort_by_key(|(_, occurrences)| occurrences.first);
        entries.into_iter().map(|(value, _)| value.0)
    }

    /// The most frequent value. As in InfluxDB, the lower value wins a tie if no value repeats, or
    /// if it ended before the higher one began.
    fn into_mode(self) -> Value {
        let mode = self.0.into_iter().reduce(|(lower, best), (higher, next)| {
            let wins_tie = next.count > 1 && next.first.time <= best.last.time;
            let wins = next.count > best.count || (next.count == best.count && wins_tie);
            if wins { (higher, next) } else { (lower, best) }
        });
        mode.map_or(Value::Null, |(value, _)| value.0)
    }
}

fn selected_bytes(value: &Value, shown: Option<&Value>) -> usize {
    value.heap_bytes() + shown.map_or(0, Value::heap_bytes)
}

fn entry_bytes(value: &OrderedValue) -> usize {
    ENTRY_BYTES + value.0.heap_bytes()
}
