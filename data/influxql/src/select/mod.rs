//! `SELECT`: divides the groups of each stream into series, and computes one series at a time.
//!
//! ```text
//! scope -> columns -> plan -> query -> raw                                -> output or outer query
//!                                   -> scan -> fill -> transform -> join  -> output or outer query
//! ```
//!
//! A raw select has one line per reading that has a selected field.

mod columns;
mod fill;
mod integral;
mod plan;
mod query;
mod ranking;
mod reducer;
mod scan;
mod scope;
mod term;
mod transform;
mod windows;

use std::collections::BTreeMap;
use std::iter;

use jiff::tz::{Offset, TimeZone};
use serde::ser::SerializeSeq as _;
use serde::{Serialize, Serializer};
use weft_series::{BLOCK_ROWS_MAX, Blocks, RowId, SeriesGroup, Source, Tags, merge_points};

use self::plan::Plan;
use self::query::{Context, Query, Usage};
use self::reducer::Reducer;
use self::scope::Scope;
use crate::binding::Binding;
use crate::catalog::Schema;
use crate::database::Database;
use crate::error::{Error, Result};
use crate::formula::Value;
use crate::limits::Memory;
use crate::output::Output;
use crate::syntax::{Fill, Select};
use crate::time::{self, Nanos, TimeRange};

/// A value of one term.
type Point = (Nanos, Value);

/// The values of all columns at one time.
type Line = (Nanos, Vec<Value>);

/// The rows of the answer that belong to one series.
type Lines<'a> = Box<dyn Iterator<Item = Line> + 'a>;

/// The values of the columns or of the variables in one reading.
type Reading = (RowId, Vec<Value>);

/// The parts of a measurement that have the same values in the tags of `GROUP BY`.
struct Series<'a, S: Source> {
    source: &'a S,
    plan: &'a Plan<'a>,
    range: TimeRange,
    readable: TimeRange,
    parts: &'a [Part<'a, S::Key>],
}

/// Readings with the same tags.
enum Part<'a, K> {
    /// A group, with the schema of its stream.
    Stored(&'a Schema, &'a SeriesGroup<K>),
    Inner(&'a InnerSeries),
}

/// A series in the result of a subquery.
struct InnerSeries {
    measurement: String,
    tags: Tags,
    /// The range for which the subquery ran.
    range: TimeRange,
    /// With the variables of the outer statement.
    readings: Vec<Reading>,
}

pub(crate) fn run<S: Source>(
    select: &Select,
    now: Nanos,
    epoch: Option<Nanos>,
    database: Database<'_>,
    source: &S,
    output: &mut Output,
) -> Result<()> {
    let mut context = Context {
        source,
        database,
        output,
        readable: TimeRange::default(),
        usage: Usage::default(),
    };
    let query = Query::new(&Scope::new(select, now, None)?, &mut context)?;
    context.readable = query.plan.readable();
    let format = TimeFormat { epoch, zone: &select.zone };
    query.run(TimeRange::default(), &mut context, &mut |context, head, lines| {
        context.output.add_series(head, lines.map(|line| JsonLine(&format, line)))
    })?;
    if query.plan.is_descending {
        output.reverse();
    }
    Ok(())
}

impl<'a, K> Part<'a, K> {
    fn dimensions(&self, plan: &'a Plan<'a>) -> impl Iterator<Item = (&'a str, &'a str)> {
        plan.dimensions_of(match *self {
            Self::Stored(_, group) => &group.tags,
            Self::Inner(series) => &series.tags,
        })
    }
}

