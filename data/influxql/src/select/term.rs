//! Term: an aggregate of one field with its transformations, such as `derivative(mean(t), 1h)`.

use weft_series::RowId;

use super::{
    columns::{Column, ranked_tags},
    ranking::Candidate,
    reducer::{Reducer, State},
    transform::Transform,
};
use crate::{
    binding::{Role, Variable},
    error::{Error, Result},
    formula::{Formula, OrderedValue, Value},
    limits::intern,
    syntax::Expr,
    time::Nanos,
};

#[derive(Clone, PartialEq)]
pub(super) struct Term {
    /// The field.
    pub(super) variable: usize,
    pub(super) reducer: Reducer,
    /// The innermost comes first.
    pub(super) transforms: Vec<Transform>,
    /// For `room` in `SELECT max(t), room`: the variable to show of the selected reading.
    pub(super) shown: Option<usize>,
    /// For `room` in `top(t, room, 3)`: the variables of which each value is selected once.
    pub(super) tags: Vec<usize>,
}

/// An input of a column.
#[derive(PartialEq)]
enum Input {
    Variable(usize),
    Term(Term),
}

/// Returns the formula of each column, and their terms. Without a term, the inputs are variables.
pub(super) fn compile(
    columns: &[Column],
    interval: Option<Nanos>,
    variables: &mut Vec<Variable>,
) -> Result<(Vec<Formula>, Vec<Term>)> {
    let mut inputs = Vec::new();
    let mut input = |expression: &Expr| {
        let input = match expression {
            Expr::Call(name, arguments) => {
                Input::Term(Term::new(name, arguments, interval, variables)?)
            }
            _ => Input::Variable(variable(expression, "a column", variables)?),
        };
        intern(&mut inputs, input)
    };
    let formulas = columns.iter().map(|(expression, _)| Formula::new(expression, &mut input));
    let formulas = formulas.collect::<Result<_>>()?;
    let calls = Vec::from_iter(inputs.iter().filter_map(|input| match input {
        Input::Term(term) => Some(term),
        Input::Variable(_) => None,
    }));
    if calls.is_empty() {
        return Ok((formulas, Vec::new()));
    }
    if calls.len() > 1 && calls.iter().any(|term| term.reducer.has_many_results()) {
        return Err(
            "distinct(), top() and bottom() allow no other function; split the statement".into()
        );
    }
    let term = |input: &Input| match (input, calls.as_slice()) {
        (Input::Term(term), _) => Ok(term.clone()),
        (Input::Variable(shown), [only])
            if only.reducer.keeps_row() && only.transforms.is_empty() =>
        {
            Ok(Term { shown: Some(*shown), ..(*only).clone() })
        }
        _ => {
            Err("a tag or field without a function can only accompany one first(), last(), min(), \
                  max(), top() or bottom(); give it a function, or move the tag to GROUP BY"
                .into())
        }
    };
    Ok((formulas, inputs.iter().map(term).collect::<Result<_>>()?))
}

impl Term {
    fn new(
        name: &str,
        arguments: &[Expr],
        interval: Option<Nanos>,
        variables: &mut Vec<Variable>,
    ) -> Result<Self> {
        let options = arguments.get(1..).unwrap_or_default();
        let first = || arguments.first().ok_or_else(|| format!("{name}() needs a field"));
        let mut of_field = |reducer| {
            let mut variable = |argument| variable(argument, &format!("{name}()"), variables);
            let field = variable(first()?)?;
            let tags = ranked_tags(name, arguments).iter().map(variable).collect::<Result<_>>()?;
            Ok::<_, Error>(Self {
                variable: field,
                reducer,
                transforms: Vec::new(),
                shown: None,
                tags,
            })
        };
        if name == "count"
            && let [Expr::Call(inner, arguments)] = arguments
            && inner == "distinct"
        {
            let distinct = Self::new(inner, arguments, interval, variables)?;
            return Ok(Self { reducer: Reducer::CountDistinct, ..distinct });
        }
        if let Some(reducer) = Reducer::named(name) {
            return of_field(reducer.with_options(name, options)?);
        }
        let transform = Transform::new(name, options, interval)?;
        let mut term = match first()? {
            Expr::Call(name, arguments) => Self::new(name, arguments, interval, variables)?,
            _ => of_field(Reducer::Each)?,
        };
        if term.reducer != Reducer::Each && interval.is_none() {
            return Err(format!("{name}() of an aggregate needs GROUP BY time()").into());
        }
        term.transforms.push(transform);
        Ok(term)
    }

    /// The state after one `value` of the field. `variables` are those of its reading.
    pub(super) fn state_of(&self, id: RowId, value: Value, variables: &[Value]) -> State {
        let read = |variable: usize| variables.get(variable).cloned().unwrap_or_default();
        let shown = self.shown.map(read);
        if !matches!(self.reducer, Reducer::Ranked(_)) {
            return self.reducer.of_value(id, value, shown);
        }
        let number = value.number().unwrap_or_default();
        let tags = self.tags.iter().map(|tag| OrderedValue(read(*tag))).collect();
        State::Candidates(vec![Candidate { id, number, shown: shown.unwrap_or(value), tags }])
    }

    pub(super) fn takes_texts(&self) -> bool {
        self.reducer.takes_texts() && (self.transforms.is_empty() || self.reducer.is_count())
    }

    /// Number of the intervals to read before the range. InfluxDB 1.6 reads one for a moving
    /// average of any length.
    pub(super) fn earlier_intervals(&self) -> Nanos {
        if self.reducer == Reducer::Each {
            return 0;
        }
        self.transforms.iter().map(|transform| Nanos::from(transform.earlier_points() > 0)).sum()
    }

    /// Number of the intervals before the range that a subquery may read.
    pub(super) fn readable_intervals(&self) -> Nanos {
        let intervals = |transform: &Transform| match *transform {
            Transform::MovingAverage { points } => points as Nanos,
            _ => 1,
        };
        self.transforms.iter().map(intervals).sum()
    }
}

fn variable(expression: &Expr, place: &str, variables: &mut Vec<Variable>) -> Result<usize> {
    let part = match expression {
        _ if expression.is_time() => "time".to_owned(),
        Expr::Name(name, cast) => {
            return intern(variables, Variable::new(name, *cast, Role::Selected));
        }
        Expr::Call(name, _) => format!("{name}()"),
        Expr::Wildcard(_) | Expr::Regex(_) => {
            "* or a regular expression with arithmetic".to_owned()
        }
        Expr::Text(_) => return Err("write the name of a field in double quotes".into()),
        _ => "anything but a field".to_owned(),
    };
    Err(Error::unsupported(format_args!("{part} in {place}")))
}
