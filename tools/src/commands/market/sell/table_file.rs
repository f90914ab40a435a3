//! `weft market sell --csv FILE`: validates the file, and selects the rows that are not sold yet.

use std::path::Path;

use futures_util::StreamExt as _;
use weft_sdk::{Sale, content::Item, market::row_cursor::FileRows};

use crate::{
    failure::Failure,
    import::{
        file::{Form, ReadingFile},
        options::FormatOptions,
        source::{self, Items, Source},
    },
    output::Output,
};

/// A regular file with valid rows.
pub(super) struct TableFile {
    file: Box<ReadingFile>,
    rows: FileRows,
}

impl TableFile {
    /// Reads the whole file; `None` if it is no regular file.
    pub(super) fn open(
        path: &Path,
        options: &FormatOptions,
        output: Output,
    ) -> Result<Option<Self>, Failure> {
        let Source::File(file) = source::readings(path, Form::Table, options, |_| Ok(()), output)?
        else {
            return Ok(None);
        };
        let mut rows = FileRows::default();
        for item in file.items()? {
            rows.add(&item?.bytes, file.has_times());
        }
        Ok(Some(Self { file, rows }))
    }

    /// The rows that no earlier sale has sold. The caller publishes all of them.
    pub(super) fn new_rows(self, sale: &Sale, output: Output) -> Result<Items, Failure> {
        let Self { file, rows } = self;
        let are_new = sale.select_rows(&rows)?;
        let all = are_new.len();
        let new = are_new.iter().filter(|is_new| **is_new).count();
        if new < all {
            output.note(&format!("{} of {all} rows are for sale already", all - new));
        }
        let check = move |index, item: Item| match rows.has(index, &item.bytes) {
            true => Ok(item),
            false => Err(Failure::usage(format!("{} has changed during the sale", item.place))
                .next("repeat the command, which continues with the new rows")),
        };
        let selected = file.items()?.zip(are_new).enumerate().filter(|(_, (_, is_new))| *is_new);
        let checked = selected.map(move |(index, (item, _))| check(index, item?));
        Ok(source::read_ahead(checked).boxed())
    }
}
