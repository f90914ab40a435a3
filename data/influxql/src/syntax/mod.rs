//! Syntax: the tree of a statement, and its parser.
//!
//! Invariant: the [limits](crate::limits) bound the depth of expressions and of subqueries, so all
//! other modules can recurse.

mod expression;
mod scanner;
mod statement;

use std::cmp::Ordering;

use jiff::tz::TimeZone;
use regex::Regex;

pub(crate) use self::statement::parse;
use crate::time::Nanos;

/// The values of `$name`.
pub(crate) type Parameters = serde_json::Map<String, serde_json::Value>;

pub(crate) enum Statement {
    Select(Select),
    Show(Show),
    /// Has nothing to do, because each name of a database is valid.
    CreateDatabase,
}

pub(crate) struct Select {
    /// Each expression with its alias.
    pub(crate) columns: Vec<(Expr, Option<String>)>,
    pub(crate) from: Vec<Measurement>,
    pub(crate) subqueries: Vec<Self>,
    pub(crate) condition: Option<Expr>,
    pub(crate) group_by: Vec<Expr>,
    pub(crate) fill: Fill,
    /// `None` without `ORDER BY`.
    pub(crate) is_descending: Option<bool>,
    pub(crate) rows: Page,
    pub(crate) series: Page,
    pub(crate) zone: TimeZone,
}

impl Select {
    /// Whether `GROUP BY` has `time()`.
    pub(crate) fn has_intervals(&self) -> bool {
        self.group_by.iter().any(|it| matches!(it, Expr::Call(name, _) if name == "time"))
    }
}

pub(crate) struct Show {
    pub(crate) subject: Subject,
    /// The name after `ON`.
    pub(crate) database: Option<String>,
    /// Empty for all streams.
    pub(crate) from: Vec<Measurement>,
    pub(crate) condition: Option<Expr>,
    pub(crate) rows: Page,
}

pub(crate) enum Subject {
    Databases,
    RetentionPolicies,
    Measurements,
    Series,
    FieldKeys,
    TagKeys,
    TagValues { keys: Vec<Pattern>, is_negated: bool },
    Warnings,
}

/// An item of `FROM` that selects streams.
pub(crate) struct Measurement {
    pub(crate) database: Option<String>,
    pub(crate) policy: Option<String>,
    pub(crate) pattern: Pattern,
}

/// Selects streams or tags by their name.
pub(crate) enum Pattern {
    Name(String),
    Regex(Regex),
}

impl Pattern {
    pub(crate) fn matches(&self, name: &str) -> bool {
        match self {
            Self::Name(own) => own == name,
            Self::Regex(regex) => regex.is_match(name),
        }
    }
}

/// `LIMIT` and `OFFSET`, or `SLIMIT` and `SOFFSET`.
#[derive(Clone, Copy)]
pub(crate) struct Page {
    pub(crate) limit: usize,
    pub(crate) offset: usize,
}

impl Page {
    /// Number of the items up to the end of the page.
    pub(crate) const fn end(self) -> usize {
        self.offset.saturating_add(self.limit)
    }

    pub(crate) fn of<T>(self, items: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        items.into_iter().skip(self.offset).take(self.limit)
    }
}

/// The value of an interval without readings.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Fill {
    Null,
    None,
    Previous,
    Linear,
    Number(f64),
}

#[derive(Clone)]
pub(crate) enum Expr {
    Name(String, Cast),
    Wildcard(Cast),
    Regex(Regex),
    Boolean(bool),
    Integer(i64),
    Number(f64),
    Duration(Nanos),
    Text(String),
    /// The name is in lower case.
    Call(String, Vec<Self>),
    Arithmetic(Operator, Box<[Self; 2]>),
    Comparison(Comparison, Box<[Self; 2]>),
    And(Vec<Self>),
    Or(Vec<Self>),
}

impl Expr {
    pub(crate) fn is_time(&self) -> bool {
        matches!(self, Self::Name(name, Cast::None) if name.eq_ignore_ascii_case("time"))
    }

    /// The value of a literal number.
    pub(crate) const fn number(&self) -> Option<f64> {
        match *self {
            Self::Integer(integer) => Some(integer as f64),
            Self::Number(number) => Some(number),
            _ => None,
        }
    }
}

/// The suffix of a name, such as `::tag`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cast {
    None,
    Tag,
    Field,
    Float,
    String,
}

#[derive(Clone, Copy)]
pub(crate) enum Operator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

/// With a regular expression, `Equal` is `=~` and `NotEqual` is `!~`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    pub(crate) const fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }

    /// The comparison that holds after the sides are swapped.
    pub(crate) const fn mirrored(self) -> Self {
        match self {
            Self::Equal | Self::NotEqual => self,
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
        }
    }
}
