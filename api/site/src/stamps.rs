//! Time stamps of a site: the JSON types of their routes (docs/spec/stamps.md).

use serde::{Deserialize, Serialize};
use weft_api::content::foreign;
use weft_core::codec::Decode as _;
use weft_report::{
    stamp_list::{Stamp, StampList},
    text::counted,
};
use weft_text::{Error, format::date};

use crate::SiteClient;

/// Answer of `GET /stamps`, and of each change.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StampStatus {
    /// Scheme, host and port of the authority. The rest of its URL can be a secret.
    pub authority: Option<String>,
    /// Whether the site accepts only answers under the certificates that the owner has named.
    pub checks_signer: bool,
    pub newest: Option<ListedStamp>,
    /// A cause, a semicolon and a next step.
    pub warning: Option<String>,
}

/// A stored stamp. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedStamp {
    /// The time of the authority.
    pub time: u64,
    /// The stamp covers each reading that the site had recorded before this time.
    pub as_of: u64,
    /// The name in the certificate of the signer.
    pub signer: String,
    /// Number of the counts that the stamp covers.
    pub counts: usize,
}

/// Request of `POST /stamp-authority`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewAuthority {
    /// The HTTP or HTTPS address of a service for RFC 3161.
    pub url: String,
    /// In PEM: the root of the authority, or its own certificate. Without any, the present ones
    /// stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<String>,
}

/// Answer of `GET /stamps/token`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExportedStamp {
    #[serde(flatten)]
    pub stamp: ListedStamp,
    /// In Base64: the token in DER, and the data that it stamps.
    pub token: String,
    pub data: String,
}

/// Query of `GET /stamps/list`: the stamps of a count that a report can need.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub struct StampSearch {
    /// The id of the count.
    pub count: String,
    /// The period, in ms since the Unix epoch.
    pub since: u64,
    pub until: u64,
    /// The ledger time of the last entry with a reading of the period.
    pub committed: u64,
}

impl ListedStamp {
    /// One line for a terminal.
    pub fn summary(&self) -> String {
        let streams = counted(self.counts, "stream", "streams");
        format!("{}, on {streams}, by {}", date(self.time), foreign::line(&self.signer))
    }
}

impl StampSearch {
    /// Whether no stamp after `stamp` tells more about the period.
    pub fn ends_with(&self, stamp: &Stamp) -> bool {
        stamp.reach() >= self.until && stamp.committed >= self.committed
    }
}

impl SiteClient {
    /// The stamps of a count that a report can need.
    pub async fn stamps(&self, search: StampSearch) -> Result<StampList, Error> {
        let query = [
            ("count", search.count),
            ("since", search.since.to_string()),
            ("until", search.until.to_string()),
            ("committed", search.committed.to_string()),
        ];
        let answer = self.download(&["stamps", "list"], &query).await?;
        let bytes = answer.bytes().await.map_err(|error| self.failure(error))?;
        StampList::from_bytes(&bytes).map_err(Error::failed)
    }
}