impl<'a, S: Source> Series<'a, S> {
    fn lines(&self) -> Result<Lines<'a>> {
        let plan = self.plan;
        let mut memory = Memory::default();
        if plan.terms.is_empty() {
            return self.raw_lines(&mut memory);
        }
        let mut points = BTreeMap::new();
        for (range, terms) in plan.passes(self.range) {
            for ((number, term), found) in
                terms.iter().zip(self.scan(range, &terms, &mut memory)?)
            {
                let mut found = fill::apply(plan, term, range, found, &mut memory)?;
                for transform in &term.transforms {
                    found = transform.apply(&found);
                }
                points.insert(*number, found);
            }
        }
        Ok(Box::new(join(plan, points.into_values())))
    }

    /// The groups in which a row can satisfy the condition.
    fn bindings(&self) -> impl Iterator<Item = (&'a SeriesGroup<S::Key>, Binding<'a>)> {
        self.parts.iter().filter_map(|part| match *part {
            Part::Stored(schema, group) => Some((group, self.plan.bind(schema, group)?)),
            Part::Inner(_) => None,
        })
    }

    fn blocks(
        &self,
        group: &SeriesGroup<S::Key>,
        range: TimeRange,
        descending: bool,
    ) -> Blocks<'a, S::Error> {
        let blocks =
            self.source.blocks(&group.key, &range.within(self.readable).millis(), descending);
        // Rows that have lost their tags can be of different series.
        if group.is_overflow() { blocks } else { merge_points(blocks, descending) }
    }

    /// The results of the subqueries for `range`, in chunks, until the time of the query is over.
    fn inner_readings(&self, range: TimeRange) -> impl Iterator<Item = Result<&'a [Reading]>> {
        let series = self.parts.iter().filter_map(move |part| match *part {
            Part::Inner(series) if series.range == range => Some(series),
            _ => None,
        });
        let chunks = series.flat_map(|series| series.readings.chunks(BLOCK_ROWS_MAX));
        chunks.map(|chunk| self.source.check_time().map(|()| chunk).map_err(Error::of))
    }

    /// Reads each group only up to the end of the page.
    fn raw_lines(&self, memory: &mut Memory) -> Result<Lines<'a>> {
        let plan = self.plan;
        let wanted = plan.select.rows.end();
        let is_descending = plan.is_descending;
        let sort =
            |readings: &mut Vec<Reading>| {
                readings.sort_by(|one, other| {
                    if is_descending { other.0.cmp(&one.0) } else { one.0.cmp(&other.0) }
                });
            };
        let mut readings = Vec::new();
        for chunk in self.inner_readings(self.range) {
            for (id, values) in chunk? {
                let reading = (*id, plan.evaluate(values));
                memory.take(reading_bytes(&reading))?;
                readings.push(reading);
            }
        }
        for (group, mut binding) in self.bindings() {
            let fields = binding.fields().map(|(_, variable, _)| variable);
            let fields = Vec::from_iter(fields.filter(|variable| *variable < plan.selected));
            if fields.is_empty() {
                continue;
            }
            let end = wanted.saturating_add(readings.len());
            'group: for block in self.blocks(group, self.range, is_descending) {
                let mut rows = block.map_err(Error::of)?.into_rows().map_err(Error::of)?;
                if is_descending {
                    rows.reverse();
                }
                for row in rows {
                    if !binding.load(&row)
                        || fields
                            .iter()
                            .filter_map(|it| binding.values.get(*it))
                            .all(Value::is_null)
                    {
                        continue;
                    }
                    let reading = (row.id, plan.evaluate(&binding.values));
                    memory.take(reading_bytes(&reading))?;
                    readings.push(reading);
                    if readings.len() == end {
                        break 'group;
                    }
                }
            }
            if readings.len() / 2 >= wanted {
                sort(&mut readings);
                memory.release(readings.drain(wanted..).map(|it| reading_bytes(&it)).sum());
            }
        }
        sort(&mut readings);
        Ok(Box::new(readings.into_iter().map(|(id, values)| (time::of_millis(id.time), values))))
    }
}

fn reading_bytes((_, values): &Reading) -> usize {
    size_of::<Reading>() + values.iter().map(|it| size_of_val(it) + it.heap_bytes()).sum::<usize>()
}

/// Joins the points of all terms by their time, and computes the columns.
fn join<'a>(
    plan: &'a Plan<'a>,
    terms: impl Iterator<Item = Vec<Point>>,
) -> impl Iterator<Item = Line> {
    let mut terms = Vec::from_iter(terms.map(|points| points.into_iter().peekable()));
    let mut inputs = vec![Value::Null; terms.len()];
    let missing = if let Fill::Number(it) = plan.fill { Some(it) } else { None };
    iter::from_fn(move || {
        let times = terms.iter_mut().filter_map(|points| Some(points.peek()?.0));
        let time = if plan.is_descending { times.max() } else { times.min() }?;
        for ((input, points), term) in inputs.iter_mut().zip(&mut terms).zip(&plan.terms) {
            let is_integral = matches!(term.reducer, Reducer::Integral { .. });
            match points.next_if(|point| point.0 == time) {
                Some((_, value)) => *input = value,
                // An integral is filled only in the rows that other terms have.
                None if is_integral && plan.fill == Fill::Previous => {}
                None => *input = missing.into(),
            }
        }
        Some((time, plan.evaluate(&inputs)))
    })
}

struct TimeFormat<'a> {
    /// `None` for RFC 3339.
    epoch: Option<Nanos>,
    zone: &'a TimeZone,
}

struct JsonLine<'a>(&'a TimeFormat<'a>, Line);

impl Serialize for JsonLine<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        let Self(format, (time, values)) = self;
        let mut list = serializer.serialize_seq(None)?;
        if let Some(unit) = format.epoch {
            list.serialize_element(&(time / unit))?;
        } else {
            let time = time::timestamp(*time);
            match format.zone.to_offset(time) {
                Offset::UTC => list.serialize_element(&format_args!("{time}"))?,
                at => list.serialize_element(&format_args!("{}", time.display_with_offset(at)))?,
            }
        }
        values.iter().try_for_each(|value| list.serialize_element(value))?;
        list.end()
    }
}
