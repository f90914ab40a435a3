//! Fuzz target of the table reader.

use std::io::{BufReader, Seek as _, Write as _};

use encoding_rs::UTF_8;
use weft_input::InputError;

use super::{
    entry::Entry,
    options::FormatOptions,
    table::{self, Table},
    text::{Text, TextFile},
};

/// Reads any bytes as a table, from a pipe and from a file.
///
/// # Panics
/// If an accepted row is no JSON, or if no temporary file can be written.
pub fn rows_are_json(data: &[u8]) {
    let options = FormatOptions::default();
    if let Ok(rows) = table::live(BufReader::new(Text::new(data, UTF_8)), &options) {
        check(rows);
    }
    let mut file = tempfile::tempfile().expect("a temporary file");
    file.write_all(data).and_then(|()| file.rewind()).expect("space for the input");
    if let Ok((file, _)) = TextFile::open(file, None)
        && let Ok((table, _)) = Table::open(&file, &options)
        && let Ok(rows) = table.entries(&file)
    {
        check(rows);
    }
}

fn check(rows: impl Iterator<Item = Result<Entry, InputError>>) {
    for row in rows.map_while(Result::ok) {
        serde_json::from_slice::<serde::de::IgnoredAny>(&row.bytes).expect("a row is JSON");
    }
}
