//! Internal operations on devices: their state, names, private readings and commands.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use weft_api::FixedPeer;
use weft_core::device::DisableReason;
use weft_registry::{
    CommandChange, DeviceChange, DeviceName, DeviceRecord, DeviceUpdate, InputSettings, Quota,
    QuotaChange, Retention, RetentionChange,
};
use weft_text::{ids::ShortId, labels};

use super::Internal;
use crate::{
    Client, Command, CommandReport, DeviceToken, Error, ListedDevice, NamedDevice, NewDevice,
    Notes,
    account::open_unlocked,
    commands::CommandGateway,
    devices::{
        Resolver,
        manage::{ChangedDevice, Manager, NameState, Replacement, parse_name},
        private::listen_at,
        registry::{RegistryAccess, Request},
    },
};

impl Internal<'_> {
    /// The registry file or the URL of the gateway, for the text of an operation.
    pub fn gateway_location(&self) -> Result<PathBuf, Error> {
        // That operation explains the selection.
        Ok(RegistryAccess::open(&self.client.settings, Notes::NONE)?.location().to_owned())
    }

    /// The name of the device that is shown as `text`; `None` for a name, a label or an address,
    /// and for a gateway that cannot be read, which the next operation reports.
    pub async fn device_shown_as(&self, text: &str) -> Result<Option<DeviceName>, Error> {
        if !matches!(labels::find(text), Ok(None)) {
            return Ok(None);
        }
        let Ok(registry) = RegistryAccess::open(&self.client.settings, Notes::NONE) else {
            return Ok(None);
        };
        let mut names = registry.shown_as(text).await.unwrap_or_default();
        if let [first, second, ..] = names.as_slice() {
            let cause = format!("{text:?} is ambiguous: {first} and {second} are shown so");
            return Err(Error::usage(cause).next("write the name of the device"));
        }
        Ok(names.pop())
    }

    /// As [`Client::devices`], with the removed devices.
    pub async fn all_devices(&self) -> Result<Vec<ListedDevice>, Error> {
        self.manager()?.list().await
    }

    /// As [`Client::add_device`], inside of a site that has found the name among no published ones.
    pub async fn add_with_free_name(&self, device: &NewDevice) -> Result<DeviceToken, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.add_named(device, self.client.offline_advertiser()?, NameState::Free).await
    }

    /// Sets the name for people. Token, topics and streams stay. Needs no node.
    pub async fn rename_device(
        &self,
        name: &DeviceName,
        shown_name: &str,
    ) -> Result<DeviceRecord, Error> {
        self.manager()?.rename(name, shown_name).await
    }

    /// Disables and hides a device, and ends its token. Readings and Grants stay. Needs no node.
    pub async fn remove_device(&self, name: &DeviceName) -> Result<DeviceRecord, Error> {
        self.manager()?.remove(name).await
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

    /// Makes later readings public. Returns the new token; `None` if the device is public already.
    pub async fn make_device_public(
        &self,
        name: &DeviceName,
    ) -> Result<Option<DeviceToken>, Error> {
        self.manager()?.make_public(name).await
    }

    /// Enables or disables only the entry at the gateway. Waits for no change of the ledger.
    pub async fn set_entry_enabled(&self, name: &DeviceName, enabled: bool) -> Result<(), Error> {
        let change = DeviceChange { enabled: Some(enabled), ..DeviceChange::default() };
        self.registry()?.change(name, change).await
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

    /// The retention and the erased spans of a device. Fails unless it has private readings.
    pub async fn retention(&self, name: &DeviceName) -> Result<Option<Retention>, Error> {
        let record = self.device_record(name).await?;
        if record.has_private_readings() {
            return Ok(record.retention);
        }
        let cause = format!("{name} is not private, so its gateway cannot delete its readings");
        Err(Error::usage(cause).next("`weft device list` shows the private devices"))
    }

    pub async fn change_retention(
        &self,
        name: &DeviceName,
        change: RetentionChange,
    ) -> Result<(), Error> {
        self.registry()?.send(name, Request::Retention(change)).await
    }

    pub async fn change_commands(
        &self,
        name: &DeviceName,
        change: CommandChange,
    ) -> Result<(), Error> {
        self.registry()?.send(name, Request::Commands(change)).await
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

    /// The commands of a lock that are marked for tenants; `None` if no gateway shows them.
    pub async fn tenant_commands(&self, lock: &str, gateway: Option<&str>) -> Option<Vec<String>> {
        let gateway = CommandGateway::select(gateway, &self.client.settings, self.client.notes);
        gateway.ok()?.client().tenant_commands(lock).await.ok()
    }

    /// The issuer and the stream of `DEVICE/STREAM`, as `weft:ADDRESS/STREAM`.
    pub async fn source_uri(&self, name: &str) -> Result<String, Error> {
        let Client { node, settings, .. } = self.client;
        let kind = node.kind().await?;
        let resolver = Resolver::new(node, kind, settings.devices.as_deref(), self.client.key());
        let source = resolver.source(name).await?;
        Ok(format!("weft:{}/{}", source.issuer.text(kind), source.stream))
    }

    pub(in crate::client) fn registry(&self) -> Result<&RegistryAccess, Error> {
        if let Some(registry) = self.registry.get() {
            return Ok(registry);
        }
        let opened = RegistryAccess::open(&self.client.settings, self.client.notes)?;
        Ok(self.registry.get_or_init(|| opened))
    }

    pub(in crate::client) fn manager(&self) -> Result<Manager, Error> {
        Ok(self.manager_of(self.registry()?.clone()))
    }

    fn manager_of(&self, registry: RegistryAccess) -> Manager {
        let key = self.client.settings.key.clone();
        Manager { registry, node: self.client.node.clone(), key }
    }
}
