//! Plan: a checked `SELECT`, with its names resolved against the streams that it reads.

use std::collections::{BTreeMap, BTreeSet};

use weft_series::{SeriesGroup, Tags};

use super::{
    columns,
    reducer::Reducer,
    scope::Scope,
    term::{self, Term},
    windows::Windows,
};
use crate::{
    binding::{Binding, Kind, Variable},
    catalog::Schema,
    condition::Condition,
    error::{Error, Result},
    formula::{Formula, Value},
    limits::{Memory, check_width},
    syntax::{Cast, Expr, Fill, Select},
    time::{Nanos, TimeRange},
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
    /// The bounds of the statement itself.
    pub(super) range: TimeRange,
    pub(super) fill: Fill,
    pub(super) is_descending: bool,
    pub(super) windows: Option<Windows>,
    /// One per column after `time`. The inputs are the terms, or else the variables.
    formulas: Vec<Formula>,
    pub(super) variables: Vec<Variable>,
    pub(super) condition: Condition,
    /// The tags of `GROUP BY`, with those of the outer statements.
    dimensions: BTreeSet<String>,
}

impl<'a> Plan<'a> {
    /// `schema` has the names of all streams and subqueries that the statement reads.
    pub(super) fn new(scope: &Scope<'a>, schema: &Schema, memory: &mut Memory) -> Result<Self> {
        let Scope { select, ref clock, is_descending, .. } = *scope;
        let windows = Windows::new(scope.intervals, clock, scope.range)?;
        let mut dimensions = dimensions(&select.group_by, schema)?;
        let columns = columns::expand(&select.columns, schema, &dimensions, memory)?;
        dimensions.extend(scope.tags.iter().map(|tag| (*tag).to_owned()));
        check_width(dimensions.len(), "tags in GROUP BY")?;
        let mut variables = Vec::new();
        let interval = windows.as_ref().map(Windows::length);
        let (formulas, terms) = term::compile(&columns, interval, &mut variables)?;
        let selected = variables.len();
        let (condition, _) = Condition::split(select.condition.as_ref(), clock, &mut variables)?;
        let time = select.columns.iter().find(|(expression, _)| expression.is_time());
        let mut names = vec![time.and_then(|it| it.1.clone()).unwrap_or_else(|| "time".into())];
        names.extend(columns::names(&columns));
        memory.take(names.iter().map(String::len).sum())?;
        // As in InfluxDB, a subquery omits its empty intervals, also those of `count`.
        let fill = match select.fill {
            Fill::Null if scope.is_subquery => Fill::None,
            fill => fill,
        };
        let plan = Self {
            select,
            names,
            terms,
            selected,
            range: scope.stated,
            fill,
            is_descending,
            windows,
            formulas,
            variables,
            condition,
            dimensions,
        };
        plan.check(schema)?;
        Ok(plan)
    }

    /// The names that an outer statement sees. `schema` is that of [`Self::new`].
    pub(super) fn result_schema(&self, schema: &Schema) -> Result<Schema> {
        let has_numbers = |formula: &Formula| {
            let Formula::Input(input) = *formula else { return true };
            let variable = match self.terms.get(input) {
                Some(term) if term.reducer.is_count() => return true,
                Some(term) => term.shown.unwrap_or(term.variable),
                None => input,
            };
            self.variables.get(variable).is_none_or(|variable| {
                let name = &variable.name;
                let is_known = schema.fields.contains_key(name) || schema.tags.contains(name);
                !is_known || variable.kind(schema) == Some(Kind::Number)
            })
        };
        let names = self.names.iter().skip(1).cloned();
        let fields = names.zip(self.formulas.iter().map(has_numbers)).collect();
        let tags = dimensions(&self.select.group_by, schema)?;
        Ok(Schema { tags, fields, ..Schema::default() })
    }

    fn check(&self, schema: &Schema) -> Result<()> {
        let is_constant = |formula: &Formula| !formula.has_input(&|_| true);
        if self.select.columns.iter().all(|(expression, _)| expression.is_time())
            || self.formulas.iter().any(is_constant)
        {
            return Err("each column needs a field; select one, or *".into());
        }
        if self.terms.is_empty() && !self.formulas.is_empty() {
            if self.select.has_intervals() {
                return Err("GROUP BY time() needs an aggregate, such as mean() or last()".into());
            }
            if matches!(self.select.fill, Fill::None | Fill::Linear) {
                return Err("fill() needs an aggregate, such as mean() or last()".into());
            }
        }
        if self.select.has_intervals() && self.terms.iter().any(|it| it.reducer == Reducer::Each) {
            return Err("with GROUP BY time(), write an aggregate: derivative(mean(..))".into());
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

    /// At least one pass, each with another range. A transformation also reads the intervals
    /// before its first result.
    pub(super) fn passes(&self, range: TimeRange) -> impl Iterator<Item = Pass<'_>> {
        let mut passes = BTreeMap::<Nanos, Vec<_>>::new();
        let bound = if self.is_descending { range.end } else { range.start };
        let interval = bound.and(self.windows.as_ref()).map_or(0, Windows::length);
        for (number, term) in self.terms.iter().enumerate() {
            passes.entry(term.earlier_intervals() * interval).or_default().push((number, term));
        }
        if passes.is_empty() {
            passes.insert(0, Vec::new());
        }
        passes.into_iter().map(move |(margin, terms)| (self.widen(range, margin), terms))
    }

    /// The times that an outermost statement reads. As in InfluxDB, a transformation in a subquery
    /// finds no earlier interval beyond them.
    pub(super) fn readable(&self) -> TimeRange {
        let intervals = self.terms.iter().map(Term::readable_intervals).max().unwrap_or(0);
        self.widen(self.range, intervals * self.windows.as_ref().map_or(0, Windows::length))
    }

    /// Moves the bound at which the result begins.
    fn widen(&self, TimeRange { start, end }: TimeRange, margin: Nanos) -> TimeRange {
        if self.is_descending {
            TimeRange { start, end: end.map(|end| end + margin) }
        } else {
            TimeRange { start: start.map(|start| start - margin), end }
        }
    }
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
