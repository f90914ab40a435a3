//! Check: validates each reading of a file, sorts the readings on the disk, and describes them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
};

use weft_api::{
    content::{
        check::{TimeError, check_time},
        decode,
    },
    machine_time,
};
use weft_core::time::Time;
use weft_gateway::hosted::{HISTORY_READING_BYTES, HistoryError, HistoryHandle, HistoryStream};
use weft_import::{
    history::{HistoryFile, SortedReadings, SourceReading},
    options::FormatOptions,
};
use weft_input::ImportSettings;
use weft_sdk::{Error, ErrorKind};
use weft_site_api::imports::{ImportPreview, PreviewReading, PreviewStream};
use weft_text::format;

use super::{
    Import,
    routing::{Routing, Target},
    upload::{cannot_write, unpack},
};
use crate::counter::STREAMS_PER_DEVICE;

/// Maximum number of streams, databases and devices that a file names.
const NAMES_MAX: usize = 4_096;

/// Number of readings between two reports of the progress.
const STEP_READINGS: u64 = 4_096;

/// Number of the first readings that the preview shows.
const SAMPLES_MAX: usize = 5;

/// Limits of the fields, and of the tags, that the preview names for a stream.
const LISTED_MAX: usize = 24;
const LISTED_BYTES_MAX: usize = 64;

/// Number of the first rows of a stream that are decoded for the names of their fields.
const DECODED_ROWS: u64 = 100;

/// The readings of a valid file. Each has the index of its stream.
pub(super) struct CheckedFile {
    pub(super) streams: Vec<HistoryStream>,
    pub(super) readings: SortedReadings,
    /// The columns or members with the time; none unless the readings are rows.
    pub(super) time_names: Vec<String>,
}

struct Checker<'a> {
    import: &'a Import,
    history: &'a HistoryHandle,
    routing: Routing<'a>,
    now: Time,
    checked: CheckedFile,
    /// The description of each stream of `checked`.
    described: Vec<PreviewStream>,
    samples: Vec<PreviewReading>,
    /// The index of the stream for each device and topic; `None` if their readings are left out.
    known: BTreeMap<String, BTreeMap<String, Option<usize>>>,
    names: usize,
    missing_devices: BTreeSet<String>,
    skipped_sources: BTreeSet<String>,
    /// Whether the user has named no device, so that the file can be the export of a whole site.
    takes_all: bool,
    public_devices: BTreeSet<String>,
    ignored: u64,
    passed: u64,
}

/// Blocks.
pub(super) fn run(
    import: &Import,
    history: &HistoryHandle,
    file: File,
    settings: &ImportSettings,
    options: FormatOptions,
) -> Result<(CheckedFile, ImportPreview), Error> {
    let mut file = HistoryFile::open(unpack(import, file)?, options)?;
    let readings = SortedReadings::new(import.folder.clone());
    let mut checker = Checker {
        import,
        history,
        routing: Routing::new(settings),
        now: machine_time(),
        checked: CheckedFile {
            streams: Vec::new(),
            readings,
            time_names: file.time_names().to_vec(),
        },
        described: Vec::new(),
        samples: Vec::new(),
        known: BTreeMap::new(),
        names: 0,
        missing_devices: BTreeSet::new(),
        skipped_sources: BTreeSet::new(),
        takes_all: settings.to.is_none() && settings.from.is_none(),
        public_devices: BTreeSet::new(),
        ignored: 0,
        passed: 0,
    };
    file.read(|reading| checker.add(reading))?;
    checker.finish(&file)
}

