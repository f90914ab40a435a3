//! Sorted readings: orders a file by day, stream and time, and joins the fields of each point.
//!
//! A dump lists one field of one series after the other. In this order instead, each chunk has a
//! day of one stream, and the chunks of a day share one transaction.
//!
//! Invariants: a batch lies within one day in UTC. The readings of one series and time keep the
//! order of the file.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    io,
    ops::Range,
    path::PathBuf,
};

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_core::{market::batch::Reading, time::Time, tx::ContentType};
use weft_formats::line_protocol::{self, Point};
use weft_input::sorter::Sorter;

use super::SourceReading;

const DAY_MS: u64 = 86_400_000;
const MILLISECOND_NS: u64 = 1_000_000;

/// Size of a row in memory without its content, in bytes.
const ROW_BYTES: usize = 160;

/// Size of a batch from which it ends after the present millisecond, and at which it ends anyway.
const BATCH_BYTES: usize = 4 << 20;
const BATCH_BYTES_MAX: usize = 4 * BATCH_BYTES;

/// Limits of a joined point. The series index keeps only the first 256 values of a reading.
const JOINED_BYTES_MAX: usize = 8 << 10;
const JOINED_VALUES_MAX: usize = 200;

/// The readings of a file. Each method can block.
pub struct SortedReadings(Sorter<Key, Row>);

/// Day, stream, time in ns, and a hash of the tags. A tuple takes less space in the sorted files.
type Key = (u64, usize, u64, u32);

#[derive(Serialize, Deserialize)]
enum Row {
    #[serde(rename = "p")]
    Point(String),
    #[serde(rename = "t")]
    Text(u16, String),
    #[serde(rename = "b")]
    Hexadecimal(u16, String),
}

/// Consecutive readings of one stream and day.
pub struct Batch {
    pub stream: usize,
    /// Bounds of the times, in ms.
    pub times: Range<u64>,
    pub readings: Vec<JoinedReading>,
    /// Whether two points can have the same series and time.
    pub has_versions: bool,
}

pub struct JoinedReading {
    pub reading: Reading,
    /// Number of its rows in the file.
    pub rows: u64,
}

/// The last point of a batch, which can take further fields.
struct OpenPoint {
    key: Key,
    line: String,
    /// Read once a second line has the same key.
    names: Option<BTreeSet<String>>,
    rows: u64,
}

impl SortedReadings {
    /// The temporary files go into `folder`.
    pub const fn new(folder: PathBuf) -> Self {
        Self(Sorter::new(folder))
    }

    /// Adds a reading of the stream with the number `stream`.
    pub fn push(&mut self, stream: usize, reading: SourceReading<'_>) -> io::Result<()> {
        let SourceReading { time, content_type, bytes, point, .. } = reading;
        let stated_ns = point.and_then(|point| u64::try_from(point.time_ns?).ok());
        let time_ns = stated_ns.unwrap_or(time.as_millis().saturating_mul(MILLISECOND_NS));
        let key = (time.as_millis() / DAY_MS, stream, time_ns, point.map_or(0, hash_tags));
        let size = ROW_BYTES + bytes.len();
        let row = match String::from_utf8(bytes) {
            Ok(line) if point.is_some() => Row::Point(line),
            Ok(text) => Row::Text(content_type.0, text),
            Err(error) => Row::Hexadecimal(content_type.0, HEXLOWER.encode(error.as_bytes())),
        };
        self.0.push(key, row, size)
    }

