//! Options for the format of a file of readings, where detection is not possible.

use clap::ValueEnum;
use encoding_rs::Encoding;
use jiff::{Timestamp, tz::TimeZone};
use weft_input::{
    ImportSettings, InputError,
    timestamp::{TimeFormat, parse_zone},
};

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
    /// Whether the row of a table is stored without the columns of its time.
    #[arg(skip)]
    pub(crate) omits_time: bool,
}

/// The options of [`FormatOptions`] for a table without times and numbers.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Options for the file")]
pub struct LayoutOptions {
    /// Encoding of the text, such as windows-1252
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
    /// Column separator: one character, or `tab`
    #[arg(long, value_name = "CHARACTER", value_parser = parse_separator)]
    separator: Option<u8>,
    /// Line number of the column names
    #[arg(long, value_name = "LINE")]
    header: Option<u64>,
}

impl LayoutOptions {
    pub fn to_options(&self) -> FormatOptions {
        let Self { encoding, separator, header } = *self;
        FormatOptions { encoding, separator, header, ..FormatOptions::default() }
    }
}

impl FormatOptions {
    /// Parses the options of an import into a site.
    pub fn from_settings(settings: &ImportSettings) -> Result<Self, InputError> {
        Ok(Self {
            time: settings.time.clone(),
            zone: parse_optional("zone", settings.zone.as_deref(), parse_zone)?,
            time_format: parse_optional(
                "time format",
                settings.time_format.as_deref(),
                parse_choice,
            )?,
            encoding: parse_optional("encoding", settings.encoding.as_deref(), parse_encoding)?,
            separator: parse_optional("separator", settings.separator.as_deref(), parse_separator)?,
            decimal: parse_optional("decimal mark", settings.decimal.as_deref(), parse_choice)?,
            header: settings.header,
            omits_time: false,
        })
    }

    /// The settings for an import of rows into `stream`.
    pub fn to_settings(&self, stream: &str) -> ImportSettings {
        let zone_name = |zone: &TimeZone| match zone.iana_name() {
            Some(name) => name.to_owned(),
            None => zone.to_offset(Timestamp::UNIX_EPOCH).to_string(),
        };
        ImportSettings {
            to: Some(stream.to_owned()),
            from: None,
            time: self.time.clone(),
            zone: self.zone.as_ref().map(zone_name),
            time_format: self.time_format.as_ref().and_then(choice_name),
            encoding: self.encoding.map(|encoding| encoding.name().to_owned()),
            separator: self.separator.map(|byte| char::from(byte).to_string()),
            decimal: self.decimal.as_ref().and_then(choice_name),
            header: self.header,
        }
    }
}

/// Parses the setting `name`, which may be missing.
fn parse_optional<T>(
    name: &str,
    text: Option<&str>,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, InputError> {
    text.map(parse).transpose().map_err(|cause| InputError::usage(cause).during(name))
}

fn parse_choice<T: ValueEnum>(text: &str) -> Result<T, String> {
    T::from_str(text, true).map_err(|_| {
        let names = T::value_variants().iter().filter_map(choice_name);
        format!("expected one of {:?}", Vec::from_iter(names))
    })
}

fn choice_name(choice: &impl ValueEnum) -> Option<String> {
    choice.to_possible_value().map(|value| value.get_name().to_owned())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_survive_the_request_to_a_site() {
        for zone in ["Europe/Berlin", "UTC", "+01:00", "-05:30"] {
            let options = FormatOptions {
                time: vec!["Date".to_owned(), "Time".to_owned()],
                zone: parse_zone(zone).ok(),
                time_format: Some(TimeFormat::DayFirst),
                encoding: Some(encoding_rs::WINDOWS_1252),
                separator: Some(b'\t'),
                decimal: Some(Decimal::Comma),
                header: Some(3),
                omits_time: false,
            };
            let parsed = FormatOptions::from_settings(&options.to_settings("a/b")).unwrap();
            assert_eq!(format!("{parsed:?}"), format!("{options:?}"));
        }
    }
}
