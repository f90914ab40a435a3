//! Parser of expressions, by recursive descent.

use super::{Cast, Comparison, Expr, Operator, scanner::Scanner};
use crate::{
    error::{Error, Result},
    limits::DEPTH_MAX,
};

/// A symbol comes before those that it begins with.
const COMPARISONS: [(&str, Comparison); 7] = [
    ("=", Comparison::Equal),
    ("!=", Comparison::NotEqual),
    ("<>", Comparison::NotEqual),
    ("<=", Comparison::LessOrEqual),
    ("<", Comparison::Less),
    (">=", Comparison::GreaterOrEqual),
    (">", Comparison::Greater),
];
const MATCHES: [(&str, Comparison); 2] = [("=~", Comparison::Equal), ("!~", Comparison::NotEqual)];
const SUMS: [(&str, Operator); 2] = [("+", Operator::Add), ("-", Operator::Subtract)];
const PRODUCTS: [(&str, Operator); 3] =
    [("*", Operator::Multiply), ("/", Operator::Divide), ("%", Operator::Remainder)];

/// An expression with the height of its tree.
type Tree = (Expr, usize);

impl Scanner<'_> {
    pub(super) fn expression(&mut self) -> Result<Expr> {
        Ok(self.disjunction(0)?.0)
    }

    /// `depth` counts the open parentheses and signs.
    fn disjunction(&mut self, depth: usize) -> Result<Tree> {
        let conjunction = |scanner: &mut Self| {
            scanner.junction("AND", Expr::And, |scanner| scanner.comparison(depth))
        };
        self.junction("OR", Expr::Or, conjunction)
    }

    /// A list is flat, so its length has no limit of its own.
    fn junction(
        &mut self,
        keyword: &str,
        join: fn(Vec<Expr>) -> Expr,
        part: impl Fn(&mut Self) -> Result<Tree>,
    ) -> Result<Tree> {
        let first = part(self)?;
        if !self.word().eq_ignore_ascii_case(keyword) {
            return Ok(first);
        }
        let mut parts = vec![first];
        while self.keyword(keyword) {
            parts.push(part(self)?);
        }
        branch(parts, join)
    }

    fn comparison(&mut self, depth: usize) -> Result<Tree> {
        let left = self.sum(depth)?;
        let (comparison, right) = if let Some(comparison) = self.one_of(&MATCHES) {
            (comparison, (Expr::Regex(self.regex()?), 0))
        } else if let Some(comparison) = self.one_of(&COMPARISONS) {
            (comparison, self.sum(depth)?)
        } else {
            return Ok(left);
        };
        pair(left, right, |sides| Expr::Comparison(comparison, sides))
    }

    fn sum(&mut self, depth: usize) -> Result<Tree> {
        self.chain(&SUMS, |scanner| scanner.chain(&PRODUCTS, |scanner| scanner.operand(depth)))
    }

    fn chain(
        &mut self,
        operators: &[(&str, Operator)],
        operand: impl Fn(&mut Self) -> Result<Tree>,
    ) -> Result<Tree> {
        let mut left = operand(self)?;
        while let Some(operator) = self.one_of(operators) {
            left = pair(left, operand(self)?, |sides| Expr::Arithmetic(operator, sides))?;
        }
        match ["&", "|", "^"].into_iter().find(|symbol| self.is_at(symbol)) {
            Some(symbol) => Err(Error::unsupported(format_args!("the operator {symbol}"))),
            None => Ok(left),
        }
    }

    fn one_of<T: Copy>(&mut self, symbols: &[(&str, T)]) -> Option<T> {
        symbols.iter().find(|(symbol, _)| self.symbol(symbol)).map(|(_, meaning)| *meaning)
    }

    fn operand(&mut self, depth: usize) -> Result<Tree> {
        let depth = deeper(depth)?;
        if self.symbol("(") {
            let inner = self.disjunction(depth)?;
            self.expect(")")?;
            return Ok(inner);
        }
        if self.symbol("+") {
            return self.operand(depth);
        }
        if self.symbol("-") {
            return negate(self.operand(depth)?);
        }
        if let Some(literal) = self.literal()? {
            return Ok((literal, 0));
        }
        if self.keyword("DISTINCT") {
            // The parentheses are optional.
            return branch(vec![self.operand(depth)?], |field| {
                Expr::Call("distinct".into(), field)
            });
        }
        let mut name = self.name()?;
        if self.symbol("(") {
            let argument = |scanner: &mut Self| scanner.disjunction(depth);
            let arguments = if self.is_at(")") { Vec::new() } else { self.list(argument)? };
            self.expect(")")?;
            return branch(arguments, |arguments| Expr::Call(name.to_lowercase(), arguments));
        }
        while self.symbol(".") {
            name.push('.');
            name.push_str(&self.name()?);
        }
        Ok((Expr::Name(name, self.cast()?), 0))
    }

    fn literal(&mut self) -> Result<Option<Expr>> {
        Ok(Some(if self.is_at_number() {
            self.number()?
        } else if self.is_at("'") {
            Expr::Text(self.quoted('\'')?)
        } else if self.is_at("/") {
            Expr::Regex(self.regex()?)
        } else if self.symbol("*") {
            Expr::Wildcard(self.cast()?)
        } else if self.symbol("$") {
            self.parameter()?
        } else if self.keyword("true") {
            Expr::Boolean(true)
        } else if self.keyword("false") {
            Expr::Boolean(false)
        } else {
            return Ok(None);
        }))
    }

    fn cast(&mut self) -> Result<Cast> {
        if !self.symbol("::") {
            return Ok(Cast::None);
        }
        match self.name()?.to_lowercase().as_str() {
            "tag" => Ok(Cast::Tag),
            "field" => Ok(Cast::Field),
            "float" => Ok(Cast::Float),
            "string" => Ok(Cast::String),
            other => Err(Error::unsupported(format_args!("the cast ::{other}"))),
        }
    }
}

fn negate(tree: Tree) -> Result<Tree> {
    match tree.0 {
        Expr::Integer(integer) => Ok((Expr::Integer(integer.saturating_neg()), 0)),
        Expr::Number(number) => Ok((Expr::Number(-number), 0)),
        Expr::Duration(duration) => Ok((Expr::Duration(-duration), 0)),
        _ => pair((Expr::Integer(-1), 0), tree, |it| Expr::Arithmetic(Operator::Multiply, it)),
    }
}

fn pair(left: Tree, right: Tree, join: impl FnOnce(Box<[Expr; 2]>) -> Expr) -> Result<Tree> {
    Ok((join(Box::new([left.0, right.0])), deeper(left.1.max(right.1))?))
}

fn branch(parts: Vec<Tree>, join: impl FnOnce(Vec<Expr>) -> Expr) -> Result<Tree> {
    let height = deeper(parts.iter().map(|(_, height)| *height).max().unwrap_or_default())?;
    Ok((join(parts.into_iter().map(|(part, _)| part).collect()), height))
}

fn deeper(depth: usize) -> Result<usize> {
    if depth < DEPTH_MAX {
        return Ok(depth + 1);
    }
    Err(format!("an expression has more than {DEPTH_MAX} levels; simplify it").into())
}
