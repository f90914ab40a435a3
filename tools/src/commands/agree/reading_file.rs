//! Files of readings for agreements: one value and its time from each row of CSV or JSON Lines.
//!
//! Invariant: a file with several candidates for the value, or with several series, is refused.

use std::{collections::BTreeMap, path::Path};

use clap::{Arg, Id, builder::Resettable};
use serde_json::value::RawValue;
use weft_core::{market::batch::Reading, params::PAYLOAD_BYTES_MAX};

use crate::{
    failure::Failure,
    import::{guess, options::FormatOptions, source::timed_rows},
    output::Output,
};

/// Maximum number of readings in a file, which is sorted in memory.
const READINGS_MAX: usize = 1_000_000;

/// Maximum length of a value, in bytes. A body has space for one such reading.
const VALUE_BYTES_MAX: usize = PAYLOAD_BYTES_MAX - 256;

/// Columns of `weft export` that name the series of a row.
const SERIES: [&str; 3] = ["stream", "issuer", "name"];

type Row = BTreeMap<String, Box<RawValue>>;

/// Format of the files of `--readings`.
#[derive(Debug, clap::Args)]
#[command(mut_args(adapt_option))]
pub(super) struct FileFormat {
    /// Column or JSON member with the value [default: content, value, or the only other column]
    #[arg(long, value_name = "COLUMN", global = true, help_heading = HEADING)]
    column: Option<String>,
    #[command(flatten)]
    options: FormatOptions,
}

const HEADING: &str = "Options for --readings";

/// Detaches an option of `weft post` from the flags of that command.
fn adapt_option(arg: Arg) -> Arg {
    if arg.get_help_heading().is_none() {
        return arg;
    }
    let arg = arg.requires(Resettable::<Id>::Reset).global(true).help_heading(HEADING);
    match arg.get_id().as_str() {
        "time" => arg.help("Column or JSON member with the time; twice for two [default: time]"),
        _ => arg,
    }
}

impl FileFormat {
    /// The readings of a file, by time. Rows with an empty value are no readings.
    pub(super) fn read(&self, file: &Path, output: Output) -> Result<Vec<Reading>, Failure> {
        let (mut options, name) = (self.options.clone(), file.display());
        if options.time.is_empty() {
            options.time.push("time".to_owned());
        }
        let (mut readings, mut first_series) = (Vec::new(), None);
        for item in timed_rows(file, &options, output)? {
            let item = item?;
            let invalid =
                |cause: String| Failure::usage(format!("{name}, {}: {cause}", item.place));
            let row: Row =
                serde_json::from_slice(&item.bytes).map_err(|error| invalid(error.to_string()))?;
            let series = SERIES.map(|column| row.get(column).map(|cell| cell.get().to_owned()));
            if *first_series.get_or_insert_with(|| series.clone()) != series {
                return Err(invalid("another stream, issuer or name than before".to_owned())
                    .next("write one file per sensor"));
            }
            let value = self.select(&row, &options.time).ok_or_else(|| {
                let columns = Vec::from_iter(row.keys().map(String::as_str)).join(", ");
                invalid("cannot find the value".to_owned())
                    .next(format!("select it with --column; the columns are {columns}"))
            })?;
            let Some(time) = item.time.filter(|_| value != "null") else { continue };
            let bytes = serde_json::from_str(&value).unwrap_or(value).into_bytes();
            if readings.len() == READINGS_MAX || bytes.len() > VALUE_BYTES_MAX {
                let cause =
                    format!("over {READINGS_MAX} readings, or {VALUE_BYTES_MAX} bytes in one");
                return Err(invalid(cause).next("split the file, or select another --column"));
            }
            readings.push(Reading { time, content_type: guess(&bytes), bytes });
        }
        if readings.is_empty() {
            return Err(Failure::usage(format!("{name} has no readings")).next("check --column"));
        }
        readings.sort_by_key(|reading| reading.time);
        Ok(readings)
    }

    /// The value of a row, as JSON.
    fn select(&self, row: &Row, times: &[String]) -> Option<String> {
        let find = |row: &Row, name: &str| {
            let similar = || row.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
            Some(row.get(name).or_else(|| Some(similar()?.1))?.get().to_owned())
        };
        if let Some(column) = &self.column {
            let content = || serde_json::from_str::<Row>(row.get("content")?.get()).ok();
            return find(row, column).or_else(|| find(&content()?, column));
        }
        let is_time = |name: &str| times.iter().any(|time| time.eq_ignore_ascii_case(name));
        let mut others =
            row.keys().filter(|name| !is_time(name) && !SERIES.contains(&name.as_str()));
        let only = others.next().filter(|_| others.next().is_none()).map(String::as_str);
        ["content", "value"].into_iter().chain(only).find_map(|name| find(row, name))
    }
}
