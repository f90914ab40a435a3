//! Columns: replaces `*` and regular expressions by names, and names each column as InfluxDB does.

use std::collections::{BTreeMap, BTreeSet};

use super::reducer::Reducer;
use crate::{
    catalog::Schema,
    error::Result,
    limits::{Memory, check_width},
    syntax::{Cast, Expr},
};

/// An expression with its alias.
pub(super) type Column = (Expr, Option<String>);

/// Returns the columns after `time`. `*` omits the tags of `GROUP BY`.
pub(super) fn expand(
    columns: &[Column],
    schema: &Schema,
    dimensions: &BTreeSet<String>,
    memory: &mut Memory,
) -> Result<Vec<Column>> {
    let mut expanded = Vec::new();
    for (expression, alias) in columns.iter().filter(|(expression, _)| !expression.is_time()) {
        match (expression, innermost_call(expression)) {
            (Expr::Wildcard(_) | Expr::Regex(_), _) => {
                let fields = schema.fields.keys().map(|name| (name, Cast::Field));
                let tags = schema.tags.difference(dimensions).map(|name| (name, Cast::Tag));
                let mut names = Vec::from_iter(fields.chain(tags));
                names.retain(|(name, cast)| covers(expression, name, *cast));
                names.sort_by_key(|(name, _)| *name);
                let column = |(name, cast): (&String, _)| (Expr::Name(name.clone(), cast), None);
                expanded.extend(names.into_iter().map(column));
            }
            (
                Expr::Call(outer, _),
                Some((inner, pattern @ (Expr::Wildcard(_) | Expr::Regex(_)))),
            ) => {
                let takes_texts = Reducer::named(inner).is_some_and(Reducer::takes_texts);
                for (name, has_numbers) in &schema.fields {
                    if (*has_numbers || takes_texts) && covers(pattern, name, Cast::Field) {
                        memory.take(memory_bytes(expression))?;
                        let alias = format!("{}_{name}", alias.as_ref().unwrap_or(outer));
                        expanded.push((with_field(expression, name), Some(alias)));
                        check_width(expanded.len(), "columns")?;
                    }
                }
            }
            (Expr::Call(name, arguments), _) => {
                expanded.push((expression.clone(), alias.clone()));
                expanded.extend(ranked_tags(name, arguments).iter().map(|tag| (tag.clone(), None)));
            }
            _ => expanded.push((expression.clone(), alias.clone())),
        }
        check_width(expanded.len(), "columns")?;
    }
    Ok(expanded)
}

/// The tags in a call such as `top(t, room, 3)`.
pub(super) fn ranked_tags<'a>(name: &str, arguments: &'a [Expr]) -> &'a [Expr] {
    match (Reducer::named(name), arguments) {
        (Some(Reducer::Ranked(_)), [_, tags @ .., _]) => tags,
        _ => &[],
    }
}

/// Whether `*` or a regular expression stands for a tag or a field.
pub(super) fn covers(pattern: &Expr, name: &str, cast: Cast) -> bool {
    match pattern {
        Expr::Wildcard(wanted) => *wanted == Cast::None || *wanted == cast,
        Expr::Regex(regex) => regex.is_match(name),
        _ => false,
    }
}

/// Follows the first arguments. Returns the last call on that way, and its first argument.
fn innermost_call(expression: &Expr) -> Option<(&str, &Expr)> {
    let Expr::Call(name, arguments) = expression else { return None };
    let first = arguments.first()?;
    innermost_call(first).or(Some((name, first)))
}

/// Replaces the first argument of the innermost call.
fn with_field(expression: &Expr, field: &str) -> Expr {
    let Expr::Call(name, arguments) = expression else {
        return Expr::Name(field.to_owned(), Cast::Field);
    };
    let first = arguments.first().map(|first| with_field(first, field));
    Expr::Call(name.clone(), first.into_iter().chain(arguments.iter().skip(1).cloned()).collect())
}

/// Approximate size of a copy, in bytes.
fn memory_bytes(expression: &Expr) -> usize {
    let parts = |parts: &[Expr]| parts.iter().map(memory_bytes).sum::<usize>();
    size_of::<Expr>()
        + match expression {
            Expr::Name(text, _) | Expr::Text(text) => text.len(),
            Expr::Call(name, arguments) => name.len() + parts(arguments),
            Expr::Arithmetic(_, sides) | Expr::Comparison(_, sides) => parts(&**sides),
            Expr::And(all) | Expr::Or(all) => parts(all),
            Expr::Regex(_) => 1 << 10,
            _ => 0,
        }
}

/// The names of the expanded columns. A repeated name gets `_1`, `_2` and so on.
pub(super) fn names(columns: &[Column]) -> Vec<String> {
    let aliases = columns.iter().filter_map(|(_, alias)| Some((alias.clone()?, 1)));
    let mut uses: BTreeMap<String, usize> = aliases.collect();
    let mut unique = |base: String| {
        let mut name = base.clone();
        while uses.contains_key(&name) {
            let count = uses.entry(base.clone()).or_insert(1);
            name = format!("{base}_{count}");
            *count += 1;
        }
        uses.insert(name.clone(), 1);
        name
    };
    let name = |(expression, alias): &Column| {
        alias.clone().unwrap_or_else(|| unique(words(expression).join("_")))
    };
    columns.iter().map(name).collect()
}

fn words(expression: &Expr) -> Vec<&str> {
    match expression {
        Expr::Name(name, _) | Expr::Call(name, _) => vec![name],
        Expr::Arithmetic(_, sides) => sides.iter().flat_map(words).collect(),
        _ => Vec::new(),
    }
}
