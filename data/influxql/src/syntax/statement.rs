//! Parser of statements.

use jiff::tz::TimeZone;

use super::{
    Expr, Fill, Measurement, Page, Parameters, Pattern, Select, Show, Statement, Subject,
    scanner::Scanner,
};
use crate::{
    error::{Error, Result},
    limits::{NESTING_MAX, STATEMENTS_MAX},
};

/// First words of the other statements of InfluxQL.
const OTHER_STATEMENTS: [&str; 8] =
    ["ALTER", "DELETE", "DROP", "EXPLAIN", "GRANT", "KILL", "REVOKE", "SET"];

/// Parses at least one statement. Semicolons separate them.
pub(crate) fn parse(text: &str, parameters: &Parameters) -> Result<Vec<Statement>> {
    let mut scanner = Scanner::new(text, parameters)?;
    let mut statements = Vec::new();
    loop {
        while scanner.symbol(";") {}
        if scanner.is_at_end() {
            break;
        }
        if statements.len() == STATEMENTS_MAX {
            return Err(format!("more than {STATEMENTS_MAX} statements; split the query").into());
        }
        statements.push(scanner.statement()?);
        if !scanner.is_at_end() && !scanner.is_at(";") {
            return Err(scanner.expected("the end of the statement"));
        }
    }
    if statements.is_empty() {
        return Err("no statement; send one in the parameter q".into());
    }
    Ok(statements)
}

