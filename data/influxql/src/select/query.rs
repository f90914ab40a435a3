//! Query: a planned `SELECT` with its streams and subqueries, which yields one series at a time.
//!
//! A subquery runs first. Of its rows, only those that satisfy the outer condition stay in memory,
//! with the values that the outer columns use.

use std::collections::BTreeMap;

use weft_series::{BLOCK_ROWS_MAX, RowId, Source, Tags};

use super::{InnerSeries, Lines, Part, Series, plan::Plan, reading_bytes, scope::Scope};
use crate::{
    catalog::{NAME_BYTES, Schema, Stream},
    database::Database,
    error::{Error, Result},
    formula::Value,
    limits::{Memory, SERIES_MAX, count_subquery},
    output::{Head, Output},
    syntax::Measurement,
    time::{self, TimeRange},
};

/// The state that a statement shares with its subqueries.
pub(super) struct Context<'a, S> {
    pub(super) source: &'a S,
    pub(super) database: Database<'a>,
    pub(super) output: &'a mut Output,
    /// See [`Plan::readable`].
    pub(super) readable: TimeRange,
    pub(super) usage: Usage,
}

/// The amounts that have a limit.
#[derive(Default)]
pub(super) struct Usage {
    memory: Memory,
    series: usize,
    subqueries: usize,
    runs: usize,
}

/// Takes a series of the result.
type Sink<'a, S> = dyn FnMut(&mut Context<'_, S>, &Head<'_>, Lines<'_>) -> Result<()> + 'a;

pub(super) struct Query<'a, S: Source> {
    pub(super) plan: Plan<'a>,
    /// The names in all streams and subqueries.
    schema: Schema,
    streams: Vec<Stream<S::Key>>,
    subqueries: Vec<Self>,
}

impl<'a, S: Source> Query<'a, S> {
    pub(super) fn new(scope: &Scope<'a>, context: &mut Context<'_, S>) -> Result<Self> {
        let streams = context.load(&scope.select.from)?;
        let mut schema = Schema::of(streams.iter().flat_map(|stream| &stream.groups));
        let mut subqueries = Vec::new();
        for select in &scope.select.subqueries {
            count_subquery(&mut context.usage.subqueries)?;
            let subquery = Self::new(&Scope::new(select, scope.clock.now, Some(scope))?, context)?;
            schema.extend(subquery.plan.result_schema(&subquery.schema)?);
            subqueries.push(subquery);
        }
        let plan = Plan::new(scope, &schema, &mut context.usage.memory)?;
        Ok(Self { plan, schema, streams, subqueries })
    }

    /// Computes the series within the `outer` range, sorted by measurement and tags.
    pub(super) fn run(
        &self,
        outer: TimeRange,
        context: &mut Context<'_, S>,
        sink: &mut Sink<'_, S>,
    ) -> Result<()> {
        let plan = &self.plan;
        let Context { source, readable, .. } = *context;
        let range = plan.range.within(outer);
        let columns = Vec::from_iter(plan.names.iter().map(String::as_str));
        let inner = self.run_subqueries(range, context)?;
        let mut measurements = BTreeMap::<&str, (Vec<_>, Vec<_>)>::new();
        for stream in &self.streams {
            measurements.entry(&stream.measurement).or_default().0.push(stream);
        }
        for series in &inner {
            measurements.entry(&series.measurement).or_default().1.push(Part::Inner(series));
        }
        for (name, (streams, mut parts)) in measurements {
            for stream in streams {
                let is_read = |group: &_| plan.bind(&stream.schema, group).is_some();
                for warning in stream.warnings(source, &range.millis(), is_read)? {
                    context.output.warn(warning);
                }
                parts.extend(stream.groups.iter().map(|group| Part::Stored(&stream.schema, group)));
            }
            parts.sort_by(|one, other| one.dimensions(plan).cmp(other.dimensions(plan)));
            let mut count = 0;
            for parts in parts.chunk_by(|one, next| one.dimensions(plan).eq(next.dimensions(plan)))
            {
                if count == plan.select.series.end() {
                    break;
                }
                source.check_time().map_err(Error::of)?;
                let mut lines = Series { source, plan, range, readable, parts }.lines()?.peekable();
                count += usize::from(lines.peek().is_some());
                if count > plan.select.series.offset {
                    let tags =
                        parts.iter().take(1).flat_map(|part| part.dimensions(plan)).collect();
                    let head = Head { name, tags, columns: &columns };
                    sink(context, &head, Box::new(plan.select.rows.of(lines)))?;
                }
            }
        }
        Ok(())
    }

