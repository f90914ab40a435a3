//! Formula: arithmetic on values, with each name and aggregate replaced by the number of an input.

use std::{cmp::Ordering, rc::Rc};

use serde::{Serialize, Serializer};

use crate::{
    error::{Error, Result},
    syntax::{Expr, Operator},
};

/// Numbers below this are written without an exponent if they are whole.
const WHOLE_MAX: f64 = 9e15;

/// Value of a field, of a tag, or of a column.
#[derive(Clone, Default)]
pub(crate) enum Value {
    #[default]
    Null,
    Number(f64),
    Text(Rc<str>),
}

impl Value {
    pub(crate) const fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    pub(crate) const fn number(&self) -> Option<f64> {
        if let Self::Number(number) = *self { Some(number) } else { None }
    }

    /// `None` for null, and for values of different types.
    pub(crate) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Number(one), Self::Number(other)) => one.partial_cmp(other),
            (Self::Text(one), Self::Text(other)) => Some(one.cmp(other)),
            _ => None,
        }
    }

    /// Size of a text, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        if let Self::Text(text) = self { text.len() + 2 * size_of::<usize>() } else { 0 }
    }
}

impl From<Option<f64>> for Value {
    fn from(number: Option<f64>) -> Self {
        number.map_or(Self::Null, Self::Number)
    }
}

impl Serialize for Value {
    /// JSON gets null for a number that is not finite.
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_none(),
            #[expect(clippy::cast_possible_truncation, reason = "the number is whole and small")]
            Self::Number(number) if number.fract() == 0.0 && number.abs() < WHOLE_MAX => {
                serializer.serialize_i64(*number as i64)
            }
            Self::Number(number) => serializer.serialize_f64(*number),
            Self::Text(text) => serializer.serialize_str(text),
        }
    }
}

/// A value as the key of a tree. Null precedes the numbers, and these precede the texts.
#[derive(Clone)]
pub(crate) struct OrderedValue(pub(crate) Value);

impl Ord for OrderedValue {
    fn cmp(&self, other: &Self) -> Ordering {
        let kind = |value: &Value| (matches!(value, Value::Text(_)), !value.is_null());
        self.0.compare(&other.0).unwrap_or_else(|| kind(&self.0).cmp(&kind(&other.0)))
    }
}

impl PartialOrd for OrderedValue {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for OrderedValue {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for OrderedValue {}

pub(crate) enum Formula {
    Constant(Value),
    Input(usize),
    Unary(fn(f64) -> f64, Box<Self>),
    Binary(fn(f64, f64) -> f64, Box<[Self; 2]>),
}

impl Formula {
    /// `input` returns the number of a name, or of a call that is not mathematical.
    pub(crate) fn new(
        expression: &Expr,
        input: &mut dyn FnMut(&Expr) -> Result<usize>,
    ) -> Result<Self> {
        let mut part = |part| Self::new(part, input);
        Ok(match expression {
            Expr::Boolean(boolean) => Self::Constant(Value::Number(u8::from(*boolean).into())),
            Expr::Integer(_) | Expr::Number(_) => Self::Constant(expression.number().into()),
            Expr::Text(text) => Self::Constant(Value::Text(text.as_str().into())),
            Expr::Arithmetic(operator, sides) => {
                let [left, right] = &**sides;
                Self::Binary(arithmetic(*operator), Box::new([part(left)?, part(right)?]))
            }
            Expr::Call(name, arguments) => match (unary(name), binary(name), &**arguments) {
                (Some(function), _, [only]) => Self::Unary(function, Box::new(part(only)?)),
                (_, Some(function), [left, right]) => {
                    Self::Binary(function, Box::new([part(left)?, part(right)?]))
                }
                (Some(_), ..) => return Err(format!("{name}() takes one argument").into()),
                (_, Some(_), _) => return Err(format!("{name}() takes two arguments").into()),
                (None, None, _) => Self::Input(input(expression)?),
            },
            Expr::Name(..) => Self::Input(input(expression)?),
            Expr::Duration(_) => return Err(Error::unsupported("a duration as a value")),
            Expr::Wildcard(_) | Expr::Regex(_) => {
                return Err(Error::unsupported("* or a regular expression as an operand"));
            }
            Expr::Comparison(..) | Expr::And(_) | Expr::Or(_) => {
                return Err(Error::unsupported("a condition as a value"));
            }
        })
    }

    /// Arithmetic with null or a text gives null.
    pub(crate) fn evaluate(&self, inputs: &[Value]) -> Value {
        match self {
            Self::Constant(value) => value.clone(),
            Self::Input(input) => inputs.get(*input).cloned().unwrap_or_default(),
            Self::Unary(function, only) => only.evaluate(inputs).number().map(function).into(),
            Self::Binary(function, sides) => {
                let [left, right] = sides.each_ref().map(|side| side.evaluate(inputs).number());
                left.zip(right).map(|(left, right)| function(left, right)).into()
            }
        }
    }

    /// Whether any input satisfies `test`.
    pub(crate) fn has_input(&self, test: &impl Fn(usize) -> bool) -> bool {
        match self {
            Self::Constant(_) => false,
            Self::Input(input) => test(*input),
            Self::Unary(_, only) => only.has_input(test),
            Self::Binary(_, sides) => sides.iter().any(|side| side.has_input(test)),
        }
    }
}

/// As in InfluxDB, a division by zero gives zero.
fn arithmetic(operator: Operator) -> fn(f64, f64) -> f64 {
    match operator {
        Operator::Add => |left, right| left + right,
        Operator::Subtract => |left, right| left - right,
        Operator::Multiply => |left, right| left * right,
        Operator::Divide => |left, right| if right == 0.0 { 0.0 } else { left / right },
        Operator::Remainder => |left, right| left % right,
    }
}

fn unary(name: &str) -> Option<fn(f64) -> f64> {
    Some(match name {
        "abs" => f64::abs,
        "ceil" => f64::ceil,
        "floor" => f64::floor,
        "round" => f64::round,
        "sqrt" => f64::sqrt,
        "exp" => f64::exp,
        "ln" => f64::ln,
        "log2" => f64::log2,
        "log10" => f64::log10,
        "sin" => f64::sin,
        "cos" => f64::cos,
        "tan" => f64::tan,
        "asin" => f64::asin,
        "acos" => f64::acos,
        "atan" => f64::atan,
        _ => return None,
    })
}

fn binary(name: &str) -> Option<fn(f64, f64) -> f64> {
    Some(match name {
        "pow" => f64::powf,
        "log" => f64::log,
        "atan2" => f64::atan2,
        _ => return None,
    })
}
