//! Internal operations on the time stamps of a site. Each is one request.

use serde_json::json;

use super::Internal;
use crate::{
    Error,
    site::stamps::{ExportedStamp, NewAuthority, StampStatus},
};

impl Internal<'_> {
    pub async fn stamp_status(&self) -> Result<StampStatus, Error> {
        self.require_site()?.get(&["stamps"]).await
    }

    /// Also gets the first stamp. `certificates` are in PEM.
    pub async fn set_stamp_authority(
        &self,
        url: String,
        certificates: Option<String>,
    ) -> Result<StampStatus, Error> {
        self.require_site()?.post(&["stamp-authority"], &NewAuthority { url, certificates }).await
    }

    pub async fn remove_stamp_authority(&self) -> Result<StampStatus, Error> {
        self.require_site()?.delete(&["stamp-authority"], &[]).await
    }

    pub async fn stamp_now(&self) -> Result<StampStatus, Error> {
        self.require_site()?.post(&["stamps"], &json!({})).await
    }

    /// The first stamp from the time `since` on, or else the newest one.
    pub async fn export_stamp(&self, since: Option<u64>) -> Result<ExportedStamp, Error> {
        self.require_site()?.export_stamp(since).await
    }
}
