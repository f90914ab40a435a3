//! History: reads the file of an import into a site, and orders its readings for their chunks.
//!
//! ```text
//! mod        detects the format, and reads tables and JSON Lines
//! points     line protocol, also with the comments of `influx_inspect export`
//! exports    the three formats of `weft export`
//! sorted     orders all readings by day, stream and time, and joins the fields of a point
//! ```
//!
//! Invariant: each reading has the time that its file states. A line without one is an error.

mod exports;
mod points;
mod sorted;
#[cfg(test)]
mod tests;

use std::{
    fs::File,
    io::{Read as _, Seek as _},
};

use weft_core::{time::Time, tx::ContentType};
use weft_formats::{line_protocol::Point, transfer};
use weft_input::{FileFormat, InputError};

pub use self::sorted::{Batch, JoinedReading, SortedReadings};
use crate::{
    file::{Form, ReadingFile},
    options::FormatOptions,
    table,
    text::TextFile,
};

/// Size of the text that is examined to detect the format.
const HEAD_BYTES: u64 = 64 * 1024;

/// Names of the member or column with the time, in lower case.
pub(crate) const TIME_NAMES: [&str; 8] =
    ["time", "timestamp", "ts", "datetime", "date", "epoch", "_time", "@timestamp"];

/// A file of a known format.
pub struct HistoryFile {
    file: File,
    text: TextFile,
    options: FormatOptions,
    pub format: FileFormat,
    /// Notes for the user.
    pub notes: Vec<String>,
}

/// One row or line of a file.
pub struct SourceReading<'a> {
    pub line: u64,
    pub origin: Origin<'a>,
    pub time: Time,
    pub content_type: ContentType,
    /// The content to store.
    pub bytes: Vec<u8>,
    /// Set for a point of InfluxDB, whose fields can be spread over several lines.
    pub point: Option<&'a Point<'a>>,
}

/// The names that a file has for the stream of a reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin<'a> {
    Unnamed,
    /// `database` is empty unless the file is a dump.
    Topic {
        database: &'a str,
        topic: &'a str,
    },
    /// The stream `DEVICE/REST` of another site.
    Stream {
        device: &'a str,
        rest: &'a str,
    },
}

type Visitor<'a> = dyn FnMut(SourceReading<'_>) -> Result<(), InputError> + 'a;

impl HistoryFile {
    /// Detects the format of `file`, and the time of its rows unless `options` name it.
    pub fn open(mut file: File, mut options: FormatOptions) -> Result<Self, InputError> {
        file.rewind().map_err(InputError::failed)?;
        let (text, note) =
            TextFile::open(file.try_clone().map_err(InputError::failed)?, options.encoding)?;
        let head = read_head(&text)?;
        let format = detect(&head)?;
        if options.time.is_empty() {
            options.time = match format {
                FileFormat::Csv => table::find_time(&text, &options)?,
                FileFormat::JsonLines => vec![find_time_member(&head)?],
                _ => Vec::new(),
            };
        }
        options.omits_time = true;
        Ok(Self { file, text, options, format, notes: Vec::from_iter(note) })
    }

    /// The columns or members with the time of a row.
    pub fn time_names(&self) -> &[String] {
        match self.format {
            FileFormat::Csv | FileFormat::JsonLines => &self.options.time,
            _ => &[],
        }
    }

    /// Passes each reading to `visit`, up to the first error.
    pub fn read<E: From<InputError>>(
        &mut self,
        mut visit: impl FnMut(SourceReading<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        // The error of the caller waits here, so that the readers of the formats are not generic.
        let mut refusal = None;
        let result = self.read_format(&mut |reading| {
            visit(reading).map_err(|error| {
                refusal = Some(error);
                InputError::failed("the caller has refused a reading")
            })
        });
        match refusal {
            Some(error) => Err(error),
            None => result.map_err(E::from),
        }
    }

    fn read_format(&mut self, visit: &mut Visitor<'_>) -> Result<(), InputError> {
        match self.format {
            FileFormat::Csv => self.read_rows(Form::Table, visit),
            FileFormat::JsonLines => self.read_rows(Form::Lines(Some(ContentType::JSON)), visit),
            FileFormat::LineProtocol => points::read(&self.text, None, visit),
            FileFormat::InfluxExport => points::read_dump(&self.text, visit),
            FileFormat::WeftCsv => exports::read_table(&self.text, &self.options, visit),
            FileFormat::WeftJsonLines => exports::read_json(&self.text, &self.options, visit),
            FileFormat::WeftLineProtocol => exports::read_lines(&self.text, &self.options, visit),
        }
    }

    fn read_rows(&mut self, form: Form, visit: &mut Visitor<'_>) -> Result<(), InputError> {
        self.file.rewind().map_err(InputError::failed)?;
        let file = self.file.try_clone().map_err(InputError::failed)?;
        let (rows, notes) =
            ReadingFile::open(file, form, &self.options, |_| Ok::<_, InputError>(()))?;
        self.notes = notes;
        for row in rows.timed_entries()? {
            let (entry, time) = row?;
            visit(SourceReading {
                line: entry.line,
                origin: Origin::Unnamed,
                time,
                content_type: ContentType::JSON,
                bytes: entry.bytes,
                point: None,
            })?;
        }
        Ok(())
    }
}

fn read_head(file: &TextFile) -> Result<String, InputError> {
    let mut head = Vec::new();
    file.text()?.take(HEAD_BYTES).read_to_end(&mut head).map_err(unreadable)?;
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// Detects the format by the beginning of a text.
fn detect(head: &str) -> Result<FileFormat, InputError> {
    let Some(first) = first_line(head) else {
        return Err(InputError::usage("the file is empty").next("choose a file with readings"));
    };
    if first == transfer::LINES_START {
        return Ok(FileFormat::WeftLineProtocol);
    }
    if first.starts_with('{') {
        let is_export = exports::is_json_line(first);
        return Ok(if is_export { FileFormat::WeftJsonLines } else { FileFormat::JsonLines });
    }
    if head.trim_start().strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with('{')) {
        return Err(InputError::usage("the file is one JSON array")
            .next("write one object per line: jq -c '.[]' FILE > FILE.jsonl"));
    }
    if let Some(format) = points::detect(head) {
        return Ok(format);
    }
    Ok(if exports::is_table(head)? { FileFormat::WeftCsv } else { FileFormat::Csv })
}

fn first_line(head: &str) -> Option<&str> {
    head.lines().map(str::trim).find(|line| !line.is_empty())
}

/// The only member of the first object that is named like a time.
fn find_time_member(head: &str) -> Result<String, InputError> {
    let object =
        serde_json::from_str::<serde_json::Map<_, _>>(first_line(head).unwrap_or_default());
    let object = object.map_err(|error| {
        InputError::usage(format!("the first line is not a JSON object: {error}"))
            .next("write one object per line: jq -c . FILE > FILE.jsonl")
    })?;
    let is_time = |name: &&String| TIME_NAMES.contains(&name.to_lowercase().as_str());
    match *Vec::from_iter(object.keys().filter(is_time)) {
        [name] => Ok(name.clone()),
        _ => Err(InputError::usage("it is unclear which member has the time")
            .next("name the member: --time NAME, or a path such as --time rx.0.time")),
    }
}

fn unreadable(error: std::io::Error) -> InputError {
    InputError::usage(format!("cannot read the file: {error}"))
}
