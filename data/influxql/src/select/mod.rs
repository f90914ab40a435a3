//! `SELECT`: divides the groups of each stream into series, and computes one series at a time.
//!
//! ```text
//! columns -> plan -> raw                                    -> output
//!                 -> scan (reducer, windows) -> fill -> transform -> join -> output
//! ```

mod columns;
mod fill;
mod plan;
mod raw;
mod reducer;
mod scan;
mod term;
mod transform;
mod windows;

use std::{collections::BTreeMap, iter};

use jiff::tz::{Offset, TimeZone};
use serde::{Serialize, Serializer, ser::SerializeSeq as _};
use weft_series::{SeriesGroup, Source};

use self::plan::Plan;
use crate::{
    binding::Binding,
    catalog::{Schema, Stream},
    error::{Error, Result},
    formula::Value,
    limits::Memory,
    output::{Head, Output},
    syntax::{Fill, Select},
    time::{self, Nanos},
};

/// A value of one term.
type Point = (Nanos, Value);

/// The values of all columns at one time.
type Line = (Nanos, Vec<Value>);

/// The rows of the answer that belong to one series, before `LIMIT` and `OFFSET`.
type Lines<'a> = Box<dyn Iterator<Item = Line> + 'a>;

/// The groups of a stream that have the same values in the tags of `GROUP BY`.
struct Series<'a, S: Source> {
    source: &'a S,
    plan: &'a Plan<'a>,
    schema: &'a Schema,
    groups: Vec<&'a SeriesGroup<S::Key>>,
}

pub(crate) fn run<S: Source>(
    select: &Select,
    now: Nanos,
    epoch: Option<Nanos>,
    source: &S,
    output: &mut Output,
) -> Result<()> {
    let (plan, streams) = Plan::new(select, now, source)?;
    let columns = Vec::from_iter(plan.names.iter().map(String::as_str));
    let format = TimeFormat { epoch, zone: &select.zone };
    for stream in &streams {
        warn(&plan, stream, source, output)?;
        let mut count = 0;
        for groups in divide(&plan, stream) {
            if count == select.series.end() {
                break;
            }
            let tags = groups.first().map(|group| plan.dimensions_of(&group.tags).collect());
            let series = Series { source, plan: &plan, schema: &stream.schema, groups };
            let mut lines = series.lines()?.peekable();
            count += usize::from(lines.peek().is_some());
            if count > select.series.offset {
                let tags = tags.unwrap_or_default();
                let head = Head { name: &stream.name, tags, columns: &columns };
                output.add_series(&head, select.rows.of(lines).map(|it| JsonLine(&format, it)))?;
            }
        }
    }
    if select.is_descending {
        output.reverse();
    }
    Ok(())
}

/// The groups of each series, sorted by the tags of `GROUP BY`.
fn divide<'a, K>(plan: &Plan<'_>, stream: &'a Stream<K>) -> Vec<Vec<&'a SeriesGroup<K>>> {
    let values = |group: &'a SeriesGroup<K>| plan.dimensions_of(&group.tags);
    let mut groups = Vec::from_iter(&stream.groups);
    groups.sort_by(|one, other| values(one).cmp(values(other)));
    groups.chunk_by(|one, other| values(one).eq(values(other))).map(<[_]>::to_vec).collect()
}

/// Reports the readings that the answer lacks.
fn warn<S: Source>(
    plan: &Plan<'_>,
    stream: &Stream<S::Key>,
    source: &S,
    output: &mut Output,
) -> Result<()> {
    let Stream { name, groups, schema } = stream;
    let mut truncated = groups.iter().filter(|group| group.is_truncated);
    if truncated.any(|group| group.is_overflow() || plan.bind(schema, group).is_some()) {
        output.warn_of_truncation(name);
    }
    for span in source.erased(name, &plan.range.millis()).map_err(Error::of)? {
        let [since, until] =
            [span.since, span.until].map(|it| time::timestamp(time::of_millis(it)));
        output.warn(format!("the owner erased the readings of {name:?} from {since} to {until}"));
    }
    Ok(())
}

impl<'a, S: Source> Series<'a, S> {
    fn lines(&self) -> Result<Lines<'a>> {
        let plan = self.plan;
        let mut memory = Memory::default();
        if plan.terms.is_empty() {
            return self.raw_lines(&mut memory);
        }
        let mut points = BTreeMap::new();
        for (range, terms) in plan.passes() {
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
    fn bindings(&self) -> impl Iterator<Item = (&'a S::Key, Binding<'a>)> {
        let plan = self.plan;
        let schema = self.schema;
        self.groups.iter().filter_map(move |&group| Some((&group.key, plan.bind(schema, group)?)))
    }
}

/// Joins the points of all terms by their time, and computes the columns.
fn join<'a>(
    plan: &'a Plan<'a>,
    terms: impl Iterator<Item = Vec<Point>>,
) -> impl Iterator<Item = Line> {
    let mut terms = Vec::from_iter(terms.map(|points| points.into_iter().peekable()));
    let mut inputs = Vec::new();
    let missing = if let Fill::Number(it) = plan.select.fill { Some(it) } else { None };
    iter::from_fn(move || {
        let times = terms.iter_mut().filter_map(|points| Some(points.peek()?.0));
        let time = if plan.select.is_descending { times.max() } else { times.min() }?;
        inputs.clear();
        inputs.extend(terms.iter_mut().map(|points| {
            points.next_if(|point| point.0 == time).map_or_else(|| missing.into(), |point| point.1)
        }));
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
