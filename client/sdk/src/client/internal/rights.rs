//! Internal operations on the sales, tokens and Grants that reach a device of a site.

use super::Internal;
use crate::{Error, site::rights::DeviceRights};

impl Internal<'_> {
    pub async fn device_rights(&self, name: &str) -> Result<DeviceRights, Error> {
        self.require_site()?.get(&["devices", name, "rights"]).await
    }

    /// The rights of a device whose token is in force already, so that a failure is only a warning.
    /// `None` if they are unknown, also without a site and at a site that lacks the route.
    pub async fn known_rights(&self, name: &str) -> Option<DeviceRights> {
        self.site()?;
        let found = self.device_rights(name).await;
        if let Err(error) = &found
            && error.kind() != crate::ErrorKind::NotFound
        {
            let warning = format!("warning: the rights of {name} are unknown: {}", error.cause());
            self.client.notes.note(&warning);
        }
        found.ok()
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
