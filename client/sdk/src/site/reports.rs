//! JSON types of the route `/site/v1/reports/context`.

use serde::{Deserialize, Serialize};
use weft_client::host::series::Tags;

/// The subject of a report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReportSubject {
    /// The name on the ledger, without an owner.
    pub stream: String,
    /// The address of the account that has published the name of the device.
    pub owner: Option<String>,
    /// The only series of the period.
    pub field: Option<String>,
    pub tags: Tags,
}

/// The statements that a site adds to a report. It has none on the device of a stranger.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportContext {
    pub company: Option<String>,
    pub value_name: Option<String>,
    pub unit: Option<String>,
}
