//! Message: one row of the table `readings` as JSON, with the fields that targets use for routing.

use data_encoding::HEXLOWER;
use percent_encoding::{AsciiSet, utf8_percent_encode};
use serde::Serialize;

use crate::{output::format_time, rows::readings::ReadingRow};

pub(super) struct Message {
    /// `COMMIT.LEAF.ITEM.PART`.
    pub(super) id: String,
    pub(super) stream: String,
    pub(super) issuer: String,
    pub(super) name: String,
    pub(super) unit: Option<String>,
    pub(super) value: Option<f64>,
    /// Times in ms since the Unix epoch.
    pub(super) time: u64,
    pub(super) committed: u64,
    pub(super) json: String,
}

#[derive(Serialize)]
struct MessageJson<'a> {
    id: &'a str,
    time: String,
    committed: String,
    stream: &'a str,
    issuer: &'a str,
    name: &'a str,
    value: Option<f64>,
    unit: Option<&'a str>,
    text: Option<&'a str>,
    #[serde(rename = "type")]
    content_type: u16,
    data: Option<String>,
}

impl Message {
    pub(super) fn of(row: &ReadingRow<'_>) -> Self {
        let ReadingRow { time, committed, stream, issuer, name, value, unit, text, .. } = *row;
        let id = format!("{}.{}.{}.{}", row.commit, row.leaf, row.item, row.part);
        let json = serde_json::to_string(&MessageJson {
            id: &id,
            time: format_time(time),
            committed: format_time(committed),
            stream,
            issuer,
            name,
            value,
            unit,
            text,
            content_type: row.content_type,
            data: row.data.map(|data| HEXLOWER.encode(data)),
        });
        let [stream, issuer, name] = [stream, issuer, name].map(str::to_owned);
        let (unit, json) = (unit.map(str::to_owned), json.expect("texts and numbers are JSON"));
        Self { id, stream, issuer, name, unit, value, time, committed, json }
    }

    /// The levels of the stream name. Any account chooses names, so the characters in `special`
    /// and all beyond ASCII are percent-encoded, and a target never refuses a name.
    pub(super) fn levels(&self, special: &'static AsciiSet) -> impl Iterator<Item = String> {
        self.stream.split('/').map(move |level| utf8_percent_encode(level, special).to_string())
    }
}