    /// Removes the first readings; `None` after the last one.
    pub fn next_batch(&mut self) -> io::Result<Option<Batch>> {
        let Some(&(day, stream, first_ns, _)) = self.0.peek() else { return Ok(None) };
        let first = first_ns / MILLISECOND_NS;
        let mut batch =
            Batch { stream, times: first..first, readings: Vec::new(), has_versions: false };
        let mut open: Option<OpenPoint> = None;
        let mut size = 0;
        while let Some(&key) = self.0.peek() {
            let (row_day, row_stream, time_ns, _) = key;
            let time = time_ns / MILLISECOND_NS;
            let limit = if time < batch.times.end { BATCH_BYTES_MAX } else { BATCH_BYTES };
            if (row_day, row_stream) != (day, stream) || size >= limit {
                break;
            }
            let Some(row) = self.0.pop()? else { break };
            batch.times.end = time + 1;
            let (Row::Point(text) | Row::Text(_, text) | Row::Hexadecimal(_, text)) = &row;
            size += ROW_BYTES + text.len();
            match row {
                Row::Point(line) => batch.add_point(&mut open, key, line),
                Row::Text(content_type, text) => batch.add(time, content_type, text.into_bytes()),
                Row::Hexadecimal(content_type, digits) => {
                    let bytes = HEXLOWER.decode(digits.as_bytes()).map_err(io::Error::other)?;
                    batch.add(time, content_type, bytes);
                }
            }
        }
        batch.readings.extend(open.map(OpenPoint::close));
        Ok(Some(batch))
    }
}

impl Batch {
    fn add(&mut self, time_ms: u64, content_type: u16, bytes: Vec<u8>) {
        let time = Time::from_millis(time_ms);
        let reading = Reading { time, content_type: ContentType(content_type), bytes };
        self.readings.push(JoinedReading { reading, rows: 1 });
    }

    fn add_point(&mut self, open: &mut Option<OpenPoint>, key: Key, line: String) {
        if let Some(point) = open
            && point.key == key
        {
            if point.join(&line) {
                return;
            }
            self.has_versions = true;
        }
        let before = open.replace(OpenPoint { key, line, names: None, rows: 1 });
        self.readings.extend(before.map(OpenPoint::close));
    }
}

impl OpenPoint {
    /// Adds the fields of `line`, unless one of them is a further version, or does not fit.
    fn join(&mut self, line: &str) -> bool {
        let (series, fields, _) = split_line(line);
        let (own_series, _, own_time) = split_line(&self.line);
        if series != own_series || self.line.len() + fields.len() >= JOINED_BYTES_MAX {
            return false;
        }
        let fields_end = self.line.len() - own_time.len() - " ".len();
        let tags = series.matches(',').count();
        let names = self.names.get_or_insert_with(|| BTreeSet::from_iter(field_names(&self.line)));
        let added = field_names(line);
        let is_full = tags + names.len() + added.len() > JOINED_VALUES_MAX;
        if is_full || added.iter().any(|name| names.contains(name)) {
            return false;
        }
        names.extend(added);
        self.line.insert_str(fields_end, &format!(",{fields}"));
        self.rows += 1;
        true
    }

    fn close(self) -> JoinedReading {
        let (_, _, time_ns, _) = self.key;
        let time = Time::from_millis(time_ns / MILLISECOND_NS);
        let reading = Reading { time, content_type: ContentType::TEXT, bytes: self.line.into() };
        JoinedReading { reading, rows: self.rows }
    }
}

/// Splits the line of a point into the measurement with its tags, the fields, and the time.
fn split_line(line: &str) -> (&str, &str, &str) {
    let (untimed, time) = line.rsplit_once(' ').unwrap_or((line, ""));
    let mut spaces = untimed.match_indices(' ').map(|(at, _)| untimed.split_at(at));
    let (series, fields) =
        spaces.find(|(before, _)| !before.ends_with('\\')).unwrap_or((untimed, ""));
    (series, fields.trim_ascii_start(), time)
}

fn field_names(line: &str) -> Vec<String> {
    let points = line_protocol::parse(line, None).flatten();
    points.flat_map(|point| point.fields).map(|field| field.name).collect()
}

/// The order of the tags has no effect.
fn hash_tags(point: &Point<'_>) -> u32 {
    let hashes = point.tags.iter().map(|tag| {
        let mut hasher = DefaultHasher::new();
        tag.hash(&mut hasher);
        hasher.finish()
    });
    let [a, b, c, d, ..] = hashes.fold(0, u64::wrapping_add).to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}
