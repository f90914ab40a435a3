//! The format of a file, and the options of its import into a site. Both are JSON of the site's
//! routes `/site/v1/imports`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Request of `POST /imports/{id}/checks`. The members are the options of `weft import`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct ImportSettings {
    /// `DEVICE/STREAM` for rows, and `DEVICE` for a file that names its streams.
    pub to: Option<String>,
    /// The only database or device of the file that is imported.
    pub from: Option<String>,
    /// The column or member with the time, or a date column and a time column.
    pub time: Vec<String>,
    /// Time zone of times without one.
    pub zone: Option<String>,
    /// Format of ambiguous times.
    pub time_format: Option<String>,
    /// Encoding of the text.
    pub encoding: Option<String>,
    /// Column separator: one character, or `tab`.
    pub separator: Option<String>,
    /// Decimal mark of numbers.
    pub decimal: Option<String>,
    /// Line number of the column names.
    pub header: Option<u64>,
}

/// The detected format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum FileFormat {
    /// A table.
    Csv,
    /// One JSON object per line.
    JsonLines,
    /// The line protocol of InfluxDB.
    LineProtocol,
    /// The output of `influx_inspect export`.
    InfluxExport,
    /// The output of `weft export --as-sent`.
    WeftCsv,
    /// The output of `weft export --jsonl`.
    WeftJsonLines,
    /// The output of `weft export --line-protocol`.
    WeftLineProtocol,
}

impl fmt::Display for FileFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Csv => "CSV",
            Self::JsonLines => "JSON Lines",
            Self::LineProtocol => "line protocol",
            Self::InfluxExport => "export of InfluxDB",
            Self::WeftCsv | Self::WeftJsonLines | Self::WeftLineProtocol => "export of a site",
        })
    }
}
