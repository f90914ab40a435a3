//! Sort buffer for readings: holds millions of rows in 48 bytes each, plus text and data.

use std::{collections::HashMap, ops::Range};

use arrow_array::RecordBatch;

use super::{BatchBuilder, Table, readings::ReadingRow};

/// Rows per batch of the output.
const BATCH_ROWS: usize = 8_192;

/// Memory of a distinct name without its text, in bytes.
const NAME_BYTES: usize = 64;

/// Rows in the order of their arrival.
#[derive(Default)]
pub(crate) struct SortedReadings {
    rows: Vec<PackedRow>,
    origins: Vec<Origin>,
    /// Streams, issuers, names and units, with their numbers.
    names: HashMap<Box<str>, u32>,
    name_bytes: usize,
    text: String,
    data: Vec<u8>,
}

/// The columns that all rows of a transaction share.
#[derive(Clone, Copy, PartialEq)]
struct Origin {
    committed: u64,
    commit: u64,
    leaf: u32,
    issuer: u32,
}

struct PackedRow {
    time: u64,
    /// NaN for null; all values are finite.
    value: f64,
    origin: u32,
    stream: u32,
    name: u32,
    /// [`u32::MAX`] for null.
    unit: u32,
    content: Range<u32>,
    kind: ContentKind,
    content_type: u16,
    item: u16,
    part: u16,
}

const _: () = assert!(size_of::<PackedRow>() == 48);

/// The buffer to which [`PackedRow::content`] refers.
#[derive(Clone, Copy, PartialEq)]
enum ContentKind {
    None,
    Text,
    Data,
}

impl SortedReadings {
    pub(crate) const fn rows(&self) -> usize {
        self.rows.len()
    }

    /// Size of text, data and distinct names, in bytes. Equal at every exporter.
    pub(crate) const fn bytes(&self) -> usize {
        self.text.len() + self.data.len() + self.name_bytes
    }

    pub(crate) fn push(&mut self, row: ReadingRow<'_>) {
        let ReadingRow { time, committed, commit, leaf, content_type, item, part, .. } = row;
        let origin = Origin { committed, commit, leaf, issuer: self.intern(row.issuer) };
        if self.origins.last() != Some(&origin) {
            self.origins.push(origin);
        }
        let (kind, start, end) = match (row.text, row.data) {
            (Some(text), _) => {
                self.text.push_str(text);
                (ContentKind::Text, self.text.len() - text.len(), self.text.len())
            }
            (None, Some(data)) => {
                self.data.extend_from_slice(data);
                (ContentKind::Data, self.data.len() - data.len(), self.data.len())
            }
            (None, None) => (ContentKind::None, 0, 0),
        };
        let packed = PackedRow {
            time,
            value: row.value.unwrap_or(f64::NAN),
            origin: narrow(self.origins.len() - 1),
            stream: self.intern(row.stream),
            name: self.intern(row.name),
            unit: row.unit.map_or(u32::MAX, |unit| self.intern(unit)),
            content: narrow(start)..narrow(end),
            kind,
            content_type,
            item,
            part,
        };
        self.rows.push(packed);
    }

    /// Returns the rows, sorted by stream, time and ledger position.
    pub(crate) fn into_batches(mut self) -> impl Iterator<Item = RecordBatch> {
        let mut names = Vec::from_iter(self.names.drain());
        names.sort_unstable();
        let mut ranks = Vec::from_iter((0..).zip(&names).map(|(rank, name)| (name.1, rank)));
        ranks.sort_unstable();
        let rank = move |number: u32| ranks.get(number as usize).map_or(u32::MAX, |pair| pair.1);
        for row in &mut self.rows {
            row.stream = rank(row.stream);
            row.name = rank(row.name);
            row.unit = rank(row.unit);
        }
        self.origins.iter_mut().for_each(|origin| origin.issuer = rank(origin.issuer));
        let origins = &self.origins;
        let position = |row: &PackedRow| {
            (origins.get(row.origin as usize).map(|it| (it.commit, it.leaf)), row.item, row.part)
        };
        self.rows.sort_unstable_by(|one, other| {
            let order = (one.stream, one.time).cmp(&(other.stream, other.time));
            order.then_with(|| position(one).cmp(&position(other)))
        });
        let mut builder = BatchBuilder::new(Table::Readings);
        (0..self.rows.len()).step_by(BATCH_ROWS).map(move |start| {
            for row in self.rows.iter().skip(start).take(BATCH_ROWS) {
                builder.push(&self.unpack(row, &names).expect("all numbers are valid").cells());
            }
            builder.finish()
        })
    }

    fn unpack<'a>(
        &'a self,
        row: &PackedRow,
        names: &'a [(Box<str>, u32)],
    ) -> Option<ReadingRow<'a>> {
        let name = |rank: u32| names.get(rank as usize).map(|(name, _)| &**name);
        let Origin { committed, commit, leaf, issuer } = *self.origins.get(row.origin as usize)?;
        let content = |kind| {
            (row.kind == kind).then_some(row.content.start as usize..row.content.end as usize)
        };
        Some(ReadingRow {
            time: row.time,
            committed,
            stream: name(row.stream)?,
            issuer: name(issuer)?,
            name: name(row.name)?,
            value: Some(row.value).filter(|value| !value.is_nan()),
            unit: name(row.unit),
            text: content(ContentKind::Text).and_then(|range| self.text.get(range)),
            content_type: row.content_type,
            data: content(ContentKind::Data).and_then(|range| self.data.get(range)),
            commit,
            leaf,
            item: row.item,
            part: row.part,
        })
    }

    fn intern(&mut self, name: &str) -> u32 {
        if let Some(number) = self.names.get(name) {
            return *number;
        }
        let number = narrow(self.names.len());
        self.names.insert(name.into(), number);
        self.name_bytes += name.len() + NAME_BYTES;
        number
    }
}

fn narrow(number: usize) -> u32 {
    number.try_into().expect("the limits of a file are far below 4 GiB")
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, option, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn the_buffer_equals_a_sorted_list(inputs in vec((
            ("[a-c/ä]{1,2}", 0..4_u64, "[a-b]{0,1}", "[a-b]"),
            (option::of(-1e300..1e300), option::of("[a-c]?"), option::of(".{0,3}")),
            option::of(vec(any::<u8>(), 0..3)),
        ), 1..60)) {
            let mut rows = Vec::new();
            for (number, (names, (value, unit, text), data)) in (0..).zip(&inputs) {
                let (stream, time, name, issuer) = names;
                let (unit, text) = (unit.as_deref(), text.as_deref());
                let data = data.as_deref().filter(|_| text.is_none());
                rows.push(ReadingRow {
                    time: *time, committed: 9, stream, issuer, name, value: *value, unit, text,
                    data, content_type: 50, commit: (number / 4).into(), leaf: 1, item: number,
                    part: 0,
                });
            }
            let mut buffer = SortedReadings::default();
            rows.iter().for_each(|row| buffer.push(*row));
            rows.sort_by_key(|row| (row.stream, row.time));
            let mut expected = BatchBuilder::new(Table::Readings);
            rows.iter().for_each(|row| expected.push(&row.cells()));
            prop_assert_eq!(Vec::from_iter(buffer.into_batches()), [expected.finish()]);
        }
    }
}
