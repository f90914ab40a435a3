//! Points: line protocol, and the dumps of `influx_inspect export`, whose comments name databases.

use std::io::{BufRead, BufReader};

use weft_core::{params::PAYLOAD_BYTES_MAX, tx::ContentType};
use weft_formats::line_protocol::{self, Point, Precision};
use weft_influxql::stream_name::policy_topic;
use weft_input::{FileFormat, InputError};

use super::{Origin, SourceReading, Visitor};
use crate::text::TextFile;

const DUMP_START: &str = "# INFLUXDB EXPORT";
const DEFINITIONS_START: &str = "# DDL";
const POINTS_START: &str = "# DML";
const DATABASE: &str = "# CONTEXT-DATABASE:";
const POLICY: &str = "# CONTEXT-RETENTION-POLICY:";

/// Number of lines by which line protocol is recognized.
const SAMPLE_LINES: usize = 5;

/// The lines of a text, with their line ends.
pub(super) struct Lines {
    text: Box<dyn BufRead>,
    /// Number of the last line.
    pub(super) number: u64,
}

/// The state that the comments of a dump have set.
#[derive(Default)]
struct Context {
    has_definitions: bool,
    database: String,
    policy: String,
}

/// `None` unless `head` is the beginning of line protocol.
pub(super) fn detect(head: &str) -> Option<FileFormat> {
    let lines = head.lines().map(str::trim).filter(|line| !line.is_empty());
    let mut comments = lines.clone().take_while(|line| line.starts_with('#'));
    let starts = [DUMP_START, DEFINITIONS_START, POINTS_START, DATABASE];
    if comments.any(|line| starts.iter().any(|start| line.starts_with(start))) {
        return Some(FileFormat::InfluxExport);
    }
    let sample = lines.filter(|line| !line.starts_with('#')).take(SAMPLE_LINES);
    // The cells of a table can contain points, but its first line has names.
    if !sample.clone().next()?.contains('=') {
        return None;
    }
    let sample = Vec::from_iter(sample.map(line_protocol::detect));
    // The title of a table can look like a point without a time.
    let has_time = sample.iter().flatten().flatten().any(|point| point.time_ns.is_some());
    let are_points = sample.iter().all(Option::is_some);
    (has_time || are_points).then_some(FileFormat::LineProtocol)
}

/// A dump has nanoseconds, so a small time is an early one, and not one in another unit.
pub(super) fn read_dump(file: &TextFile, visit: &mut Visitor<'_>) -> Result<(), InputError> {
    read(file, Some(Precision::NANOSECONDS), visit)
}

/// Without a `precision`, the magnitude of each time gives its unit.
pub(super) fn read(
    file: &TextFile,
    precision: Option<Precision>,
    visit: &mut Visitor<'_>,
) -> Result<(), InputError> {
    let mut lines = Lines::open(file)?;
    let mut context = Context::default();
    let mut text = String::new();
    while lines.read_next(&mut text)? {
        let line = lines.number;
        if context.takes(&text) {
            continue;
        }
        let first = line_protocol::parse(&text, precision).next();
        let cause = match first {
            None => continue,
            Some(Ok(point)) => {
                visit_point(line, &point, &context, visit)?;
                continue;
            }
            Some(Err(error)) => error.cause,
        };
        let whole = complete(&mut lines, &text, precision)?;
        match line_protocol::parse(&whole, precision).next() {
            Some(Ok(point)) => visit_point(line, &point, &context, visit)?,
            _ => {
                return Err(InputError::usage(format!("line {line} is no line protocol: {cause}"))
                    .next("correct or remove the line"));
            }
        }
    }
    Ok(())
}

/// Adds lines to the `start` of a point, whose string can have line ends, until the point is valid.
fn complete(
    lines: &mut Lines,
    start: &str,
    precision: Option<Precision>,
) -> Result<String, InputError> {
    let mut whole = start.to_owned();
    let mut next = String::new();
    while whole.len() <= PAYLOAD_BYTES_MAX && lines.read_next(&mut next)? {
        whole.push_str(&next);
        if matches!(line_protocol::parse(&whole, precision).next(), Some(Ok(_))) {
            break;
        }
    }
    // An editor that has changed the end of the point has changed the line ends in its string too.
    Ok(if whole.ends_with("\r\n") { whole.replace("\r\n", "\n") } else { whole })
}

fn visit_point(
    line: u64,
    point: &Point<'_>,
    context: &Context,
    visit: &mut Visitor<'_>,
) -> Result<(), InputError> {
    let time = point.time().ok_or_else(|| {
        InputError::usage(format!("line {line} has no time"))
            .next("add the time after the fields, or remove the line")
    })?;
    let topic = policy_topic(&context.policy, &point.measurement);
    visit(SourceReading {
        line,
        origin: Origin::Topic { database: &context.database, topic: &topic },
        time,
        content_type: ContentType::TEXT,
        bytes: weft_series::marked_line(point).into_bytes(),
        point: Some(point),
    })
}

impl Context {
    /// Follows a comment. Returns whether `line` is a comment or a statement, and thus no point.
    fn takes(&mut self, line: &str) -> bool {
        let line = line.trim();
        if !line.starts_with('#') {
            return self.has_definitions;
        }
        if let Some(database) = line.strip_prefix(DATABASE) {
            database.trim().clone_into(&mut self.database);
            self.policy.clear();
        } else if let Some(policy) = line.strip_prefix(POLICY) {
            policy.trim().clone_into(&mut self.policy);
        } else if line.starts_with(DEFINITIONS_START) {
            self.has_definitions = true;
        } else if line.starts_with(POINTS_START) {
            self.has_definitions = false;
        }
        true
    }
}

impl Lines {
    pub(super) fn open(file: &TextFile) -> Result<Self, InputError> {
        Ok(Self { text: Box::new(BufReader::new(file.exact_text()?)), number: 0 })
    }

    /// Replaces `line` with the next one. Returns false at the end of the text.
    pub(super) fn read_next(&mut self, line: &mut String) -> Result<bool, InputError> {
        line.clear();
        self.number += 1;
        let length = self.text.read_line(line);
        let unreadable =
            |error| InputError::usage(format!("cannot read line {}: {error}", self.number));
        Ok(length.map_err(unreadable)? > 0)
    }
}
