//! Internal operations on devices: their state, names, private readings and commands.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use weft_client::host::FixedPeer;
use weft_core::device::DisableReason;
use weft_registry::{
    CommandChange, DeviceChange, DeviceName, DeviceRecord, InputSettings, Retention,
    RetentionChange,
};
use weft_text::ids::ShortId;

use super::Internal;
use crate::{
    Client, Command, CommandReport, Error, NamedDevice, Notes,
    account::open_unlocked,
    commands::CommandGateway,
    devices::{
        Resolver,
        manage::{ChangedDevice, Manager, Replacement, parse_name},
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

    /// `grant` allows the change of a device of another owner.
    pub async fn enable_device(
        &self,
        device: &str,
        grant: Option<&ShortId>,
    ) -> Result<Option<ChangedDevice>, Error> {
        let _turn = self.client.posts.lock().await;
        self.manager()?.enable(device, grant).await
    }

    pub async fn disable_device(
        &self,
        device: &str,
        reason: DisableReason,
        grant: Option<&ShortId>,
    ) -> Result<Option<ChangedDevice>, Error> {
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
        let retirement = self.manager()?.check_retirement(device).await?;
        self.client.ask(&format!(
            "retire {} for good? Its owner gets its balance of {} and its bond of {}",
            retirement.named, retirement.balance, retirement.device.bond
        ))?;
        retirement.apply().await
    }

    /// Replaces each setting that has a value in `input`, or with `reset` all. Returns the result.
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

    /// The retention and the erased spans of a device. Fails unless the device is private.
    pub async fn retention(&self, name: &DeviceName) -> Result<Option<Retention>, Error> {
        let record = self.device_record(name).await?;
        if record.private {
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

    /// Sends a command, and also returns the report of one that has not arrived.
    pub async fn command(
        &self,
        command: &Command,
        gateway: Option<&str>,
    ) -> Result<CommandReport, Error> {
        let client = self.client;
        let gateway = CommandGateway::select(gateway, &client.settings, client.notes)?;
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
        let kind = node.tips().await?.kind;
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
        let key = self.client.settings.key.clone();
        Ok(Manager { registry: self.registry()?.clone(), node: self.client.node.clone(), key })
    }
}
