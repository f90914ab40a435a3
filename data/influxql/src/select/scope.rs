//! Scope: the range, intervals, tags and order of a statement, which its subqueries inherit.

use std::collections::BTreeSet;

use crate::{
    condition::Condition,
    error::Result,
    syntax::{Expr, Select},
    time::{Clock, Nanos, TimeRange},
};

pub(super) struct Scope<'a> {
    pub(super) select: &'a Select,
    pub(super) clock: Clock<'a>,
    pub(super) is_subquery: bool,
    /// The bounds of the statement itself.
    pub(super) stated: TimeRange,
    /// The bounds within those of the outer statements.
    pub(super) range: TimeRange,
    /// The innermost `GROUP BY` that has `time()`; empty if there is none.
    pub(super) intervals: &'a [Expr],
    /// The tags that this statement or an outer one names in `GROUP BY`.
    pub(super) tags: BTreeSet<&'a str>,
    pub(super) is_descending: bool,
}

impl<'a> Scope<'a> {
    pub(super) fn new(select: &'a Select, now: Nanos, outer: Option<&Self>) -> Result<Self> {
        let clock = Clock { now, zone: &select.zone };
        let (_, mut stated) = Condition::split(select.condition.as_ref(), &clock, &mut Vec::new())?;
        let outer_range = outer.map(|outer| outer.range).unwrap_or_default();
        let mut intervals = outer.map(|outer| outer.intervals).unwrap_or_default();
        if select.has_intervals() {
            intervals = &select.group_by;
            if outer_range.end.is_none() {
                stated.end.get_or_insert(now + 1);
            }
        }
        let mut tags = outer.map(|outer| outer.tags.clone()).unwrap_or_default();
        for expression in &select.group_by {
            if let Expr::Name(name, _) = expression {
                tags.insert(name);
            }
        }
        let is_outer_descending = outer.is_some_and(|outer| outer.is_descending);
        Ok(Self {
            select,
            clock,
            is_subquery: outer.is_some(),
            stated,
            range: stated.within(outer_range),
            intervals,
            tags,
            is_descending: select.is_descending.unwrap_or(is_outer_descending),
        })
    }
}
