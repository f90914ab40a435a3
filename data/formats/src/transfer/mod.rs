//! Transfer formats: the files of `weft export` that an import reads again without loss.
//!
//! Each format has its writer beside its reader, so that one property test covers both. The
//! layouts are in docs/reference/queries.md.
//!
//! Invariant: a reading that is read back has the stream, time and values of the written one.

mod lines;
mod point;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use weft_core::tx::ContentType;

pub use self::lines::{LINES_END, LINES_HEAD, LINES_START, LineReader, LineWriter};
use crate::{Decoded, foreign, table::CellStyle};

/// Header of the CSV that has the content as sent.
pub const CSV_COLUMNS: [&str; 5] = ["time", "stream", "type", "content", "data"];

const TEXT: &str = "text";
const JSON: &str = "json";
const BINARY: &str = "binary";

/// A reading from an export, in the form in which a device could send it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Portable {
    /// The time as the file has it; `None` for a point, whose line has the time.
    pub time: Option<String>,
    /// The whole name of the stream.
    pub stream: String,
    /// Text, JSON or raw bytes. An export has CBOR and SenML as JSON.
    pub content_type: ContentType,
    /// The content.
    pub bytes: Vec<u8>,
}

/// A part of a file that no export has written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TransferError(String);

/// The members of a JSON line that hold the content.
#[derive(Debug, Serialize)]
pub struct JsonContent<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    content: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<&'a str>,
    /// Present only if a reader would take the content for the other type.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
}

#[derive(Deserialize)]
struct JsonLine<'a> {
    time: String,
    stream: String,
    #[serde(borrow, default, deserialize_with = "also_null")]
    content: Option<&'a RawValue>,
    data: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
}

/// `null` is a content, which an `Option` would take for a missing member.
fn also_null<'a, D: Deserializer<'a>>(input: D) -> Result<Option<&'a RawValue>, D::Error> {
    <&RawValue>::deserialize(input).map(Some)
}

impl<'a> JsonContent<'a> {
    /// Embeds JSON and numbers with every digit, on one line. Other text becomes a string.
    pub fn of(decoded: &'a Decoded) -> serde_json::Result<Self> {
        let Some(text) = &decoded.text else {
            return Ok(Self { content: None, data: decoded.data.as_deref(), kind: None });
        };
        let is_text = ContentType(decoded.content_type) == ContentType::TEXT;
        let json = serde_json::from_str::<&RawValue>(text).ok().map(RawValue::get);
        let (content, kind) = match json {
            Some(json) if !(is_text && json.starts_with(['"', 'n'])) => {
                let kind = match json.as_bytes().first() {
                    Some(b'{' | b'[') if is_text => Some(TEXT),
                    Some(b'"' | b't' | b'f' | b'n') if !is_text => Some(JSON),
                    _ => None,
                };
                (RawValue::from_string(json.replace(['\n', '\r'], " "))?, kind)
            }
            _ => (serde_json::value::to_raw_value(text)?, None),
        };
        Ok(Self { content: Some(content), data: None, kind })
    }
}

/// The cells of [`CSV_COLUMNS`]. Text that a spreadsheet would execute is written in hexadecimal,
/// because a reader could not tell a guarding apostrophe from one that was sent.
pub fn cells<'a>(time: &'a str, stream: &str, decoded: &'a Decoded) -> [Cow<'a, str>; 5] {
    let (content, data) = match &decoded.text {
        Some(text) if foreign::cell(text) == *text => (text.as_str(), "".into()),
        Some(text) => ("", HEXLOWER.encode(text.as_bytes()).into()),
        None => ("", decoded.data.as_deref().unwrap_or_default().into()),
    };
    let stream = CellStyle::Guarded.name(stream);
    [time.into(), stream.into(), type_name(decoded).into(), content.into(), data]
}

fn type_name(decoded: &Decoded) -> &'static str {
    match &decoded.text {
        None => BINARY,
        Some(_) if ContentType(decoded.content_type) == ContentType::TEXT => TEXT,
        // The ledger does not check a declared type, while an import does.
        Some(text) if serde_json::from_str::<&RawValue>(text).is_err() => TEXT,
        Some(_) => JSON,
    }
}

fn parse_type(name: &str) -> Result<ContentType, TransferError> {
    match name {
        TEXT => Ok(ContentType::TEXT),
        JSON => Ok(ContentType::JSON),
        BINARY => Ok(ContentType::RAW),
        _ => Err(TransferError(format!("unknown type {name:?}; use {TEXT}, {JSON} or {BINARY}"))),
    }
}

fn parse_hex(data: &str) -> Result<Vec<u8>, TransferError> {
    let bytes = HEXLOWER_PERMISSIVE.decode(data.as_bytes());
    bytes.map_err(|error| TransferError(format!("`data` is not hexadecimal: {error}")))
}

impl Portable {
    /// Reads a line of JSON Lines.
    pub fn from_json(line: &str) -> Result<Self, TransferError> {
        let invalid = |error| TransferError(format!("not a reading of an export: {error}"));
        let line: JsonLine<'_> = serde_json::from_str(line).map_err(invalid)?;
        let stated = line.kind.as_deref().map(parse_type).transpose()?;
        let (usual, bytes) = match (line.content.map(RawValue::get), &line.data) {
            (None, Some(data)) => (ContentType::RAW, parse_hex(data)?),
            (Some(json), None) if json.starts_with(['{', '[']) => (ContentType::JSON, json.into()),
            (Some(json), None) if json.starts_with('"') && stated != Some(ContentType::JSON) => {
                (ContentType::TEXT, serde_json::from_str::<String>(json).map_err(invalid)?.into())
            }
            (Some(json), None) => (ContentType::TEXT, json.into()),
            _ => return Err(TransferError("a reading has either `content` or `data`".into())),
        };
        let content_type = stated.unwrap_or(usual);
        Ok(Self { time: Some(line.time), stream: line.stream, content_type, bytes })
    }

    /// Reads the cells of [`CSV_COLUMNS`].
    pub fn from_cells(cells: [&str; 5]) -> Result<Self, TransferError> {
        let [time, stream, kind, content, data] = cells;
        let bytes = match (content, data) {
            (content, "") => content.into(),
            ("", data) => parse_hex(data)?,
            _ => return Err(TransferError("a reading has either `content` or `data`".into())),
        };
        let content_type = parse_type(kind)?;
        Ok(Self { time: Some(time.to_owned()), stream: stream.to_owned(), content_type, bytes })
    }
}
