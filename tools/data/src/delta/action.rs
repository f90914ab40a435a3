//! Actions of the Delta log, with the fields that a reader needs or a checkpoint must keep.

use std::{collections::BTreeMap, ops::Range};

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_api::{
    machine_time,
    time_text::{TimeZone, parse_past},
};
use weft_core::time::Time;

/// Map whose values can be null.
pub(crate) type Properties = BTreeMap<String, Option<String>>;

/// One line of a log entry, or one row of a checkpoint. Has at most one field.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Action {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) protocol: Option<Protocol>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) meta_data: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) add: Option<Add>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) remove: Option<Remove>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) txn: Option<Txn>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) domain_metadata: Option<Domain>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) commit_info: Option<Value>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Protocol {
    pub(crate) min_reader_version: i32,
    pub(crate) min_writer_version: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reader_features: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) writer_features: Option<Vec<String>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) id: String,
    pub(crate) name: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) format: Format,
    pub(crate) schema_string: String,
    pub(crate) partition_columns: Vec<String>,
    pub(crate) configuration: Properties,
    pub(crate) created_time: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Format {
    pub(crate) provider: String,
    #[serde(default)]
    pub(crate) options: Properties,
}

/// File of the table.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Add {
    /// URI, relative to the table.
    pub(crate) path: String,
    pub(crate) partition_values: Properties,
    pub(crate) size: u64,
    pub(crate) modification_time: u64,
    pub(crate) data_change: bool,
    /// JSON with the number of rows and the bounds of columns.
    pub(crate) stats: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tags: Option<Properties>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deletion_vector: Option<Box<DeletionVector>>,
}

/// Tombstone of a file that another program has merged or deleted.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Remove {
    pub(crate) path: String,
    pub(crate) deletion_timestamp: Option<u64>,
    /// False if the rows moved to other files.
    pub(crate) data_change: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deletion_vector: Option<Box<DeletionVector>>,
}

/// Place of a list of deleted rows. A file is identified by its path together with this place.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletionVector {
    storage_type: String,
    path_or_inline_dv: String,
    offset: Option<i32>,
    size_in_bytes: i32,
    cardinality: i64,
}

/// Settings of another engine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Domain {
    pub(crate) domain: String,
    configuration: String,
    pub(crate) removed: bool,
}

/// Progress of an application.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Txn {
    pub(crate) app_id: String,
    pub(crate) version: u64,
    /// Time in ms since the Unix epoch. For Spark, a `txn` without this time is the oldest.
    pub(crate) last_updated: Option<u64>,
}

impl Action {
    pub(crate) fn txn(app_id: String, version: u64) -> Self {
        let last_updated = Some(machine_time().as_millis());
        Self { txn: Some(Txn { app_id, version, last_updated }), ..Self::default() }
    }
}

impl Add {
    /// Range of an integer column, or of a time column in ms. Unlimited without statistics.
    pub(crate) fn bounds(&self, column: &str) -> Range<u64> {
        let stats: Option<Value> = self.stats.as_ref().and_then(|it| serde_json::from_str(it).ok());
        let bound = |kind: &str| match stats.as_ref()?.get(kind)?.get(column)? {
            Value::String(text) => {
                parse_past(text, Time::ZERO, &TimeZone::UTC).ok().map(Time::as_millis)
            }
            number => number.as_u64(),
        };
        bound("minValues").unwrap_or(0)
            ..bound("maxValues").map_or(u64::MAX, |max| max.saturating_add(1))
    }
}

/// The name of the file that a URI in the log denotes.
pub(super) fn decode_path(path: &str) -> String {
    percent_decode_str(path).decode_utf8_lossy().into_owned()
}
