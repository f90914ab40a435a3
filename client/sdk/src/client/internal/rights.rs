//! Internal operations on the sales, tokens and Grants that reach a device of a site.

use super::Internal;
use crate::{Error, site::rights::DeviceRights};

impl Internal<'_> {
    pub async fn device_rights(&self, name: &str) -> Result<DeviceRights, Error> {
        self.require_site()?.get(&["devices", name, "rights"]).await
    }

    /// Extends `rights` to the device, and returns all of its rights. Only the owner may do that.
    pub async fn inherit_rights(
        &self,
        name: &str,
        rights: &DeviceRights,
    ) -> Result<DeviceRights, Error> {
        self.require_site()?.post(&["devices", name, "rights"], rights).await
    }
}
