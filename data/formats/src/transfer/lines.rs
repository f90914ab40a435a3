//! Line protocol of an export: one point per reading, with the stream as its measurement.
//!
//! A point cannot hold each content, such as nested JSON or binary data. Such a reading has its
//! content in a comment before its point, so InfluxDB reads the point and an import the comment.

use std::{fmt::Write as _, mem};

use weft_core::tx::ContentType;

use super::{Portable, TransferError, point::PointWriter, type_name};
use crate::{Decoded, line_protocol};

/// The first line of a file.
pub const LINES_START: &str = "# weft export";

/// The lines before the points. `influx -import` needs the second and the third.
pub const LINES_HEAD: &str = "# weft export\n# DML\n# CONTEXT-DATABASE: weft\n";

/// The last line of a complete file.
pub const LINES_END: &str = "# end of weft export";

/// Start of the comment that has a reading as a JSON list of its CSV cells.
const READING: &str = "# reading ";

/// Writer of the lines between [`LINES_HEAD`] and [`LINES_END`].
#[derive(Debug, Default)]
pub struct LineWriter {
    points: PointWriter,
}

/// Reader of a file that begins with [`LINES_START`].
#[derive(Debug, Default)]
pub struct LineReader {
    /// Whether the last line was the comment of a reading, whose point adds nothing.
    skips_point: bool,
    has_ended: bool,
}

impl LineWriter {
    /// Returns the lines of a reading. `time` formats the time of the reading.
    pub fn write(
        &mut self,
        stream: &str,
        decoded: &Decoded,
        time: impl FnOnce() -> String,
    ) -> String {
        let point = self.points.write(stream, decoded);
        let mut lines = String::new();
        if !point.is_as_sent {
            let [text, data] = [&decoded.text, &decoded.data].map(Option::as_deref);
            let time = time();
            let cells = [&time, stream, type_name(decoded), text.unwrap_or(""), data.unwrap_or("")];
            // InfluxDB looks for strings even in a comment: a quote after `=` would hide line ends.
            let json = serde_json::json!(cells).to_string().replace('=', "\\u003d");
            lines = format!("{READING}{json}\n");
        }
        writeln!(lines, "{} {}", point.untimed, point.time).expect("a string takes any text");
        lines
    }
}

impl LineReader {
    /// Reads one line, with or without its line end. Returns the reading that the line has.
    pub fn read(&mut self, line: &str) -> Result<Option<Portable>, TransferError> {
        let line = line.trim_start_matches('\u{feff}').trim_ascii();
        if line.is_empty() {
            return Ok(None);
        }
        self.has_ended = line == LINES_END;
        let skips_point = mem::take(&mut self.skips_point);
        if let Some(json) = line.strip_prefix(READING) {
            let cells: [String; 5] = serde_json::from_str(json)
                .map_err(|error| TransferError(format!("invalid comment of a reading: {error}")))?;
            self.skips_point = true;
            return Portable::from_cells(cells.each_ref().map(String::as_str)).map(Some);
        }
        if skips_point || line.starts_with('#') {
            return Ok(None);
        }
        read_point(line).map(Some)
    }

    /// Fails if the file is only the start of an export.
    pub fn finish(&self) -> Result<(), TransferError> {
        if self.has_ended {
            return Ok(());
        }
        Err(TransferError(format!(
            "the export is incomplete, because its last line is not `{LINES_END}`; export again"
        )))
    }
}

fn read_point(line: &str) -> Result<Portable, TransferError> {
    let point = line_protocol::parse(line, None).next().transpose();
    let point = point.map_err(|error| TransferError(error.cause.to_owned()))?;
    match (point, line.split_once('/')) {
        (Some(point), Some((_, sent)))
            if point.time_ns.is_some() && point.measurement.contains('/') =>
        {
            let stream = point.measurement.into_owned();
            Ok(Portable { time: None, stream, content_type: ContentType::TEXT, bytes: sent.into() })
        }
        _ => Err(TransferError("a point needs a time, and DEVICE/NAME as its measurement".into())),
    }
}