impl Checker<'_> {
    fn add(&mut self, reading: SourceReading<'_>) -> Result<(), Error> {
        self.passed += 1;
        if self.passed.is_multiple_of(STEP_READINGS) {
            self.import.require_running()?;
            self.import.state().status.checked = self.passed;
        }
        let target = self.routing.target(reading.origin)?;
        let Some(stream) = self.find_stream(&target)? else { return Ok(()) };
        check_reading(&reading, self.now)?;
        self.describe(stream, &reading);
        self.checked.readings.push(stream, reading).map_err(cannot_write)
    }

    /// The index of the stream of `target`; `None` if its readings are left out.
    fn find_stream(&mut self, target: &Target<'_>) -> Result<Option<usize>, Error> {
        let (device, name) = match *target {
            Target::Topic { device, topic } => (device, topic),
            Target::Stream { device, rest } => (device, rest),
            Target::Skipped { source } => {
                if !self.skipped_sources.contains(source) {
                    self.count_name()?;
                    self.skipped_sources.insert(source.to_owned());
                }
                return Ok(None);
            }
        };
        let index = match self.known.get(device).and_then(|names| names.get(name)) {
            Some(index) => *index,
            None => {
                self.count_name()?;
                let found = match target {
                    Target::Topic { .. } => self.history.stream_of_topic(device, name),
                    _ => self.history.stream(device, name).map(Some),
                };
                let index = self.add_stream(found)?;
                self.known.entry(device.to_owned()).or_default().insert(name.to_owned(), index);
                index
            }
        };
        self.ignored += u64::from(index.is_none() && !self.public_devices.contains(device));
        Ok(index)
    }

    fn add_stream(
        &mut self,
        found: Result<Option<HistoryStream>, HistoryError>,
    ) -> Result<Option<usize>, Error> {
        let stream = match found {
            Ok(Some(stream)) => stream,
            Ok(None) => return Ok(None),
            // The check goes on, so that one error names all missing devices.
            Err(HistoryError::UnknownDevice(name)) => {
                self.missing_devices.insert(name);
                return Ok(None);
            }
            Err(HistoryError::NotPrivate(name)) if self.takes_all => {
                self.public_devices.insert(name.to_string());
                return Ok(None);
            }
            Err(error) => return Err(failure(error)),
        };
        // The settings of a device can map several topics to one stream.
        if let Some(index) = self.described.iter().position(|known| known.name == stream.name()) {
            return Ok(Some(index));
        }
        self.described.push(PreviewStream {
            name: stream.name().to_owned(),
            readings: 0,
            first: u64::MAX,
            last: 0,
            fields: Vec::new(),
            tags: Vec::new(),
        });
        self.checked.streams.push(stream);
        Ok(Some(self.described.len() - 1))
    }

    fn count_name(&mut self) -> Result<(), Error> {
        self.names += 1;
        if self.names > NAMES_MAX {
            return Err(Error::usage(format!("the file has more than {NAMES_MAX} streams"))
                .next("split it by measurement or by device"));
        }
        Ok(())
    }

    fn describe(&mut self, index: usize, reading: &SourceReading<'_>) {
        let Some(stream) = self.described.get_mut(index) else { return };
        let time = reading.time.as_millis();
        stream.readings += 1;
        stream.first = stream.first.min(time);
        stream.last = stream.last.max(time);
        // A dump has each field in a section of its own, so each of its lines counts.
        if let Some(point) = reading.point {
            point.fields.iter().for_each(|field| list(&mut stream.fields, &field.name));
            point.tags.iter().for_each(|(name, _)| list(&mut stream.tags, name));
        }
        if stream.readings > DECODED_ROWS {
            return;
        }
        for decoded in decode(&stream.name, reading.content_type, &reading.bytes, time) {
            let series = decoded.series();
            series.fields.iter().for_each(|field| list(&mut stream.fields, &field.name));
            series.tags.iter().for_each(|(name, _)| list(&mut stream.tags, name));
            if self.samples.len() < SAMPLES_MAX {
                let values = format::values(&decoded);
                let stream = stream.name.clone();
                self.samples.push(PreviewReading { line: reading.line, stream, time, values });
            }
        }
    }

    fn finish(mut self, file: &HistoryFile) -> Result<(CheckedFile, ImportPreview), Error> {
        if !self.missing_devices.is_empty() {
            return Err(missing_devices(&self.missing_devices));
        }
        let mut notes = file.notes.clone();
        if !self.skipped_sources.is_empty() {
            notes.push(format!("left out: the readings of {}", quoted(&self.skipped_sources)));
        }
        if !self.public_devices.is_empty() {
            notes.push(format!(
                "left out: the readings of {}, because a public device takes no import; --from \
                 NAME --to DEVICE puts them into a private one",
                quoted(&self.public_devices)
            ));
        }
        if self.ignored > 0 {
            let count = self.ignored;
            notes.push(format!("left out: {count} readings of topics that their device ignores"));
        }
        if self.described.is_empty() {
            let cause = ["the file has no readings to import".to_owned()].into_iter().chain(notes);
            return Err(Error::usage(Vec::from_iter(cause).join("; "))
                .next("check the file, and the name after --from"));
        }
        for (device, names) in &self.known {
            if names.values().flatten().count() > STREAMS_PER_DEVICE {
                notes.push(format!(
                    "only {STREAMS_PER_DEVICE} streams of {device} get a count by themselves; for \
                     reports of further ones, run `weft count start STREAM` before the import"
                ));
            }
        }
        self.described.sort_by(|one, other| one.name.cmp(&other.name));
        let preview = ImportPreview {
            format: file.format,
            time: file.time_names().to_vec(),
            readings: self.described.iter().map(|stream| stream.readings).sum(),
            streams: self.described,
            samples: self.samples,
            notes,
        };
        Ok((self.checked, preview))
    }
}

