//! Scan: reduces the blocks of a series to one point per term and interval.
//!
//! A block within one interval stays packed if its summaries suffice. For `first` and `last` over
//! the whole range, the scan of a group ends with the first block that has all fields.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    ops::Range,
};

use weft_series::{Block, Row, Source};

use super::{
    Point, Series, integral,
    plan::Plan,
    reducer::{Reducer, State},
    term::Term,
    windows::Windows,
};
use crate::{
    binding::{Binding, Kind},
    error::{Error, Result},
    limits::Memory,
    time::{self, Nanos, TimeRange},
};

/// Size of an entry of [`States`], in bytes. The nodes of a tree are at least half full.
const STATE_BYTES: usize = 3 * size_of::<(Nanos, State)>() / 2;

/// The states of one term, by the start of their interval.
type States = BTreeMap<Nanos, State>;

impl<S: Source> Series<'_, S> {
    /// Returns the ascending points of each term.
    pub(super) fn scan(
        &self,
        range: TimeRange,
        terms: &[(usize, &Term)],
        memory: &mut Memory,
    ) -> Result<Vec<Vec<Point>>> {
        let mut totals = Vec::from_iter(terms.iter().map(|_| States::new()));
        for (group, binding) in self.bindings() {
            let mut scan = GroupScan::new(self.plan, range, binding, terms, memory);
            if scan.targets.is_empty() {
                continue;
            }
            let wants_newest = scan.has_only(Reducer::Last);
            let can_end_early = wants_newest || scan.has_only(Reducer::First);
            for block in self.blocks(group, range, wants_newest) {
                scan.add_block(block.map_err(Error::of)?)?;
                if can_end_early && scan.targets().all(|target| !target.states.is_empty()) {
                    break;
                }
            }
            for target in scan.targets.into_values().flatten() {
                let Some(total) = totals.get_mut(target.place) else { continue };
                for (start, state) in target.states {
                    scan.memory.release(merge(&target.term.reducer, total, start, state, false));
                }
            }
        }
        for (_, term) in terms {
            if matches!(term.reducer, Reducer::Each | Reducer::Integral { .. }) {
                self.require_distinct_times(range, term)?;
            }
        }
        let mut window = CurrentWindow::new(self.plan, range);
        for chunk in self.inner_readings(range) {
            for (id, values) in chunk? {
                let start = window.start(id.time);
                for ((_, term), total) in terms.iter().zip(&mut totals) {
                    let Some(value) = values.get(term.variable) else { continue };
                    if value.number().is_some() || (term.takes_texts() && !value.is_null()) {
                        let state = term.state_of(*id, value.clone(), values);
                        memory.take(STATE_BYTES + state.heap_bytes())?;
                        memory.release(merge(&term.reducer, total, start, state, false));
                    }
                }
            }
        }
        Ok(terms.iter().zip(totals).map(|((_, term), it)| finish(self.plan, term, it)).collect())
    }

    /// Rows of subqueries with one time have no order, on which the result of `term` would depend.
    fn require_distinct_times(&self, range: TimeRange, term: &Term) -> Result<()> {
        let mut times = BTreeSet::new();
        for chunk in self.inner_readings(range) {
            for (id, values) in chunk? {
                let has_value = values.get(term.variable).is_some_and(|value| !value.is_null());
                if has_value && !times.insert(id.time) {
                    let time = time::timestamp(time::of_millis(id.time));
                    let cause = format!(
                        "an integral or a transformation needs one value per time, and the \
                         subquery has several at {time}; add its tags to the outer GROUP BY, or \
                         aggregate the values first"
                    );
                    return Err(cause.into());
                }
            }
        }
        Ok(())
    }
}

fn finish(plan: &Plan<'_>, term: &Term, states: States) -> Vec<Point> {
    if let Reducer::Integral { unit } = term.reducer {
        let samples = states.into_values().flat_map(State::into_samples);
        return integral::areas(samples, unit, plan.windows.as_ref());
    }
    let has_own_time =
        plan.shows_selected_time() || matches!(term.reducer, Reducer::Each | Reducer::Ranked(_));
    let mut points = Vec::new();
    for (start, state) in states {
        term.reducer.finish(state, (!has_own_time).then_some(start), &mut points);
    }
    points
}

/// The interval of the latest reading.
struct CurrentWindow<'a> {
    windows: Option<&'a Windows>,
    times: Range<Nanos>,
}

impl<'a> CurrentWindow<'a> {
    fn new(plan: &'a Plan<'_>, range: TimeRange) -> Self {
        let start = range.start.unwrap_or(0);
        Self { windows: plan.windows.as_ref(), times: start..start }
    }

