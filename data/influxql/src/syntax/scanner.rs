//! Scanner: reads words, names and literals. The parser asks for each, as `/` has two meanings.

use regex::{Regex, RegexBuilder};
use serde_json::Value;

use super::{Expr, Parameters};
use crate::{
    error::{Error, Result},
    limits::{QUERY_BYTES_MAX, REGEX_BYTES_MAX, REGEXES_MAX},
    time::{self, Nanos},
};

/// Words that are a name only in double quotes.
const KEYWORDS: [&str; 16] = [
    "AND", "AS", "BY", "DISTINCT", "FROM", "GROUP", "INTO", "LIMIT", "OFFSET", "OR", "ORDER",
    "SELECT", "SLIMIT", "SOFFSET", "WHERE", "WITH",
];

/// Invariant: `rest` begins with no white space and no comment.
pub(super) struct Scanner<'a> {
    text: &'a str,
    rest: &'a str,
    parameters: &'a Parameters,
    /// Length of the text and of each use of a parameter.
    bytes: usize,
    regexes: usize,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str, parameters: &'a Parameters) -> Result<Self> {
        let mut scanner = Self { text, rest: text, parameters, bytes: 0, regexes: 0 };
        scanner.count_bytes(text.len())?;
        scanner.advance(0);
        Ok(scanner)
    }

    pub(super) const fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    pub(super) fn is_at(&self, symbol: &str) -> bool {
        self.rest.starts_with(symbol)
    }

    /// The next word, which stays unread; empty if something else follows.
    pub(super) fn word(&self) -> &'a str {
        prefix(self.rest, |it| it.is_alphanumeric() || it == '_')
    }

    /// Reads a symbol if it follows.
    pub(super) fn symbol(&mut self, symbol: &str) -> bool {
        self.is_at(symbol).then(|| self.advance(symbol.len())).is_some()
    }

    /// Reads a keyword if it follows, in any case.
    pub(super) fn keyword(&mut self, keyword: &str) -> bool {
        self.word().eq_ignore_ascii_case(keyword).then(|| self.advance(keyword.len())).is_some()
    }

    /// Reads a keyword or a symbol that must follow.
    pub(super) fn expect(&mut self, token: &str) -> Result<()> {
        let is_keyword = token.starts_with(char::is_alphabetic);
        let is_found = if is_keyword { self.keyword(token) } else { self.symbol(token) };
        if is_found { Ok(()) } else { Err(self.expected(token)) }
    }

    /// The error for the next token.
    pub(super) fn expected(&self, wanted: &str) -> Error {
        let read = self.text.strip_suffix(self.rest).unwrap_or_default();
        let line = read.matches('\n').count() + 1;
        let column = read.chars().rev().take_while(|it| *it != '\n').count() + 1;
        let found = match prefix(self.rest, |it| !it.is_whitespace()) {
            "" => "the end".to_owned(),
            token => token.chars().take(40).collect(),
        };
        format!("found {found}, expected {wanted} at line {line}, char {column}").into()
    }

    /// Reads items that commas separate.
    pub(super) fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.symbol(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(super) fn name(&mut self) -> Result<String> {
        if self.is_at("\"") {
            return self.quoted('"');
        }
        let word = self.word();
        let is_keyword = KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(word));
        if is_keyword || !word.starts_with(|first: char| !first.is_ascii_digit()) {
            return Err(self.expected("a name"));
        }
        self.advance(word.len());
        Ok(word.to_owned())
    }

    /// Reads a name in double quotes, or a text in single quotes.
    pub(super) fn quoted(&mut self, quote: char) -> Result<String> {
        let inside = self.rest.strip_prefix(quote).ok_or_else(|| self.expected("a quote"))?;
        let mut characters = inside.chars();
        let mut text = String::new();
        loop {
            text.push(match characters.next() {
                None => return Err(self.expected("a closing quote")),
                Some(end) if end == quote => break,
                Some('\\') => match characters.next() {
                    Some('n') => '\n',
                    Some(escaped @ ('\\' | '"' | '\'')) => escaped,
                    _ => return Err(self.expected(r#"only the escapes \\, \", \' and \n"#)),
                },
                Some(character) => character,
            });
        }
        self.advance(self.rest.len() - characters.as_str().len());
        Ok(text)
    }

    pub(super) fn regex(&mut self) -> Result<Regex> {
        let inside = self.rest.strip_prefix('/').ok_or_else(|| self.expected("/regex/"))?;
        let mut characters = inside.chars();
        let mut pattern = String::new();
        loop {
            match characters.next() {
                None => return Err(self.expected("a closing /")),
                Some('/') => break,
                Some('\\') => {
                    let escaped = characters.next();
                    pattern.extend((escaped != Some('/')).then_some('\\'));
                    pattern.extend(escaped);
                }
                Some(character) => pattern.push(character),
            }
        }
        self.advance(self.rest.len() - characters.as_str().len());
        self.regexes += 1;
        if self.regexes > REGEXES_MAX {
            return Err(format!("more than {REGEXES_MAX} regular expressions; join some").into());
        }
        let mut builder = RegexBuilder::new(&pattern);
        let regex = builder.size_limit(REGEX_BYTES_MAX).dfa_size_limit(REGEX_BYTES_MAX).build();
        regex.map_err(|error| format!("invalid regular expression: {error}").into())
    }

    /// Whether a number or a duration follows.
    pub(super) fn is_at_number(&self) -> bool {
        self.rest.strip_prefix('.').unwrap_or(self.rest).starts_with(|it: char| it.is_ascii_digit())
    }

    /// Reads a number, or a duration such as `1h30m`.
    pub(super) fn number(&mut self) -> Result<Expr> {
        let token = prefix(self.rest, |it| it.is_alphanumeric() || it == '.');
        let literal = if token.contains(char::is_alphabetic) {
            duration(token).map(Expr::Duration)
        } else {
            token.parse().map(Expr::Integer).or_else(|_| token.parse().map(Expr::Number)).ok()
        };
        let literal =
            literal.ok_or_else(|| self.expected("a number, or a duration such as 90s or 1d"))?;
        self.advance(token.len());
        Ok(literal)
    }

    /// Reads the name after a `$`, and returns its value.
    pub(super) fn parameter(&mut self) -> Result<Expr> {
        let name = self.name()?;
        let literal = match self.parameters.get(&name) {
            Some(Value::String(text)) => {
                self.count_bytes(text.len())?;
                Some(Expr::Text(text.clone()))
            }
            Some(Value::Bool(boolean)) => Some(Expr::Boolean(*boolean)),
            Some(Value::Number(number)) => {
                number.as_i64().map(Expr::Integer).or_else(|| number.as_f64().map(Expr::Number))
            }
            _ => None,
        };
        literal.ok_or_else(|| format!("${name} has no text or number; set it in params").into())
    }

    fn count_bytes(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes <= QUERY_BYTES_MAX {
            return Ok(());
        }
        Err(format!("the query is longer than {QUERY_BYTES_MAX} bytes; split it").into())
    }

    /// Skips bytes, and then white space and comments.
    fn advance(&mut self, bytes: usize) {
        self.rest = self.rest.split_at(bytes).1;
        loop {
            self.rest = self.rest.trim_start();
            let after_comment = if self.is_at("--") {
                Some(self.rest.split_once('\n').unwrap_or_default())
            } else {
                self.rest.strip_prefix("/*").and_then(|comment| comment.split_once("*/"))
            };
            let Some((_, rest)) = after_comment else { return };
            self.rest = rest;
        }
    }
}

fn prefix(text: &str, belongs: impl Fn(char) -> bool) -> &str {
    text.split(|it| !belongs(it)).next().unwrap_or_default()
}

/// As in InfluxDB, a duration has at most 63 bits.
fn duration(mut text: &str) -> Option<Nanos> {
    let mut sum = 0;
    while !text.is_empty() {
        let digits = prefix(text, |it| it.is_ascii_digit());
        text = text.strip_prefix(digits)?;
        let unit = prefix(text, char::is_alphabetic);
        text = text.strip_prefix(unit)?;
        sum += Nanos::from(digits.parse::<i64>().ok()?) * time::unit(unit)?;
        i64::try_from(sum).ok()?;
    }
    Some(sum)
}
