//! Raw select: one line per reading that has a selected field.

use weft_series::{RowId, Source};

use super::{Lines, Series};
use crate::{
    error::{Error, Result},
    formula::Value,
    limits::Memory,
    time,
};

type Reading = (RowId, Vec<Value>);

impl<'a, S: Source> Series<'a, S> {
    /// Reads each group only up to the end of the page.
    pub(super) fn raw_lines(&self, memory: &mut Memory) -> Result<Lines<'a>> {
        let plan = self.plan;
        let wanted = plan.select.rows.end();
        let is_descending = plan.select.is_descending;
        let sort =
            |readings: &mut Vec<Reading>| {
                readings.sort_by(|one, other| {
                    if is_descending { other.0.cmp(&one.0) } else { one.0.cmp(&other.0) }
                });
            };
        let mut readings = Vec::new();
        for (key, mut binding) in self.bindings() {
            let fields = binding.fields().map(|(_, variable, _)| variable);
            let fields = Vec::from_iter(fields.filter(|variable| *variable < plan.selected));
            if fields.is_empty() {
                continue;
            }
            let end = wanted.saturating_add(readings.len());
            for row in self.source.rows(key, &plan.range.millis(), is_descending) {
                let row = row.map_err(Error::of)?;
                if !binding.load(&row)
                    || fields.iter().filter_map(|it| binding.values.get(*it)).all(Value::is_null)
                {
                    continue;
                }
                let reading = (row.id, plan.evaluate(&binding.values));
                memory.take(memory_bytes(&reading))?;
                readings.push(reading);
                if readings.len() == end {
                    break;
                }
            }
            if readings.len() / 2 >= wanted {
                sort(&mut readings);
                memory.release(readings.drain(wanted..).map(|it| memory_bytes(&it)).sum());
            }
        }
        sort(&mut readings);
        Ok(Box::new(readings.into_iter().map(|(id, values)| (time::of_millis(id.time), values))))
    }
}

fn memory_bytes((_, values): &Reading) -> usize {
    size_of::<Reading>() + values.iter().map(|it| size_of_val(it) + it.heap_bytes()).sum::<usize>()
}