    fn run_subqueries(
        &self,
        range: TimeRange,
        context: &mut Context<'_, S>,
    ) -> Result<Vec<InnerSeries>> {
        let mut all = Vec::new();
        let Schema { tags, fields, .. } = &self.schema;
        let mut selected = self.plan.variables.iter().take(self.plan.selected);
        if !selected.any(|it| fields.contains_key(&it.name) || tags.contains(&it.name)) {
            return Ok(all);
        }
        for subquery in &self.subqueries {
            for (range, _) in self.plan.passes(range) {
                count_subquery(&mut context.usage.runs)?;
                subquery.run(range, context, &mut |context, head, lines| {
                    all.push(self.keep(all.len(), range, head, lines, context)?);
                    Ok(())
                })?;
            }
        }
        Ok(all)
    }

    /// Turns the lines of a subquery into readings. The `number` of the series orders equal times.
    fn keep(
        &self,
        number: usize,
        range: TimeRange,
        head: &Head<'_>,
        lines: Lines<'_>,
        context: &mut Context<'_, S>,
    ) -> Result<InnerSeries> {
        let Plan { variables, condition, selected, .. } = &self.plan;
        let memory = &mut context.usage.memory;
        let tags = Tags::from_iter(head.tags.iter().map(|(name, value)| (*name, *value)));
        let names = tags.iter().flat_map(<[_; 2]>::from).chain([head.name]);
        memory.take(names.map(|name| NAME_BYTES + name.len()).sum())?;
        let column = |name: &str| head.columns.iter().skip(1).position(|it| *it == name);
        let columns = Vec::from_iter(variables.iter().map(|variable| column(&variable.name)));
        let mut values = Vec::from_iter(variables.iter().map(|variable| variable.read_tag(&tags)));
        let mut readings = Vec::new();
        for (count, (time, line)) in lines.enumerate() {
            if count % BLOCK_ROWS_MAX == 0 {
                context.source.check_time().map_err(Error::of)?;
            }
            for (value, column) in values.iter_mut().zip(&columns) {
                match column.and_then(|column| line.get(column)) {
                    Some(Value::Number(number)) if !number.is_finite() => *value = Value::Null,
                    Some(found) => *value = found.clone(),
                    None => {}
                }
            }
            if condition.decide(&values, &|_| false) == Some(true) {
                let id = RowId { position: number as u64, ..RowId::at(time::to_millis(time)) };
                let reading = (id, values.iter().take(*selected).cloned().collect());
                memory.take(reading_bytes(&reading))?;
                readings.push(reading);
            }
        }
        Ok(InnerSeries { measurement: head.name.to_owned(), tags, range, readings })
    }
}

impl<S: Source> Context<'_, S> {
    /// Loads the groups of all times, so the columns and their types do not depend on the range.
    fn load(&mut self, from: &[Measurement]) -> Result<Vec<Stream<S::Key>>> {
        let selection = self.database.find(self.source, from)?;
        if let Some(warning) = selection.warning() {
            self.output.warn(warning);
        }
        let mut streams = Vec::new();
        for named in selection.streams {
            let stream = Stream::load(self.source, named, &TimeRange::default().millis())?;
            self.usage.memory.take(stream.memory_bytes())?;
            self.usage.series += stream.groups.len();
            if self.usage.series > SERIES_MAX {
                return Err(format!("more than {SERIES_MAX} series; select fewer streams").into());
            }
            streams.push(stream);
        }
        Ok(streams)
    }
}
