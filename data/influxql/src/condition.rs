//! Condition: the part of `WHERE` that tests tags and fields, apart from the range of times.

use regex::Regex;

use crate::{
    binding::{Role, Variable},
    error::{Error, Result},
    formula::{Formula, Value},
    limits::intern,
    syntax::{Comparison, Expr},
    time::{Clock, TimeRange},
};

/// The inputs of the formulas are variables.
pub(crate) enum Condition {
    All(Vec<Self>),
    Any(Vec<Self>),
    Compare(Comparison, Formula, Formula),
    Match { text: Formula, regex: Regex, is_negated: bool },
}

impl Condition {
    /// Divides a `WHERE` clause, and adds its names to `variables`.
    pub(crate) fn split(
        clause: Option<&Expr>,
        clock: &Clock<'_>,
        variables: &mut Vec<Variable>,
    ) -> Result<(Self, TimeRange)> {
        let mut range = TimeRange::default();
        let mut conditions = Vec::new();
        let mut open = Vec::from_iter(clause);
        while let Some(expression) = open.pop() {
            match expression {
                Expr::And(parts) => open.extend(parts.iter().rev()),
                Expr::Comparison(comparison, sides) if sides.iter().any(Expr::is_time) => {
                    match &**sides {
                        [time, bound] if time.is_time() => {
                            range.restrict(*comparison, clock.evaluate(bound)?)?;
                        }
                        [bound, _] => {
                            range.restrict(comparison.mirrored(), clock.evaluate(bound)?)?;
                        }
                    }
                }
                _ => conditions.push(Self::new(expression, variables)?),
            }
        }
        Ok((Self::All(conditions), range))
    }

    fn new(expression: &Expr, variables: &mut Vec<Variable>) -> Result<Self> {
        let mut each = |parts: &[Expr]| {
            parts.iter().map(|part| Self::new(part, variables)).collect::<Result<Vec<_>>>()
        };
        match expression {
            Expr::And(parts) => each(parts).map(Self::All),
            Expr::Or(parts) => each(parts).map(Self::Any),
            Expr::Boolean(true) => Ok(Self::All(Vec::new())),
            Expr::Boolean(false) => Ok(Self::Any(Vec::new())),
            Expr::Comparison(comparison, sides) => Self::compare(*comparison, sides, variables),
            _ => Err("invalid condition; compare a tag or a field, as in room = 'hall'".into()),
        }
    }

    fn compare(
        comparison: Comparison,
        sides: &[Expr; 2],
        variables: &mut Vec<Variable>,
    ) -> Result<Self> {
        let has_text = sides.iter().any(|side| matches!(side, Expr::Text(_) | Expr::Regex(_)));
        let role = if has_text { Role::ComparedWithText } else { Role::Compared };
        let mut input = |input: &Expr| match input {
            _ if input.is_time() => Err(Error::unsupported("time inside of OR or of arithmetic")),
            Expr::Name(name, cast) => intern(variables, Variable::new(name, *cast, role)),
            Expr::Call(name, _) => Err(Error::unsupported(format_args!("{name}() in a condition"))),
            _ => Err(Error::unsupported("this operand")),
        };
        let [left, right] = sides;
        let left = Formula::new(left, &mut input)?;
        Ok(match (comparison, right) {
            (Comparison::Equal | Comparison::NotEqual, Expr::Regex(regex)) => {
                let is_negated = comparison == Comparison::NotEqual;
                Self::Match { text: left, regex: regex.clone(), is_negated }
            }
            _ => Self::Compare(comparison, left, Formula::new(right, &mut input)?),
        })
    }

    /// `None` if the result depends on a variable that `is_open`. No comparison with null holds.
    pub(crate) fn decide(
        &self,
        values: &[Value],
        is_open: &impl Fn(usize) -> bool,
    ) -> Option<bool> {
        match self {
            Self::All(parts) | Self::Any(parts) => {
                let deciding = matches!(self, Self::Any(_));
                let mut result = Some(!deciding);
                for part in parts {
                    match part.decide(values, is_open) {
                        Some(holds) if holds == deciding => return Some(deciding),
                        Some(_) => {}
                        None => result = None,
                    }
                }
                result
            }
            Self::Compare(comparison, left, right) => {
                let order = || left.evaluate(values).compare(&right.evaluate(values));
                let is_known = !left.has_input(is_open) && !right.has_input(is_open);
                is_known.then(|| order().is_some_and(|order| comparison.holds(order)))
            }
            Self::Match { text, regex, is_negated } => (!text.has_input(is_open)).then(|| {
                let value = text.evaluate(values);
                matches!(value, Value::Text(it) if regex.is_match(&it) != *is_negated)
            }),
        }
    }
}