/// Refuses a reading whose time a node would replace, or that no device could send.
fn check_reading(reading: &SourceReading<'_>, now: Time) -> Result<(), Error> {
    let line = reading.line;
    check_time(reading.time, now).map_err(|error| {
        let next = match error {
            TimeError::Ahead => {
                "correct or remove the line, or set the zone of the times with --zone"
            }
            _ => "correct or remove the line",
        };
        let time = format::date(reading.time.as_millis());
        Error::usage(format!("line {line}: {error}: {time}")).next(next)
    })?;
    if reading.bytes.len() > HISTORY_READING_BYTES {
        let cause =
            format!("line {line} is longer than a reading of {HISTORY_READING_BYTES} bytes");
        return Err(Error::usage(cause).next("split or remove the line"));
    }
    Ok(())
}

fn list(names: &mut Vec<String>, name: &str) {
    let fits = names.len() < LISTED_MAX && name.len() <= LISTED_BYTES_MAX;
    if fits && !names.iter().any(|known| known == name) {
        names.push(name.to_owned());
    }
}

fn quoted(names: &BTreeSet<String>) -> String {
    Vec::from_iter(names.iter().map(|name| format!("{name:.64?}"))).join(", ")
}

fn missing_devices(names: &BTreeSet<String>) -> Error {
    Error::new(ErrorKind::NotFound, format!("the site has no device {}", quoted(names))).next(
        "add each with `weft device new NAME`, or select a part of the file with --from and --to",
    )
}

pub(super) fn failure(error: HistoryError) -> Error {
    match &error {
        HistoryError::UnknownDevice(name) => missing_devices(&BTreeSet::from([name.clone()])),
        HistoryError::NotPrivate(_) => Error::usage(error).next(
            "name a private device with --to, or publish the rows of a table with `weft post \
             STREAM --csv FILE --public`",
        ),
        HistoryError::Disabled(name) => {
            Error::new(ErrorKind::Refused, &error).next(format!("run `weft device on {name}`"))
        }
        HistoryError::Events(_) => {
            Error::usage(error).next("send events with `weft trace capture`")
        }
        HistoryError::Replaced(_) | HistoryError::Queue(_) => {
            Error::failed(error).next("import the file again; no reading is stored twice")
        }
    }
}
