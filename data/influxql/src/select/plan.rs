//! Plan: a checked `SELECT`, with its names resolved against the streams that it reads.

use std::collections::{BTreeMap, BTreeSet};

use weft_series::{SeriesGroup, Source, Tags};

use super::{
    columns,
    reducer::Reducer,
    term::{self, Term},
    windows::Windows,
};
use crate::{
    binding::{Binding, Kind, Variable},
    catalog::{Schema, Stream, stream_names},
    condition::Condition,
    error::{Error, Result},
    formula::{Formula, Value},
    limits::{Memory, SERIES_MAX, check_width},
    syntax::{Cast, Expr, Fill, Select},
    time::{Clock, Nanos, TimeRange},
};

/// Terms that read the same range, each with its number.
pub(super) type Pass<'a> = (TimeRange, Vec<(usize, &'a Term)>);

pub(super) struct Plan<'a> {
    pub(super) select: &'a Select,
    /// Names of the columns, from `time` on.
    pub(super) names: Vec<String>,
    /// Empty if the statement selects readings as they are.
    pub(super) terms: Vec<Term>,
    /// Number of the variables that the columns use. They precede those of the condition.
    pub(super) selected: usize,
    pub(super) range: TimeRange,
    pub(super) windows: Option<Windows>,
    /// One per column after `time`. The inputs are the terms, or else the variables.
    formulas: Vec<Formula>,
    variables: Vec<Variable>,
    condition: Condition,
    /// The tags of `GROUP BY`.
    dimensions: BTreeSet<String>,
}

impl<'a> Plan<'a> {
    /// Also returns the streams.
    pub(super) fn new<S: Source>(
        select: &'a Select,
        now: Nanos,
        source: &S,
    ) -> Result<(Self, Vec<Stream<S::Key>>)> {
        let clock = Clock { now, zone: &select.zone };
        let (_, mut range) = Condition::split(select.condition.as_ref(), &clock, &mut Vec::new())?;
        let windows = Windows::new(&select.group_by, &clock, range)?;
        if windows.is_some() {
            range.end.get_or_insert(now + 1);
        }
        let streams = load(select, source)?;
        let schema = Schema::of(streams.iter().flat_map(|stream| &stream.groups));
        let dimensions = dimensions(&select.group_by, &schema)?;
        let columns = columns::expand(&select.columns, &schema, &dimensions)?;
        let mut variables = Vec::new();
        let interval = windows.as_ref().map(Windows::length);
        let (formulas, terms) = term::compile(&columns, interval, &mut variables)?;
        let selected = variables.len();
        let (condition, _) = Condition::split(select.condition.as_ref(), &clock, &mut variables)?;
        let time = select.columns.iter().find(|(expression, _)| expression.is_time());
        let mut names = vec![time.and_then(|it| it.1.clone()).unwrap_or_else(|| "time".into())];
        names.extend(columns::names(&columns));
        let plan = Self {
            select,
            names,
            terms,
            selected,
            range,
            windows,
            formulas,
            variables,
            condition,
            dimensions,
        };
        plan.check(&schema)?;
        Ok((plan, streams))
    }

    fn check(&self, schema: &Schema) -> Result<()> {
        let is_constant = |formula: &Formula| !formula.has_input(&|_| true);
        if self.select.columns.iter().all(|(expression, _)| expression.is_time())
            || self.formulas.iter().any(is_constant)
        {
            return Err("each column needs a field; select one, or *".into());
        }
        if self.terms.is_empty() && !self.formulas.is_empty() {
            if self.windows.is_some() {
                return Err("GROUP BY time() needs an aggregate, such as mean() or last()".into());
            }
            if matches!(self.select.fill, Fill::None | Fill::Linear) {
                return Err("fill() needs an aggregate, such as mean() or last()".into());
            }
        }
        for term in self.terms.iter().filter(|term| !term.takes_texts()) {
            let field = self.variables.get(term.variable).filter(|it| {
                it.kind(schema) == Some(Kind::Text) && schema.fields.contains_key(&it.name)
            });
            if let Some(Variable { name, .. }) = field {
                return Err(format!("{name:?} has texts; use count(), first() or last()").into());
            }
        }
        Ok(())
    }

    /// `None` if no row of the group can satisfy the condition.
    pub(super) fn bind<K>(&self, schema: &Schema, group: &SeriesGroup<K>) -> Option<Binding<'_>> {
        Binding::new(&self.variables, &self.condition, schema, group)
    }

    /// The tags of `GROUP BY` with their values. A missing tag has the empty text.
    pub(super) fn dimensions_of<'b>(
        &'b self,
        tags: &'b Tags,
    ) -> impl Iterator<Item = (&'b str, &'b str)> {
        self.dimensions.iter().map(|name| (name.as_str(), tags.get(name).unwrap_or_default()))
    }

    /// The values of the columns after `time`.
    pub(super) fn evaluate(&self, inputs: &[Value]) -> Vec<Value> {
        self.formulas.iter().map(|formula| formula.evaluate(inputs)).collect()
    }

    /// Whether the answer has the time of the selected reading, and not the start of the range.
    pub(super) fn shows_selected_time(&self) -> bool {
        let mut calls = self.terms.iter().filter(|term| term.shown.is_none());
        self.windows.is_none()
            && calls.next().is_some_and(|term| Reducer::is_selector(term.reducer))
            && calls.next().is_none()
    }

    /// A transformation also reads the intervals before its first result.
    pub(super) fn passes(&self) -> impl Iterator<Item = Pass<'_>> {
        let mut passes = BTreeMap::<Nanos, Vec<_>>::new();
        let interval = self.windows.as_ref().map_or(0, Windows::length);
        for (number, term) in self.terms.iter().enumerate() {
            passes.entry(term.earlier_intervals() * interval).or_default().push((number, term));
        }
        passes.into_iter().map(|(margin, terms)| {
            let TimeRange { start, end } = self.range;
            let range = if self.select.is_descending {
                TimeRange { start, end: end.map(|end| end + margin) }
            } else {
                TimeRange { start: start.map(|start| start - margin), end }
            };
            (range, terms)
        })
    }
}

/// Loads the groups of all times, so the columns and their types do not depend on the range.
fn load<S: Source>(select: &Select, source: &S) -> Result<Vec<Stream<S::Key>>> {
    let mut memory = Memory::default();
    let mut series = 0;
    let load = |name| {
        let stream = Stream::load(source, name, &TimeRange::default().millis())?;
        memory.take(stream.memory_bytes())?;
        series += stream.groups.len();
        if series > SERIES_MAX {
            return Err(format!("more than {SERIES_MAX} series; select fewer streams").into());
        }
        Ok(stream)
    };
    stream_names(source, &select.from)?.into_iter().map(load).collect()
}

fn dimensions(group_by: &[Expr], schema: &Schema) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for expression in group_by {
        match expression {
            Expr::Call(name, _) if name == "time" => {}
            _ if expression.is_time() => return Err("write the interval, as in time(1h)".into()),
            Expr::Name(name, _) => drop(names.insert(name.clone())),
            Expr::Wildcard(_) | Expr::Regex(_) => {
                let is_covered = |name: &&String| columns::covers(expression, name, Cast::Tag);
                names.extend(schema.tags.iter().filter(is_covered).cloned());
            }
            _ => return Err(Error::unsupported("GROUP BY anything but time() and tags")),
        }
        check_width(names.len(), "tags in GROUP BY")?;
    }
    Ok(names)
}
