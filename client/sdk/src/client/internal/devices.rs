//! Internal operations on devices: their state, names, private readings and commands.

use std::{net::SocketAddr, path::Path};

use weft_api::FixedPeer;
use weft_core::device::DisableReason;
use weft_registry::{
    DeviceChange, DeviceName, DeviceRecord, DeviceUpdate, InputSettings, Quota, QuotaChange,
};
use weft_text::ids::ShortId;

use super::Internal;
use crate::{
    Command, CommandReport, DeviceToken, Error, NamedDevice, NewDevice, Notes,
    account::open_unlocked,
    commands::CommandGateway,
    devices::{
        manage::{ChangedDevice, Manager, NameState, Replacement, parse_name},
        private::listen_at,
        registry::{RegistryAccess, Request},
    },
};

impl Internal<'_> {
    /// As [`Client::add_device`], inside of a site that has found the name among no published ones.
    pub async fn add_with_free_name(&self, device: &NewDevice) -> Result<DeviceToken, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.add_named(device, self.client.offline_advertiser()?, NameState::Free).await
    }

    /// Enables a removed device, and returns its new token; `None` for any other device.
    pub async fn restore_device(
        &self,
        device: &str,
        grant: Option<&ShortId>,
    ) -> Result<Option<DeviceToken>, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.restore(device, grant).await
    }

    /// Makes later readings private, and claims a device without an owner. Returns the new token;
    /// `None` if the device is private already.
    pub async fn make_device_private(
        &self,
        name: &DeviceName,
    ) -> Result<Option<DeviceToken>, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.make_private(name, self.client.offline_advertiser()?).await
    }

    /// `grant` allows the change of a device of another owner.
    pub async fn enable_device(
        &self,
        device: &str,
        grant: Option<&ShortId>,
    ) -> Result<Option<ChangedDevice>, Error> {
        if let Some(site) = self.site_of_staff().await? {
            // An operator cannot sign this change, so the site makes it.
            let update = DeviceUpdate::Enabled(true);
            return site.patch(&["devices", device], &update).await.map(|()| None);
        }
        let _turn = self.client.posts.lock().await;
        self.manager()?.enable(device, grant).await
    }

    pub async fn disable_device(
        &self,
        device: &str,
        reason: DisableReason,
        grant: Option<&ShortId>,
    ) -> Result<Option<ChangedDevice>, Error> {
        if reason == DisableReason::Unspecified
            && let Some(site) = self.site_of_staff().await?
        {
            let update = DeviceUpdate::Enabled(false);
            return site.patch(&["devices", device], &update).await.map(|()| None);
        }
        let _turn = self.client.posts.lock().await;
        self.manager()?.disable(device, reason, grant).await
    }

    pub async fn replace_device(
        &self,
        name: &DeviceName,
        key: Option<&Path>,
    ) -> Result<Replacement, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.replace(name, key).await
    }

    /// `signer` is the account that signs the readings, in place of the gateway.
    pub async fn claim_device(
        &self,
        name: &str,
        signer: Option<&str>,
    ) -> Result<NamedDevice, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.claim(&parse_name(name)?, signer).await
    }

    pub async fn name_device(
        &self,
        device: &str,
        name: Option<DeviceName>,
        signer: Option<&str>,
    ) -> Result<NamedDevice, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.name(device, name, signer).await
    }

    pub async fn retire_device(&self, device: &str) -> Result<ChangedDevice, Error> {
        let _turn = self.client.posts.lock().await;
        let manager = self.manager()?;
        let retirement = manager.check_retirement(device).await?;
        let question = format!(
            "retire {} for good? Its owner gets its balance of {} and its bond of {}",
            retirement.named, retirement.balance, retirement.device.bond
        );
        match manager.with_private_readings(&retirement.address()).await {
            Some(name) => self.confirm_deletion(&name, "retirement", &question)?,
            None => self.client.ask(&question)?,
        }
        retirement.apply().await
    }

    /// Asks before an offer of the device with `address`, if its sale deletes private readings.
    pub async fn confirm_device_sale(&self, address: &str) -> Result<(), Error> {
        let registry = RegistryAccess::open(&self.client.settings, Notes::NONE)?;
        let manager = self.manager_of(registry);
        let Some(name) = manager.with_private_readings(address).await else { return Ok(()) };
        self.confirm_deletion(&name, "sale", &format!("offer {name} for sale?"))
    }

    /// Warns that `event` deletes the private readings of a device, and asks `question`. The
    /// gateway has the only copy, so a client that cannot ask fails.
    fn confirm_deletion(
        &self,
        name: &DeviceName,
        event: &str,
        question: &str,
    ) -> Result<(), Error> {
        let loss = format!("the {event} of {name} deletes its private readings at the gateway");
        let keep = format!(
            "`weft export '{name}/*'` saves them, and `weft device remove {name}` keeps them"
        );
        if self.client.consent.is_none() {
            let next =
                format!("{keep}; to delete them, run `weft device` on a terminal or with --yes");
            return Err(Error::usage(format!("not confirmed: {loss}")).next(next));
        }
        self.client.notes.note(&format!("warning: {loss}, for good; {keep}"));
        self.client.ask(question)
    }

    /// Applies `input` to the present settings, or with `reset` to none. Returns the result.
    pub async fn set_device_input(
        &self,
        name: &DeviceName,
        input: InputSettings,
        reset: bool,
    ) -> Result<InputSettings, Error> {
        let registry = self.registry()?;
        let change =
            DeviceChange { input: Some(input), reset_input: reset, ..DeviceChange::default() };
        registry.change(name, change).await?;
        let record = registry.record(name).await.map_err(|error| error.during("changed, but"))?;
        Ok(record.map(|record| record.input).unwrap_or_default())
    }

    /// Changes the daily quota of a device, and returns the new one.
    pub async fn set_device_quota(
        &self,
        name: &DeviceName,
        change: QuotaChange,
    ) -> Result<Option<Quota>, Error> {
        let registry = self.registry()?;
        registry.send(name, Request::Quota(change)).await?;
        let record = registry.record(name).await.map_err(|error| error.during("changed, but"))?;
        Ok(record.and_then(|record| record.entry).map(|entry| entry.quota))
    }

    /// The endpoint for readers with its socket, which first moves to `listen`.
    pub async fn reader_endpoint(
        &self,
        listen: Option<SocketAddr>,
    ) -> Result<(FixedPeer, SocketAddr), Error> {
        let registry = self.registry()?;
        let advertiser = self.client.offline_advertiser()?;
        if let Some(listen) = listen {
            listen_at(registry.file("a route moves the endpoint only with a new device")?, listen)?;
        }
        let socket = registry.socket().await?;
        Ok((registry.reader_endpoint(socket, &advertiser), socket.address))
    }

    /// The entry, claim, retention and commands of a device of the gateway.
    pub async fn device_record(&self, name: &DeviceName) -> Result<DeviceRecord, Error> {
        let registry = self.registry()?;
        registry.record(name).await?.ok_or_else(|| registry.unknown(name))
    }

    /// Selects the gateway for the commands of this client's key.
    pub async fn command_gateway(&self, url: Option<&str>) -> Result<CommandGateway, Error> {
        let gateway = CommandGateway::select(url, &self.client.settings, self.client.notes)?;
        Ok(gateway.signed_by(self.site_of_staff().await?))
    }

    /// Sends a command, and also returns the report of one that has not arrived.
    pub async fn command(
        &self,
        command: &Command,
        gateway: Option<&str>,
    ) -> Result<CommandReport, Error> {
        let client = self.client;
        let gateway = self.command_gateway(gateway).await?;
        let (account, key) = open_unlocked(client.key(), client.notes)?;
        gateway.send((account, &*key), command).await
    }

    /// The gateway of the client's devices.
    pub fn registry(&self) -> Result<&RegistryAccess, Error> {
        if let Some(registry) = self.registry.get() {
            return Ok(registry);
        }
        let opened = RegistryAccess::open(&self.client.settings, self.client.notes)?;
        Ok(self.registry.get_or_init(|| opened))
    }

    /// The operations on devices that need no turn of the key.
    pub fn manager(&self) -> Result<Manager, Error> {
        Ok(self.manager_of(self.registry()?.clone()))
    }

    fn manager_of(&self, registry: RegistryAccess) -> Manager {
        let key = self.client.settings.key.clone();
        Manager { registry, node: self.client.node.clone(), key }
    }
}
