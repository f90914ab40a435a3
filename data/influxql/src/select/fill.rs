//! Fill: gives the intervals without readings a value.

use super::{Point, plan::Plan, reducer::Reducer, term::Term};
use crate::{
    error::Result,
    formula::Value,
    limits::Memory,
    syntax::Fill,
    time::{Nanos, TimeRange},
};

/// Takes the ascending points of a term, and returns them in the order of the statement. A term
/// without points stays empty. Without a start of the range, the first point begins it.
pub(super) fn apply(
    plan: &Plan<'_>,
    term: &Term,
    range: TimeRange,
    points: Vec<Point>,
    memory: &mut Memory,
) -> Result<Vec<Point>> {
    let fill = match plan.fill {
        _ if term.reducer.has_many_results() => Fill::None,
        _ if matches!(term.reducer, Reducer::Integral { .. } | Reducer::Each) => Fill::None,
        Fill::Null if term.reducer.is_count() => Fill::Number(0.0),
        fill => fill,
    };
    let mut all: Vec<(Nanos, Option<Value>)> = Vec::new();
    let mut points = points.into_iter().peekable();
    if let (Some(windows), Some((first, _)), Some(end)) = (&plan.windows, points.peek(), range.end)
        && fill != Fill::None
    {
        let mut window = windows.around(range.start.unwrap_or(*first));
        // An interval of a subquery can begin before the range.
        while let Some((time, value)) = points.next_if(|(time, _)| *time < window.start) {
            all.push((time, Some(value)));
        }
        while window.start < end {
            memory.take(size_of::<Point>())?;
            let value = points.next_if(|(start, _)| *start < window.end).map(|(_, value)| value);
            all.push((window.start, value));
            window = windows.around(window.end);
        }
    }
    all.extend(points.map(|(time, value)| (time, Some(value))));
    if plan.is_descending {
        all.reverse();
    }
    match fill {
        Fill::Previous => repeat(&mut all),
        Fill::Linear => interpolate(&mut all, term.reducer.is_count()),
        Fill::Null | Fill::None | Fill::Number(_) => {}
    }
    let default = if let Fill::Number(number) = fill { Some(number) } else { None };
    Ok(all.into_iter().map(|(time, it)| (time, it.unwrap_or_else(|| default.into()))).collect())
}

fn repeat(points: &mut [(Nanos, Option<Value>)]) {
    let mut previous = None;
    for (_, value) in points {
        if value.is_none() {
            *value = previous;
        }
        previous = value.clone();
    }
}

/// Each interval is one step, whatever its length.
fn interpolate(points: &mut [(Nanos, Option<Value>)], is_whole: bool) {
    let number = |(place, (_, value)): (usize, &(Nanos, Option<Value>))| {
        Some((place, value.as_ref()?.number()?))
    };
    let known = Vec::from_iter(points.iter().enumerate().filter_map(number));
    for (&(from, first), &(to, last)) in known.iter().zip(known.iter().skip(1)) {
        let slope = (last - first) / (to - from) as f64;
        for ((_, value), step) in points.iter_mut().take(to).skip(from + 1).zip(1_u32..) {
            let number = slope * f64::from(step) + first;
            *value = Some(Value::Number(if is_whole { number.trunc() } else { number }));
        }
    }
}