    /// The start of the interval of a reading; without intervals, the start of the range.
    fn start(&mut self, millis: u64) -> Nanos {
        let time = time::of_millis(millis);
        if let Some(windows) = self.windows
            && !self.times.contains(&time)
        {
            self.times = windows.around(time);
        }
        self.times.start
    }
}

/// A term whose field the group has.
struct Target<'a> {
    /// Position in the terms of the scan.
    place: usize,
    term: &'a Term,
    kind: Kind,
    states: States,
}

impl Target<'_> {
    fn add(&mut self, start: Nanos, state: State, memory: &mut Memory) -> Result<()> {
        memory.take(STATE_BYTES + state.heap_bytes())?;
        memory.release(merge(&self.term.reducer, &mut self.states, start, state, true));
        Ok(())
    }
}

/// Returns the number of bytes that become free.
fn merge(
    of: &Reducer,
    states: &mut States,
    start: Nanos,
    new: State,
    is_same_group: bool,
) -> usize {
    // Most values belong to the newest interval, which needs no search.
    if let Some(mut newest) = states.last_entry().filter(|entry| *entry.key() == start) {
        return STATE_BYTES + of.merge(newest.get_mut(), new, is_same_group);
    }
    match states.entry(start) {
        Entry::Vacant(entry) => {
            entry.insert(new);
            0
        }
        Entry::Occupied(mut entry) => STATE_BYTES + of.merge(entry.get_mut(), new, is_same_group),
    }
}

struct GroupScan<'a> {
    plan: &'a Plan<'a>,
    binding: Binding<'a>,
    /// By field.
    targets: BTreeMap<&'a str, Vec<Target<'a>>>,
    window: CurrentWindow<'a>,
    needs_rows: bool,
    needs_binding: bool,
    memory: &'a mut Memory,
}

impl<'a> GroupScan<'a> {
    fn new(
        plan: &'a Plan<'a>,
        range: TimeRange,
        binding: Binding<'a>,
        terms: &[(usize, &'a Term)],
        memory: &'a mut Memory,
    ) -> Self {
        let mut targets = BTreeMap::<_, Vec<_>>::new();
        let mut needs_binding = binding.has_filter();
        let mut needs_rows = false;
        let needs_time = plan.shows_selected_time();
        for (field, variable, kind) in binding.fields() {
            for (place, &(_, term)) in terms.iter().enumerate() {
                if term.variable != variable || (kind == Kind::Text && !term.takes_texts()) {
                    continue;
                }
                needs_binding |= term.shown.is_some() || !term.tags.is_empty();
                needs_rows |= kind == Kind::Text
                    || term.reducer.needs_rows()
                    || (needs_time && matches!(term.reducer, Reducer::Min | Reducer::Max));
                let target = Target { place, term, kind, states: States::new() };
                targets.entry(field).or_default().push(target);
            }
        }
        needs_rows |= needs_binding;
        let window = CurrentWindow::new(plan, range);
        Self { plan, binding, targets, window, needs_rows, needs_binding, memory }
    }

    fn targets(&self) -> impl Iterator<Item = &Target<'a>> {
        self.targets.values().flatten()
    }

    /// Whether all terms apply this reducer to the whole range.
    fn has_only(&self, reducer: Reducer) -> bool {
        self.plan.windows.is_none() && self.targets().all(|target| target.term.reducer == reducer)
    }

    fn add_block(&mut self, block: Block) -> Result<()> {
        let start = self.window.start(block.first().time);
        if self.needs_rows || start != self.window.start(block.last().time) {
            return block
                .into_rows()
                .map_err(Error::of)?
                .iter()
                .try_for_each(|it| self.add_row(it));
        }
        for (column, summary) in block.summaries() {
            let field = column.field.as_deref().map(|field| self.binding.prefix.strip(field));
            let targets = field.and_then(|field| self.targets.get_mut(field));
            for target in targets.into_iter().flatten() {
                target.add(start, target.term.reducer.of_summary(&summary), self.memory)?;
            }
        }
        Ok(())
    }

    fn add_row(&mut self, row: &Row) -> Result<()> {
        if self.needs_binding && !self.binding.load(row) {
            return Ok(());
        }
        let start = self.window.start(row.id.time);
        for (field, cell) in row.fields() {
            let field = self.binding.prefix.strip(field);
            for target in self.targets.get_mut(field).into_iter().flatten() {
                let value = target.kind.read(cell);
                if !value.is_null() {
                    let state = target.term.state_of(row.id, value, &self.binding.values);
                    target.add(start, state, self.memory)?;
                }
            }
        }
        Ok(())
    }
}
