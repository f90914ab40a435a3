//! Scan: reduces the blocks of a series to one point per term and interval.
//!
//! A block within one interval stays packed if its summaries suffice. For `first` and `last` over
//! the whole range, the scan of a group ends with the first block that has all fields.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::Range,
};

use weft_series::{Block, Row, Sample, Source};

use super::{
    Point, Series,
    plan::Plan,
    reducer::{Reducer, State},
    term::Term,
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
        let times = range.millis();
        let mut totals = Vec::from_iter(terms.iter().map(|_| States::new()));
        for (key, binding) in self.bindings() {
            let mut scan = GroupScan::new(self.plan, binding, terms, memory);
            if scan.targets.is_empty() {
                continue;
            }
            let wants_newest = scan.has_only(Reducer::Last);
            let can_end_early = wants_newest || scan.has_only(Reducer::First);
            for block in self.source.blocks(key, &times, wants_newest) {
                scan.add_block(block.map_err(Error::of)?)?;
                if can_end_early && scan.targets().all(|target| !target.states.is_empty()) {
                    break;
                }
            }
            for target in scan.targets.into_values().flatten() {
                let Some(total) = totals.get_mut(target.place) else { continue };
                for (start, state) in target.states {
                    if !merge(target.term.reducer, total, start, state, false) {
                        scan.memory.release(STATE_BYTES);
                    }
                }
            }
        }
        let has_own_time = self.plan.shows_selected_time();
        let finish = |((_, term), states): (&(usize, &Term), States)| {
            let has_start = !has_own_time && term.reducer != Reducer::Each;
            let mut points = Vec::new();
            for (start, state) in states {
                term.reducer.finish(state, has_start.then_some(start), &mut points);
            }
            points
        };
        Ok(terms.iter().zip(totals).map(finish).collect())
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
        let (once, always) = match &state {
            State::Total { .. } => (0, 0),
            State::Selected { value, shown, .. } => {
                (value.heap_bytes() + shown.as_ref().map_or(0, |it| it.heap_bytes()), 0)
            }
            State::Samples(_) => (0, size_of::<Sample>()),
        };
        let is_new = merge(self.term.reducer, &mut self.states, start, state, true);
        memory.take(always + if is_new { STATE_BYTES + once } else { 0 })
    }
}

/// Returns whether the interval is new.
fn merge(of: Reducer, states: &mut States, start: Nanos, new: State, is_same_group: bool) -> bool {
    match states.entry(start) {
        Entry::Vacant(entry) => {
            entry.insert(new);
            true
        }
        Entry::Occupied(mut entry) => {
            of.merge(entry.get_mut(), new, is_same_group);
            false
        }
    }
}

struct GroupScan<'a> {
    plan: &'a Plan<'a>,
    binding: Binding<'a>,
    /// By field.
    targets: BTreeMap<&'a str, Vec<Target<'a>>>,
    /// The interval of the latest row.
    window: Range<Nanos>,
    needs_rows: bool,
    needs_binding: bool,
    memory: &'a mut Memory,
}

impl<'a> GroupScan<'a> {
    fn new(
        plan: &'a Plan<'a>,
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
                needs_binding |= term.shown.is_some();
                needs_rows |= kind == Kind::Text
                    || term.reducer.keeps_samples()
                    || (needs_time && matches!(term.reducer, Reducer::Min | Reducer::Max));
                let target = Target { place, term, kind, states: States::new() };
                targets.entry(field).or_default().push(target);
            }
        }
        needs_rows |= needs_binding;
        Self { plan, binding, targets, window: 0..0, needs_rows, needs_binding, memory }
    }

    fn targets(&self) -> impl Iterator<Item = &Target<'a>> {
        self.targets.values().flatten()
    }

    /// Whether all terms apply this reducer to the whole range.
    fn has_only(&self, reducer: Reducer) -> bool {
        self.plan.windows.is_none() && self.targets().all(|target| target.term.reducer == reducer)
    }

    /// The start of the interval of a reading; without intervals, the start of the range.
    fn start(&mut self, millis: u64) -> Nanos {
        let Some(windows) = &self.plan.windows else { return self.plan.range.start.unwrap_or(0) };
        let time = time::of_millis(millis);
        if !self.window.contains(&time) {
            self.window = windows.around(time);
        }
        self.window.start
    }

    fn add_block(&mut self, block: Block) -> Result<()> {
        let start = self.start(block.first().time);
        if self.needs_rows || start != self.start(block.last().time) {
            return block
                .into_rows()
                .map_err(Error::of)?
                .iter()
                .try_for_each(|it| self.add_row(it));
        }
        for (column, summary) in block.summaries() {
            let targets = column.field.as_deref().and_then(|field| self.targets.get_mut(field));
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
        let start = self.start(row.id.time);
        for (field, cell) in row.fields() {
            for target in self.targets.get_mut(field).into_iter().flatten() {
                let value = target.kind.read(cell);
                if !value.is_null() {
                    let shown = target.term.shown.and_then(|it| self.binding.values.get(it));
                    let state = target.term.reducer.of_value(row.id, value, shown.cloned());
                    target.add(start, state, self.memory)?;
                }
            }
        }
        Ok(())
    }
}
