//! JSON types of the routes `/site/v1/imports`.

use serde::{Deserialize, Serialize};
use weft_input::FileFormat;
use weft_text::Error;

use crate::{SiteClient, api::SiteProblem};

/// Maximum length of a piece of an upload, in bytes.
pub const PIECE_BYTES_MAX: usize = 256 << 10;

/// Request of `POST /imports`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewImport {
    /// Length of the file.
    pub bytes: u64,
}

/// Answer of all routes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportStatus {
    pub id: String,
    pub stage: ImportStage,
    /// Number of the bytes that have arrived.
    pub uploaded: u64,
    /// Number of the readings that the running check has passed.
    pub checked: u64,
    /// Set after a successful check.
    pub preview: Option<ImportPreview>,
    pub counts: ImportCounts,
    /// Set in the stage `failed`.
    pub problem: Option<SiteProblem>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ImportStage {
    Uploading,
    Checking,
    /// Nothing is stored before the confirmation.
    Checked,
    Storing,
    /// All readings are proved, and can be read.
    Done,
    /// After a failed check, another one can follow.
    Failed,
}

/// The readings of a valid file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportPreview {
    pub format: FileFormat,
    /// The columns or members with the time; none if the format fixes its place.
    pub time: Vec<String>,
    pub readings: u64,
    pub streams: Vec<PreviewStream>,
    /// The first readings of the file.
    pub samples: Vec<PreviewReading>,
    pub notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PreviewStream {
    pub name: String,
    pub readings: u64,
    /// The earliest and the latest time, in ms.
    pub first: u64,
    pub last: u64,
    /// The first names of fields and of tags.
    pub fields: Vec<String>,
    pub tags: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PreviewReading {
    pub line: u64,
    pub stream: String,
    /// In ms.
    pub time: u64,
    /// The values for people.
    pub values: String,
}

/// The results of the readings so far. Each row or line of the file counts once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ImportCounts {
    pub stored: u64,
    /// Left out, because the stream has them already.
    pub repeated: u64,
    /// Left out, because their time lies in a span that the owner has erased.
    pub erased: u64,
    /// Left out, because they are older than the retention of their device.
    pub expired: u64,
    /// Readings with a value that is named like a PIN or a password, and is masked.
    pub masked: u64,
}

impl SiteClient {
    /// Sends the piece of the file of an import that begins at `offset`.
    pub async fn send_piece(
        &self,
        id: &str,
        offset: u64,
        piece: Vec<u8>,
    ) -> Result<ImportStatus, Error> {
        let query = [("offset", offset.to_string())];
        self.call("POST", &["imports", id, "pieces"], &query, Some(piece)).await
    }
}

impl ImportCounts {
    /// Number of the readings that are stored or left out.
    pub const fn total(&self) -> u64 {
        self.stored + self.repeated + self.erased + self.expired
    }
}
