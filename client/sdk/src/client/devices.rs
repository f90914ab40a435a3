//! Devices of a client: their entries and commands at a gateway, and their ownership on the ledger.

use std::path::Path;

use weft_core::device::DisableReason;
use weft_registry::InputSettings;
use weft_text::argument::PUBLIC;

use super::Client;
use crate::{
    Applied, Command, CommandReport, DeviceToken, Error, ListedDevice, NamedDevice, NewDevice,
    commands::require_success,
    devices::manage::{self, parse_name},
    site::OWNER_KEY,
};

/// The gateway of these calls is [`Settings::devices`](crate::Settings::devices). A change applies
/// at a running gateway when its call returns.
impl Client {
    /// Adds a device to the gateway, and returns its token. A site claims each new device, and
    /// makes it private unless [`NewDevice::public`] is set. With another key than the site's, the
    /// device must be named private or public.
    pub async fn add_device(&self, device: &NewDevice) -> Result<DeviceToken, Error> {
        let is_owner = self.key().is_none_or(|key| key == Path::new(OWNER_KEY));
        if let Some(site) = self.internal().site() {
            if is_owner {
                return site.post(&["devices"], device).await;
            }
            if !device.private && !device.public {
                let cause = format!("with this key, {} would be public", device.name);
                return Err(Error::usage(cause).next(format!(
                    "for a private device, use the site's own key; for a public one, add {PUBLIC}"
                )));
            }
        }
        let _turn = self.posts.lock().await;
        self.internal().manager()?.add(device, self.offline_advertiser()?).await
    }

    /// The devices of the gateway and those that the account owns, in the order of their names.
    /// Removed devices are left out.
    pub async fn devices(&self) -> Result<Vec<ListedDevice>, Error> {
        let mut devices = self.internal().manager()?.list().await?;
        devices.retain(|device| !device.removed);
        Ok(devices)
    }

    /// Enables a device. For a claimed device, returns the change on the ledger.
    ///
    /// A stolen or compromised device needs [`Self::replace_device`] instead.
    pub async fn enable_device(&self, device: &str) -> Result<Option<Applied>, Error> {
        Ok(self.internal().enable_device(device, None).await?.map(|changed| changed.applied))
    }

    /// Disables a device at the gateway. A claimed device is also disabled on the ledger, so that
    /// each gateway refuses it; the result is that change.
    pub async fn disable_device(
        &self,
        device: &str,
        reason: DisableReason,
    ) -> Result<Option<Applied>, Error> {
        Ok(self
            .internal()
            .disable_device(device, reason, None)
            .await?
            .map(|changed| changed.applied))
    }

    /// Gives a device a new token, which ends the old one.
    pub async fn replace_device_token(&self, name: &str) -> Result<DeviceToken, Error> {
        manage::replace_token(self.internal().registry()?, &parse_name(name)?).await
    }

    /// Lets new hardware continue the streams of a device, and enables the device. Returns the new
    /// token, if the gateway has an entry.
    ///
    /// A device that signs by itself needs `key`, the key file of the new hardware. A missing file
    /// is created.
    pub async fn replace_device(
        &self,
        name: &str,
        key: Option<&Path>,
    ) -> Result<Option<DeviceToken>, Error> {
        Ok(self.internal().replace_device(&parse_name(name)?, key).await?.token)
    }

    /// Changes the input settings that have a value in `input`, and keeps the others.
    pub async fn set_device_input(&self, name: &str, input: &InputSettings) -> Result<(), Error> {
        let name = parse_name(name)?;
        self.internal().set_device_input(&name, input.clone(), false).await.map(drop)
    }

    /// As [`Self::set_device_input`], but removes the other settings.
    pub async fn reset_device_input(&self, name: &str, input: &InputSettings) -> Result<(), Error> {
        let name = parse_name(name)?;
        self.internal().set_device_input(&name, input.clone(), true).await.map(drop)
    }

    /// Makes the account the owner of a sensor of the gateway that has no key, and publishes its
    /// name. A second call completes an interrupted one.
    pub async fn claim_device(&self, name: &str) -> Result<NamedDevice, Error> {
        self.internal().claim_device(name, None).await
    }

    /// Publishes `name` for a claimed device, given by its address or its present name. Others can
    /// then write `OWNER/NAME`.
    pub async fn name_device(&self, device: &str, name: &str) -> Result<NamedDevice, Error> {
        self.internal().name_device(device, Some(parse_name(name)?), None).await
    }

    /// Ends a claimed device for good; its owner gets its balance and its bonds. Refuses a device
    /// on which money, an agreement or another device depends.
    ///
    /// Also refuses a device with private readings, which its gateway would delete. Retire such a
    /// device with `weft device retire`.
    pub async fn retire_device(&self, device: &str) -> Result<Applied, Error> {
        Ok(self.internal().retire_device(device).await?.applied)
    }

    /// Sends a command as the owner of its device, or as the holder of a Grant. Needs no node.
    ///
    /// `gateway` is a URL such as `https://HOST:4883`. The default is the gateway of
    /// [`Settings::devices`](crate::Settings::devices), or the one on this machine.
    ///
    /// Returns the results `sent`, `acknowledged` and `answered`. Each other result is an error,
    /// whose [`Error::code`] is `expired`, `open`, or the cause of a refusal. After `open`, the
    /// command may have arrived, so repeat it only with the same [`Command::id`].
    pub async fn command(
        &self,
        command: &Command,
        gateway: Option<&str>,
    ) -> Result<CommandReport, Error> {
        require_success(self.internal().command(command, gateway).await?)
    }
}
