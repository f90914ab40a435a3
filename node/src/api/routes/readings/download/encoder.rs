//! Encoder of a download: writes CSV page by page.
//!
//! The header of a wide table depends on all readings. A first scan collects the names, so that the
//! node needs neither memory nor a file for the rows.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem, vec,
};

use csv::Writer;
use weft_api::{
    FinalReading,
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_formats::table::{CellStyle, FIELDS_MAX, LONG_COLUMNS, Origin, WIDE_COLUMNS};

use super::scan::{Scan, Scanned};
use crate::api::{
    http::problem::{ApiResult, Problem},
    routes::readings::{indexed::IndexedStore, series::Picked},
};

/// Size above which a page ends, in bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// Maximum length of all field names, in bytes. A download with longer names fails.
const HEADER_BYTES_MAX: usize = 1 << 20;

pub(super) enum Layout {
    /// The selected columns; empty for all columns.
    Wide(Vec<String>),
    Long,
}

pub(super) struct CsvEncoder {
    scan: Scan,
    layout: Layout,
    style: CellStyle,
    /// The first scan and its names, until that scan is complete.
    discovery: Option<(Scan, BTreeSet<String>)>,
    header: Vec<String>,
    /// Rows of the current reading of a wide table that no page has yet.
    pending: vec::IntoIter<BTreeMap<String, String>>,
    has_begun: bool,
}

impl CsvEncoder {
    pub(super) fn new(scan: Scan, layout: Layout, style: CellStyle) -> Self {
        let header = match &layout {
            Layout::Wide(selected) => selected.clone(),
            Layout::Long => LONG_COLUMNS.map(str::to_owned).into(),
        };
        let discovery = header.is_empty().then(|| (scan.clone(), BTreeSet::new()));
        Self {
            scan,
            layout,
            style,
            discovery,
            header,
            pending: vec::IntoIter::default(),
            has_begun: false,
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.has_begun && self.pending.len() == 0 && self.scan.is_complete()
    }

    pub(super) fn oldest_needed(&self) -> Option<Time> {
        self.scan.oldest_needed()
    }

    /// Returns the next bytes; none during the first scan.
    pub(super) fn encode_page(&mut self, store: &mut IndexedStore<'_>) -> ApiResult<Vec<u8>> {
        self.discover(store)?;
        if self.discovery.is_some() {
            return Ok(Vec::new());
        }
        let is_first = !mem::replace(&mut self.has_begun, true);
        let mut page =
            Writer::from_writer(if is_first { self.style.preamble().into() } else { Vec::new() });
        if is_first {
            write(&mut page, self.header.iter().map(|name| self.style.name(name)));
        }
        let is_wide = matches!(self.layout, Layout::Wide(_));
        while !self.is_complete() && !store.is_page_full() && page.get_ref().len() < CHUNK_BYTES {
            if let Some(row) = self.pending.next() {
                write(
                    &mut page,
                    self.header.iter().map(|name| row.get(name).map_or("", String::as_str)),
                );
            } else if let Some(reading) = self.scan.next_reading(store, is_wide)? {
                match reading {
                    Scanned::Reading(reading) => self.encode(&reading, &mut page),
                    Scanned::Cells(stream, picked) => {
                        let cell = |name: &String| self.cell(&stream, &picked, name);
                        write(&mut page, self.header.iter().map(cell));
                    }
                }
            }
        }
        Ok(page.into_inner().expect("memory accepts all bytes"))
    }

    /// The cell that [`Self::encode`] writes for the same reading.
    fn cell(&self, stream: &str, picked: &Picked, name: &str) -> String {
        match WIDE_COLUMNS.iter().position(|column| *column == name) {
            Some(0) => time_text::format(picked.order().time, &TimeZone::UTC),
            Some(1) => self.style.name(stream),
            Some(_) => picked.issuer.1.clone(),
            None => {
                let cell = match &self.layout {
                    Layout::Wide(all) if all.is_empty() => picked.row.labelled(name),
                    _ => picked.row.wide_cell(stream, name),
                };
                cell.map(|it| self.style.value(it.value, it.text.as_deref())).unwrap_or_default()
            }
        }
    }

    fn encode(&mut self, reading: &FinalReading, page: &mut Writer<Vec<u8>>) {
        let FinalReading { decoded, stream, issuer, commit, leaf, committed, .. } = reading;
        let [time, committed] = [decoded.time, *committed]
            .map(|ms| time_text::format(Time::from_millis(ms), &TimeZone::UTC));
        let origin = Origin { time, committed, stream, issuer, commit: *commit, leaf: *leaf };
        let Layout::Wide(selected) = &self.layout else {
            return self.style.long_rows(decoded, &origin).iter().for_each(|row| write(page, row));
        };
        let mut rows = self.style.wide_rows(decoded, selected);
        for row in &mut rows {
            row.extend(
                WIDE_COLUMNS.map(str::to_owned).into_iter().zip(self.style.wide_start(&origin)),
            );
        }
        self.pending = rows.into_iter();
    }

    /// Continues the first scan by one page, and sets the header at its end.
    fn discover(&mut self, store: &mut IndexedStore<'_>) -> ApiResult<()> {
        let Some((scan, fields)) = &mut self.discovery else { return Ok(()) };
        while !scan.is_complete() && !store.is_page_full() {
            match scan.next_reading(store, true)? {
                Some(Scanned::Reading(reading)) => {
                    let rows = CellStyle::Raw.wide_rows(&reading.decoded, &[]);
                    fields.extend(rows.into_iter().flat_map(BTreeMap::into_keys));
                }
                Some(Scanned::Cells(_, picked)) => {
                    for label in picked.row.labels() {
                        if !fields.contains(label) {
                            fields.insert(label.clone());
                        }
                    }
                }
                None => {}
            }
        }
        if fields.len() > FIELDS_MAX
            || fields.iter().map(String::len).sum::<usize>() > HEADER_BYTES_MAX
        {
            let detail =
                format!("more than {FIELDS_MAX} fields or 1 MiB of names; add long=1 or columns");
            return Err(Problem::parameter(detail));
        }
        if let Some((_, fields)) = self.discovery.take_if(|(scan, _)| scan.is_complete()) {
            self.header = WIDE_COLUMNS.map(str::to_owned).into_iter().chain(fields).collect();
        }
        Ok(())
    }
}

fn write(page: &mut Writer<Vec<u8>>, cells: impl IntoIterator<Item: AsRef<[u8]>>) {
    page.write_record(cells).expect("all rows have the length of the header");
}
