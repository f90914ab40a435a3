//! Raw select: one line per reading that has a selected field.

use weft_series::Source;

use super::{Lines, Reading, Series, reading_bytes};
use crate::{
    error::{Error, Result},
    formula::Value,
    limits::Memory,
    time,
};

impl<'a, S: Source> Series<'a, S> {
    /// Reads each group only up to the end of the page.
    pub(super) fn raw_lines(&self, memory: &mut Memory) -> Result<Lines<'a>> {
        let plan = self.plan;
        let wanted = plan.select.rows.end();
        let is_descending = plan.is_descending;
        let sort =
            |readings: &mut Vec<Reading>| {
                readings.sort_by(|one, other| {
                    if is_descending { other.0.cmp(&one.0) } else { one.0.cmp(&other.0) }
                });
            };
        let mut readings = Vec::new();
        for chunk in self.inner_readings(self.range) {
            for (id, values) in chunk? {
                let reading = (*id, plan.evaluate(values));
                memory.take(reading_bytes(&reading))?;
                readings.push(reading);
            }
        }
        for (group, mut binding) in self.bindings() {
            let fields = binding.fields().map(|(_, variable, _)| variable);
            let fields = Vec::from_iter(fields.filter(|variable| *variable < plan.selected));
            if fields.is_empty() {
                continue;
            }
            let end = wanted.saturating_add(readings.len());
            'group: for block in self.blocks(group, self.range, is_descending) {
                let mut rows = block.map_err(Error::of)?.into_rows().map_err(Error::of)?;
                if is_descending {
                    rows.reverse();
                }
                for row in rows {
                    if !binding.load(&row)
                        || fields
                            .iter()
                            .filter_map(|it| binding.values.get(*it))
                            .all(Value::is_null)
                    {
                        continue;
                    }
                    let reading = (row.id, plan.evaluate(&binding.values));
                    memory.take(reading_bytes(&reading))?;
                    readings.push(reading);
                    if readings.len() == end {
                        break 'group;
                    }
                }
            }
            if readings.len() / 2 >= wanted {
                sort(&mut readings);
                memory.release(readings.drain(wanted..).map(|it| reading_bytes(&it)).sum());
            }
        }
        sort(&mut readings);
        Ok(Box::new(readings.into_iter().map(|(id, values)| (time::of_millis(id.time), values))))
    }
}
