//! Transformation: a function of consecutive points, such as `derivative`.

use super::Point;
use crate::{
    error::{Error, Result},
    formula::Value,
    syntax::Expr,
    time::{Nanos, SECOND},
};

/// Maximum number of the points of a moving average.
const AVERAGED_MAX: usize = 1_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transform {
    /// With a unit, the change is divided by the time between the points.
    Change {
        unit: Option<Nanos>,
        is_non_negative: bool,
    },
    Elapsed {
        unit: Nanos,
    },
    MovingAverage {
        points: usize,
    },
    CumulativeSum,
}

impl Transform {
    /// `options` are the arguments after the first.
    pub(super) fn new(name: &str, options: &[Expr], interval: Option<Nanos>) -> Result<Self> {
        let unit = |default| match options {
            [] => Ok(default),
            [Expr::Duration(unit @ 1..)] => Ok(*unit),
            _ => Err(format!("the second argument of {name}() must be a duration such as 1s")),
        };
        let is_non_negative = name.starts_with("non_negative_");
        Ok(match (name, options) {
            ("derivative" | "non_negative_derivative", _) => {
                Self::Change { unit: Some(unit(interval.unwrap_or(SECOND))?), is_non_negative }
            }
            ("difference" | "non_negative_difference", []) => {
                Self::Change { unit: None, is_non_negative }
            }
            ("cumulative_sum", []) => Self::CumulativeSum,
            ("difference" | "non_negative_difference" | "cumulative_sum", _) => {
                return Err(format!("{name}() takes one argument").into());
            }
            ("elapsed", _) => Self::Elapsed { unit: unit(1)? },
            ("moving_average", _) => {
                let points = if let [Expr::Integer(it)] = options { *it } else { 0 };
                match usize::try_from(points) {
                    Ok(points @ 2..=AVERAGED_MAX) => Self::MovingAverage { points },
                    _ => return Err(format!("{name}() takes 2 to {AVERAGED_MAX} points").into()),
                }
            }
            _ => return Err(Error::unsupported(format_args!("the function {name}()"))),
        })
    }

    /// Number of the points that precede the first result.
    pub(super) const fn earlier_points(self) -> usize {
        match self {
            Self::Change { .. } | Self::Elapsed { .. } => 1,
            Self::MovingAverage { points } => points - 1,
            Self::CumulativeSum => 0,
        }
    }

    /// Skips the points without a number, and follows the order of the others.
    pub(super) fn apply(self, points: &[Point]) -> Vec<Point> {
        let numbers = points.iter().filter_map(|(time, value)| Some((*time, value.number()?)));
        let mut numbers = Vec::from_iter(numbers);
        if matches!(self, Self::Change { .. }) {
            numbers.dedup_by_key(|(time, _)| *time);
        }
        let mut sum: f64 = numbers.iter().take(self.earlier_points()).map(|(_, it)| it).sum();
        let result = |window: &[(Nanos, f64)]| {
            let &(earlier, first) = window.first()?;
            let &(time, last) = window.last()?;
            let number = match self {
                Self::Change { unit, is_non_negative } => {
                    let units = unit.map_or(1.0, |it| (time - earlier).abs() as f64 / it as f64);
                    Some((last - first) / units).filter(|it| !(is_non_negative && *it < 0.0))?
                }
                Self::Elapsed { unit } => ((time - earlier) / unit) as f64,
                Self::MovingAverage { points } => {
                    let total = sum + last;
                    sum = total - first;
                    total / points as f64
                }
                Self::CumulativeSum => {
                    sum += last;
                    sum
                }
            };
            Some((time, Value::Number(number)))
        };
        numbers.windows(self.earlier_points() + 1).filter_map(result).collect()
    }
}
