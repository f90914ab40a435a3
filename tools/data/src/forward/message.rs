//! Message: one row of the table `readings` as JSON, with its series and its fields for routing.

use std::{cell::Cell, ptr, rc::Rc};

use data_encoding::HEXLOWER;
use percent_encoding::{AsciiSet, utf8_percent_encode};
use serde::Serialize;
use weft_core::time::Time;
use weft_formats::series::{Selector, Tags};
use weft_job::ExportedReading;

use crate::{
    output::format_time,
    rows::readings::{self, ReadingRow},
    source::UNPROVED,
};

/// Maximum length of the names and values of all tags, in bytes. Each message of a reading repeats
/// the tags, so longer ones would multiply its size.
const TAGS_BYTES_MAX: usize = 1_024;

pub(super) struct Message {
    /// `COMMIT.LEAF.ITEM.PART`, and then its feed if another feed can have the same key.
    pub(super) id: String,
    pub(super) stream: String,
    pub(super) issuer: String,
    pub(super) name: String,
    /// The own name of a record in a list, whose `name` has its position.
    pub(super) own_name: Option<String>,
    /// `None` beyond [`TAGS_BYTES_MAX`].
    pub(super) tags: Option<Rc<Tags>>,
    pub(super) unit: Option<String>,
    pub(super) value: Option<f64>,
    /// Times in ms since the Unix epoch.
    pub(super) time: u64,
    pub(super) committed: u64,
    /// A time at which the reading was final. A later `time` comes from a wrong clock.
    pub(super) final_by: Option<Time>,
    pub(super) json: String,
    /// Set for Kafka, whose partitions fail separately. A retry omits such a message.
    pub(super) is_acknowledged: Cell<bool>,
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
    field: Option<&'a str>,
    tags: Option<&'a Tags>,
    #[serde(skip_serializing_if = "Option::is_none")]
    proved: Option<bool>,
}

impl Message {
    /// The messages of a reading. A selector with fields omits each other row. `feed` ends
    /// their ids.
    pub(super) fn selected(
        reading: &ExportedReading,
        selector: &Selector,
        feed: Option<&str>,
        final_by: Option<Time>,
    ) -> Vec<Self> {
        let decoded = &reading.decoded;
        let data = readings::binary(reading);
        let series = decoded.series();
        if !selector.matches_tags(&series.tags) {
            return Vec::new();
        }
        let bytes: usize = series.tags.iter().map(|(name, value)| name.len() + value.len()).sum();
        let tags = (bytes <= TAGS_BYTES_MAX).then(|| Rc::new(series.tags));
        let mut values = decoded.values.iter();
        let mut fields = series.fields.iter().peekable();
        let message = |row: ReadingRow<'_>| {
            let field = values.next().and_then(|it| fields.next_if(|one| ptr::eq(one.value, it)));
            let is_selected = field
                .map_or(selector.fields.is_empty(), |field| selector.matches_field(&field.name));
            // The field of a SenML record ends in its unit, which has a label of its own.
            let record = field.filter(|field| decoded.separate_unit(field.value).is_none());
            is_selected.then(|| {
                let own = record.map(|field| field.name.as_str()).filter(|own| *own != row.name);
                let field = field.map(|field| field.name.as_str());
                Self { final_by, ..Self::of(feed, &row, own, field, tags.clone()) }
            })
        };
        readings::rows(reading, data.as_deref()).filter_map(message).collect()
    }

    fn of(
        feed: Option<&str>,
        row: &ReadingRow<'_>,
        own_name: Option<&str>,
        field: Option<&str>,
        tags: Option<Rc<Tags>>,
    ) -> Self {
        let ReadingRow { time, committed, stream, issuer, name, value, unit, text, .. } = *row;
        let mut id = format!("{}.{}.{}.{}", row.commit, row.leaf, row.item, row.part);
        let is_proved = row.commit != UNPROVED.0;
        if let Some(feed) = feed {
            id = format!("{id}.{feed}");
        }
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
            field,
            tags: tags.as_deref(),
            proved: (!is_proved).then_some(false),
        });
        let [stream, issuer, name] = [stream, issuer, name].map(str::to_owned);
        let unit = unit.map(str::to_owned);
        let json = json.expect("texts and numbers are JSON");
        Self {
            id,
            stream,
            issuer,
            name,
            own_name: own_name.map(str::to_owned),
            tags,
            unit,
            value,
            time,
            committed,
            final_by: None,
            json,
            is_acknowledged: Cell::new(false),
        }
    }

    /// The levels of the stream name. Any account chooses names, so the characters in `special`
    /// and all beyond ASCII are percent-encoded, and a target never refuses a name.
    pub(super) fn levels(&self, special: &'static AsciiSet) -> impl Iterator<Item = String> {
        self.stream.split('/').map(move |level| utf8_percent_encode(level, special).to_string())
    }
}
