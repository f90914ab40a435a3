//! Options for the format of a file of readings, where detection is not possible.

use encoding_rs::Encoding;
use jiff::tz::TimeZone;
use weft_text::timestamp::{TimeFormat, parse_zone};

use super::table::Decimal;

/// Format of a file. Options without a value are detected, or the file is refused as ambiguous.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Options for rows")]
pub struct FormatOptions {
    /// Column or JSON member with the time of each reading, also as a path such as rx.0.time
    /// [default: the time of posting]. Use it twice for a date column and a time column
    #[arg(long, value_name = "COLUMN", requires = "rows")]
    pub time: Vec<String>,
    /// Time zone of times without one, such as Europe/Berlin, UTC or -05:00 [default: an
    /// offset in the name of the time column]
    #[arg(long, value_name = "ZONE", requires = "time", value_parser = parse_zone)]
    #[arg(allow_hyphen_values = true)]
    pub(crate) zone: Option<TimeZone>,
    /// Format of ambiguous times
    #[arg(long, value_name = "FORMAT", requires = "time")]
    pub(crate) time_format: Option<TimeFormat>,
    /// Encoding of the text, such as windows-1252
    #[arg(long, value_name = "NAME", requires = "rows", value_parser = parse_encoding)]
    pub encoding: Option<&'static Encoding>,
    /// Column separator: one character, or `tab`
    #[arg(long, value_name = "CHARACTER", requires = "csv", value_parser = parse_separator)]
    pub(crate) separator: Option<u8>,
    /// Decimal mark of numbers
    #[arg(long, value_name = "MARK", requires = "csv")]
    pub(crate) decimal: Option<Decimal>,
    /// Line number of the column names
    #[arg(long, value_name = "LINE", requires = "csv")]
    pub(crate) header: Option<u64>,
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, String> {
    let known = Encoding::for_label(name.as_bytes());
    known.ok_or_else(|| {
        "expected utf-8, utf-16le, windows-1252, shift_jis or another known encoding".to_owned()
    })
}

fn parse_separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        _ if text.eq_ignore_ascii_case("tab") || text == "\\t" => Ok(b'\t'),
        [byte] if byte.is_ascii() && !byte.is_ascii_alphanumeric() && *byte != b'"' => Ok(*byte),
        _ => Err("expected one character, such as \";\", or tab".to_owned()),
    }
}
