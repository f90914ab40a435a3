//! Files of readings: validated as a whole before the first reading is posted, then read again.
//!
//! Invariant: memory use does not grow with the file.

use std::{fs::File, io::BufReader};

use weft_core::{time::Time, tx::ContentType};
use weft_input::{
    InputError, Item,
    timestamp::{TimestampReader, zone_of_name},
};

use super::{
    entry::Entry,
    lines::{self, Shapes},
    options::FormatOptions,
    table::{self, Table},
    text::{Text, TextFile, detect},
};

/// The format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Table,
    Lines(Option<ContentType>),
}

/// A validated file.
#[derive(Debug)]
pub struct ReadingFile {
    file: TextFile,
    /// `None`: one reading per line.
    table: Option<Table>,
    times: Vec<String>,
    clock: TimestampReader,
    /// Number of readings.
    pub count: u64,
}

impl ReadingFile {
    /// Reads and validates a whole regular file. Also returns notes for the user. `check` refuses a
    /// reading that cannot be posted.
    pub fn open<E: From<InputError>>(
        file: File,
        form: Form,
        options: &FormatOptions,
        check: impl Fn(&Item) -> Result<(), E>,
    ) -> Result<(Self, Vec<String>), E> {
        let (file, note) = TextFile::open(file, options.encoding)?;
        let mut notes = Vec::from_iter(note);
        let table = match form {
            Form::Table => Some(Table::open(&file, options)?),
            Form::Lines(_) => None,
        };
        let table = table.map(|(table, more)| {
            notes.extend(more);
            table
        });
        let named = options.time.iter().find_map(|name| zone_of_name(name));
        if named.is_some() && options.zone.is_some() && named != options.zone {
            notes.push("--zone replaces the zone in the name of the time column".to_owned());
        }
        let clock = timestamp_reader(options);
        let mut opened = Self { file, table, times: options.time.clone(), clock, count: 0 };
        let mut shapes = Shapes::default();
        for entry in opened.entries()? {
            let entry = entry?;
            if let Form::Lines(declared) = form {
                shapes.add(entry.line, &entry.bytes, declared)?;
            }
            match &entry.stamp {
                Some(stamp) => opened.clock.learn(entry.line, stamp)?,
                None => check(&entry.into_item(None))?,
            }
            opened.count += 1;
        }
        shapes.check()?;
        opened.check_times(check)?;
        Ok((opened, notes))
    }

    /// Whether each reading has its own timestamp.
    pub const fn has_times(&self) -> bool {
        !self.times.is_empty()
    }

    /// All readings of the file.
    pub fn items(
        &self,
    ) -> Result<impl Iterator<Item = Result<Item, InputError>> + Send + use<>, InputError> {
        let clock = self.clock.clone();
        Ok(timed(self.entries()?, clock))
    }

    /// All readings of a file that [has times](Self::has_times), each with its line and its time.
    pub(crate) fn timed_entries(
        &self,
    ) -> Result<impl Iterator<Item = Result<(Entry, Time), InputError>> + use<>, InputError> {
        let mut clock = self.clock.clone();
        Ok(self.entries()?.map(move |entry| {
            let entry = entry?;
            let time = clock.time(entry.line, entry.stamp.as_deref().unwrap_or_default())?;
            Ok((entry, time))
        }))
    }

    fn entries(
        &self,
    ) -> Result<Box<dyn Iterator<Item = Result<Entry, InputError>> + Send>, InputError> {
        Ok(match &self.table {
            Some(table) => Box::new(table.entries(&self.file)?),
            None => Box::new(lines::entries(BufReader::new(self.file.text()?), self.times.clone())),
        })
    }

    fn check_times<E: From<InputError>>(
        &mut self,
        check: impl Fn(&Item) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.times.is_empty() {
            return Ok(());
        }
        for entry in self.entries()? {
            let entry = entry?;
            let time = self.clock.time(entry.line, entry.stamp.as_deref().unwrap_or_default())?;
            check(&entry.into_item(Some(time)))?;
        }
        Ok(self.clock.check()?)
    }
}

/// Readings that are returned as soon as they arrive.
pub type LiveItems = Box<dyn Iterator<Item = Result<Item, InputError>> + Send>;

/// Readings of an input without a known end, and a note if its encoding is a guess. The first
/// bytes that arrive decide the encoding.
pub fn live(
    input: impl std::io::Read + Send + 'static,
    form: Form,
    options: &FormatOptions,
) -> Result<(LiveItems, Option<String>), InputError> {
    let mut input = BufReader::new(input);
    let (encoding, note) = match options.encoding {
        Some(encoding) => (encoding, None),
        None => {
            let head = std::io::BufRead::fill_buf(&mut input);
            let head =
                head.map_err(|error| InputError::failed(format!("standard input: {error}")))?;
            detect(|| Ok(head), false)?
        }
    };
    let text = BufReader::new(Text::new(input, encoding));
    let clock = timestamp_reader(options);
    let items: LiveItems = match form {
        Form::Table => Box::new(timed(table::live(text, options)?, clock)),
        Form::Lines(declared) => {
            let mut shapes = Shapes::default();
            let entries = lines::entries(text, options.time.clone()).map(move |entry| {
                let entry = entry?;
                shapes.add(entry.line, &entry.bytes, declared)?;
                Ok(entry)
            });
            Box::new(timed(entries, clock))
        }
    };
    Ok((items, note))
}

fn timestamp_reader(options: &FormatOptions) -> TimestampReader {
    let named = || options.time.iter().find_map(|name| zone_of_name(name));
    TimestampReader::new(options.zone.clone().or_else(named), options.time_format)
}

fn timed(
    entries: impl Iterator<Item = Result<Entry, InputError>>,
    mut clock: TimestampReader,
) -> impl Iterator<Item = Result<Item, InputError>> {
    entries.map(move |entry| {
        let entry = entry?;
        let time = match &entry.stamp {
            Some(stamp) => {
                clock.learn(entry.line, stamp)?;
                Some(clock.time(entry.line, stamp)?)
            }
            None => None,
        };
        Ok(entry.into_item(time))
    })
}