impl Scanner<'_> {
    fn statement(&mut self) -> Result<Statement> {
        if self.keyword("SELECT") {
            return self.select(0).map(Statement::Select);
        }
        if self.keyword("SHOW") {
            return self.show().map(Statement::Show);
        }
        if self.keyword("CREATE") {
            return self.create();
        }
        Err(match OTHER_STATEMENTS.into_iter().find(|word| self.keyword(word)) {
            Some(word) => Error::unsupported(format_args!("the statement {word}")),
            None => self.expected("SELECT or SHOW"),
        })
    }

    fn create(&mut self) -> Result<Statement> {
        if !self.keyword("DATABASE") {
            return Err(Error::unsupported("CREATE of anything but a database"));
        }
        self.name()?;
        if self.keyword("WITH") {
            // An export of InfluxDB names each policy. A duration would be a promise to delete.
            if !self.keyword("NAME") {
                return Err(Error::unsupported("a setting of a retention policy other than NAME"));
            }
            self.name()?;
        }
        Ok(Statement::CreateDatabase)
    }

    /// `depth` counts the outer statements.
    fn select(&mut self, depth: usize) -> Result<Select> {
        let columns = self.list(|scanner| {
            let expression = scanner.expression()?;
            Ok((expression, scanner.keyword("AS").then(|| scanner.name()).transpose()?))
        })?;
        if self.keyword("INTO") {
            return Err(Error::unsupported("SELECT INTO"));
        }
        self.expect("FROM")?;
        let mut from = Vec::new();
        let mut subqueries = Vec::new();
        loop {
            if self.symbol("(") {
                subqueries.push(self.subquery(depth + 1)?);
            } else {
                from.push(self.measurement()?);
            }
            if !self.symbol(",") {
                break;
            }
        }
        Ok(Select {
            columns,
            from,
            subqueries,
            condition: self.condition()?,
            group_by: self.group_by()?,
            fill: self.fill()?,
            is_descending: self.order()?,
            rows: self.page("LIMIT", "OFFSET")?,
            series: self.page("SLIMIT", "SOFFSET")?,
            zone: self.zone()?,
        })
    }

    fn subquery(&mut self, depth: usize) -> Result<Select> {
        if depth > NESTING_MAX {
            return Err(format!("more than {NESTING_MAX} levels of subqueries; nest fewer").into());
        }
        self.expect("SELECT")?;
        let select = self.select(depth)?;
        self.expect(")")?;
        Ok(select)
    }

    /// Reads `name`, `rp.name`, `db.rp.name` or `db..name`.
    fn measurement(&mut self) -> Result<Measurement> {
        let mut database = None;
        let mut policy = None;
        loop {
            if self.is_at("/") {
                return Ok(Measurement {
                    database,
                    policy,
                    pattern: Pattern::Regex(self.regex()?),
                });
            }
            let name = self.name()?;
            if self.is_at("/") || self.is_at("-") {
                return Err(self.expected("double quotes around the whole name of the stream"));
            }
            if self.symbol("..") {
                database = Some(name);
            } else if self.symbol(".") {
                database = policy.replace(name);
            } else {
                return Ok(Measurement { database, policy, pattern: Pattern::Name(name) });
            }
        }
    }

    fn condition(&mut self) -> Result<Option<Expr>> {
        self.keyword("WHERE").then(|| self.expression()).transpose()
    }

    fn group_by(&mut self) -> Result<Vec<Expr>> {
        if !self.keyword("GROUP") {
            return Ok(Vec::new());
        }
        self.expect("BY")?;
        self.list(Self::expression)
    }

    fn fill(&mut self) -> Result<Fill> {
        if !self.keyword("fill") {
            return Ok(Fill::Null);
        }
        self.expect("(")?;
        let words = [
            ("null", Fill::Null),
            ("none", Fill::None),
            ("previous", Fill::Previous),
            ("linear", Fill::Linear),
        ];
        let fill = match words.into_iter().find(|(word, _)| self.keyword(word)) {
            Some((_, fill)) => fill,
            None => {
                let error = self.expected("null, none, previous, linear or a number");
                Fill::Number(self.expression().ok().and_then(|it| it.number()).ok_or(error)?)
            }
        };
        self.expect(")")?;
        Ok(fill)
    }

    /// Returns whether the order is descending.
    fn order(&mut self) -> Result<Option<bool>> {
        if !self.keyword("ORDER") {
            return Ok(None);
        }
        self.expect("BY")?;
        let is_direction = ["ASC", "DESC"].iter().any(|it| it.eq_ignore_ascii_case(self.word()));
        if !is_direction && !self.name()?.eq_ignore_ascii_case("time") {
            return Err(Error::unsupported("ORDER BY anything but time"));
        }
        Ok(Some(!self.keyword("ASC") && self.keyword("DESC")))
    }

    /// The limit 0 is no limit.
    fn page(&mut self, limit: &str, offset: &str) -> Result<Page> {
        let limit = Some(self.count(limit)?).filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        Ok(Page { limit, offset: self.count(offset)? })
    }

    fn count(&mut self, keyword: &str) -> Result<usize> {
        if !self.keyword(keyword) {
            return Ok(0);
        }
        let error = self.expected("a whole number from 0");
        match self.expression() {
            Ok(Expr::Integer(count @ 0..)) => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
            _ => Err(error),
        }
    }

    fn zone(&mut self) -> Result<TimeZone> {
        if !self.keyword("tz") {
            return Ok(TimeZone::UTC);
        }
        self.expect("(")?;
        let name = self.quoted('\'')?;
        self.expect(")")?;
        weft_series::Intervals::parse_zone(&name).map_err(Error::of)
    }

    fn show(&mut self) -> Result<Show> {
        let mut subject = self.subject()?;
        if self.keyword("CARDINALITY") || self.keyword("EXACT") {
            return Err(Error::unsupported("CARDINALITY"));
        }
        let database = self.keyword("ON").then(|| self.name()).transpose()?;
        let mut from = Vec::new();
        if matches!(subject, Subject::Measurements) && self.keyword("WITH") {
            self.expect("MEASUREMENT")?;
            if !self.symbol("=~") {
                self.expect("=")?;
            }
            from.push(self.measurement()?);
        } else if self.keyword("FROM") {
            from = self.list(Self::measurement)?;
        }
        if let Subject::TagValues { keys, is_negated } = &mut subject {
            (*keys, *is_negated) = self.tag_keys()?;
        }
        let condition = self.condition()?;
        Ok(Show { subject, database, from, condition, rows: self.page("LIMIT", "OFFSET")? })
    }

    fn subject(&mut self) -> Result<Subject> {
        if self.word().is_empty() {
            return Err(self.expected("MEASUREMENTS, FIELD KEYS, TAG KEYS or TAG VALUES"));
        }
        let mut words = self.name()?.to_uppercase();
        if matches!(words.as_str(), "RETENTION" | "FIELD" | "TAG" | "MEASUREMENT") {
            words = format!("{words} {}", self.name()?.to_uppercase());
        }
        Ok(match words.as_str() {
            "DATABASES" => Subject::Databases,
            "RETENTION POLICIES" => Subject::RetentionPolicies,
            "MEASUREMENTS" => Subject::Measurements,
            "WARNINGS" => Subject::Warnings,
            "SERIES" => Subject::Series,
            "FIELD KEYS" => Subject::FieldKeys,
            "TAG KEYS" => Subject::TagKeys,
            "TAG VALUES" => Subject::TagValues { keys: Vec::new(), is_negated: false },
            _ => return Err(Error::unsupported(format_args!("SHOW {words}"))),
        })
    }

    /// Returns the patterns of `WITH KEY`, and whether they are negated.
    fn tag_keys(&mut self) -> Result<(Vec<Pattern>, bool)> {
        self.expect("WITH")?;
        self.expect("KEY")?;
        let name = |scanner: &mut Self| scanner.name().map(Pattern::Name);
        if self.keyword("IN") {
            self.expect("(")?;
            let keys = self.list(name)?;
            self.expect(")")?;
            return Ok((keys, false));
        }
        match ["=~", "!~", "=", "!=", "<>"].into_iter().find(|symbol| self.symbol(symbol)) {
            Some(symbol @ ("=~" | "!~")) => {
                Ok((vec![Pattern::Regex(self.regex()?)], symbol == "!~"))
            }
            Some(symbol) => Ok((vec![name(self)?], symbol != "=")),
            None => Err(self.expected("=, !=, =~, !~ or IN")),
        }
    }
}
