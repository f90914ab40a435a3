//! Body of a block: the keys of its rows, and then its cells column by column.
//!
//! ```text
//! 0 and the rest as it is, or the length of the rest and the rest in DEFLATE
//! for each row:    key and time of the commit, as differences; is partial
//! for each column: number of cells; for each: rows since the last cell, kind, number, text
//! ```
//!
//! A decimal number is its digits, as the difference to the previous number of its column.

use std::{borrow::Cow, io::Write as _};

use flate2::{Compression, Decompress, FlushDecompress, write::DeflateEncoder};

use super::{
    head::Head,
    wire::{Reader, put_difference, put_id, put_integer, put_text},
};
use crate::{Cell, Row};

/// Size from which a body is compressed, in bytes.
const COMPRESSED_FROM: usize = 512;

/// Maximum size of a body, in bytes. Only damage states more.
const BYTES_MAX: usize = 1 << 30;

/// Kind of a cell without a number. The kinds below are the numbers of decimal places.
const NO_NUMBER: u8 = 7;

/// Kind of a cell with a binary64.
const BINARY: u8 = 8;

/// Bit of the kind of a cell that has a text.
const HAS_TEXT: u8 = 16;

const POWERS: [f64; NO_NUMBER as usize] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6];

pub(super) fn write(head: &Head, rows: &[Row], out: &mut Vec<u8>) {
    let mut body = Vec::new();
    let mut previous = head.first;
    let mut committed = head.earliest_commit;
    let mut columns = vec![Vec::new(); head.columns.len()];
    for (number, row) in (0..).zip(rows) {
        put_id(row.id, previous, &mut body);
        put_difference(row.committed, &mut committed, &mut body);
        body.push(row.is_partial.into());
        previous = row.id;
        for cell in &row.cells {
            let place = head.columns.partition_point(|(column, _)| *column < cell.column);
            columns.get_mut(place).expect("the head has each column").push((number, cell));
        }
    }
    columns.iter().for_each(|cells| write_column(cells, &mut body));
    if body.len() < COMPRESSED_FROM {
        out.push(0);
        return out.extend(body);
    }
    put_integer(body.len() as u64, out);
    let mut encoder = DeflateEncoder::new(out, Compression::new(3));
    encoder.write_all(&body).and_then(|()| encoder.try_finish()).expect("memory accepts all bytes");
}

fn write_column(cells: &[(u64, &Cell)], out: &mut Vec<u8>) {
    put_integer(cells.len() as u64, out);
    let mut row = 0;
    let mut digits = 0;
    let mut places = 0;
    for (number, cell) in cells {
        put_integer(number - row, out);
        row = *number;
        let has_text = if cell.text.is_some() { HAS_TEXT } else { 0 };
        // The places of the previous number keep the difference small.
        let decimal = |value| (places..NO_NUMBER).chain(0..places).find_map(|it| scale(value, it));
        match cell.value.map(|value| decimal(value).ok_or(value)) {
            None => out.push(NO_NUMBER | has_text),
            Some(Ok((found, integer))) => {
                places = found;
                out.push(places | has_text);
                put_difference(integer.cast_unsigned(), &mut digits, out);
            }
            Some(Err(value)) => {
                out.push(BINARY | has_text);
                out.extend(value.to_le_bytes());
            }
        }
        if cell.text.is_some() {
            put_text(cell.text.as_deref(), out);
        }
    }
}

/// The digits of `value` with this number of decimal places, if they give the same bits again.
fn scale(value: f64, places: u8) -> Option<(u8, i64)> {
    let power = POWERS.get(usize::from(places))?;
    #[expect(clippy::cast_possible_truncation, reason = "the next line checks the result")]
    let integer = (value * power).round() as i64;
    ((integer as f64 / power).to_bits() == value.to_bits()).then_some((places, integer))
}

pub(super) fn read(head: &Head, bytes: &[u8]) -> Option<Vec<Row>> {
    let body = inflate(bytes)?;
    let mut reader = Reader(&body);
    let mut id = head.first;
    let mut committed = head.earliest_commit;
    let mut rows = Vec::with_capacity(head.rows.min(body.len()));
    // Columns can differ from row to row, so only the first few get space in advance.
    let width = head.columns.len().min(16);
    for _ in 0..head.rows {
        id = reader.id(id)?;
        let committed = reader.difference(&mut committed)?;
        let is_partial = reader.byte()? == 1;
        rows.push(Row { id, committed, is_partial, cells: Vec::with_capacity(width) });
    }
    for (column, _) in &head.columns {
        let mut row = 0_usize;
        let mut digits = 0;
        for _ in 0..reader.integer()? {
            row = row.checked_add(reader.small()?)?;
            let kind = reader.byte()?;
            let value = match kind & !HAS_TEXT {
                NO_NUMBER => None,
                BINARY => Some(reader.float()?),
                places => {
                    let integer = reader.difference(&mut digits)?.cast_signed();
                    Some(integer as f64 / POWERS.get(usize::from(places))?)
                }
            };
            let text = if kind & HAS_TEXT == 0 { None } else { reader.text()?.map(Box::from) };
            rows.get_mut(row)?.cells.push(Cell { column: column.clone(), value, text });
        }
    }
    reader.0.is_empty().then_some(rows)
}

fn inflate(bytes: &[u8]) -> Option<Cow<'_, [u8]>> {
    let mut reader = Reader(bytes);
    let length = reader.small().filter(|length| *length <= BYTES_MAX)?;
    if length == 0 {
        return Some(reader.0.into());
    }
    let mut body = Vec::with_capacity(length);
    Decompress::new(false).decompress_vec(reader.0, &mut body, FlushDecompress::Finish).ok()?;
    (body.len() == length).then(|| body.into())
}
