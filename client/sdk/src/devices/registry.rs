//! Registry access: the devices of a gateway, through its management routes or in its files.
//!
//! | Selected | Reads | Changes |
//! |---|---|---|
//! | a URL | routes | routes |
//! | a file whose gateway runs | files | routes |
//! | another file | files | files |
//!
//! Invariant: an unselected registry is never created while a gateway of this machine has another.

pub(crate) mod remote;
pub mod running;

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use tokio::task::spawn_blocking;
use weft_api::{FixedPeer, machine_time};
use weft_core::{address::Address, message::PeerAddress};
use weft_registry::{
    ChangeError, Claim, CommandChange, DeviceChange, DeviceFiles, DeviceName, DeviceRecord,
    NewEntry, OperatorToken, PrivacyChange, PrivateDevices, ProfileChange, Profiles, QuotaChange,
    Registry, RetentionChange, parse_address,
};
use weft_text::argument::DEVICES;

use self::remote::Remote;
use super::{
    names::{DeviceNames, REGISTRY, gateway_account, is_in_use, is_url},
    private,
};
use crate::{Error, ErrorKind, Notes, Settings, advertise::Advertiser, site::finder};

/// The devices of one gateway.
#[derive(Clone)]
pub struct RegistryAccess {
    /// The registry file, or the URL of the gateway.
    location: PathBuf,
    remote: Option<Remote>,
    /// The refusal of a new registry at `location`.
    conflict: Option<Error>,
    /// The advertised host of the settings.
    advertise: Option<String>,
    pub notes: Notes,
}

#[derive(Clone)]
pub enum Request {
    Add(NewEntry),
    Change(DeviceChange),
    Retention(RetentionChange),
    Commands(CommandChange),
    Privacy(PrivacyChange),
    Profile(ProfileChange),
    Quota(QuotaChange),
}

impl RegistryAccess {
    /// Selects `settings.devices`, or else a registry of this machine. Sends no request.
    pub fn open(settings: &Settings, notes: Notes) -> Result<Self, Error> {
        let (location, conflict) = match &settings.devices {
            Some(selected) => (selected.clone(), None),
            None => match running::find_registry(notes) {
                (file, None) if file == Path::new(REGISTRY) && !is_in_use(&file) => {
                    (file, finder::registry_conflict())
                }
                found => found,
            },
        };
        let remote = is_url(&location).then(|| Remote::open(&location, settings)).transpose()?;
        Ok(Self { location, remote, conflict, advertise: settings.advertise.clone(), notes })
    }

    /// The source of the reader endpoint for a token. It gives no warning.
    pub(crate) fn silent_advertiser(&self) -> Result<Advertiser, Error> {
        let of_site = || crate::advertise::site_host(self.location.to_str()?);
        Advertiser::without_node(self.advertise.as_deref().or_else(of_site), false, Notes::NONE)
    }

    /// Checks a file or a URL, for a context.
    pub fn check(location: &Path) -> Result<(), Error> {
        if is_url(location) {
            return remote::client(location, &Settings::default()).map(drop);
        }
        Ok(Registry::load(location).map(drop)?)
    }

    /// The registry file, or the URL as the user wrote it.
    pub fn location(&self) -> &Path {
        &self.location
    }

    /// Whether a URL selects the gateway.
    pub const fn is_remote(&self) -> bool {
        self.remote.is_some()
    }

    /// The registry file, for a change that needs the machine of the gateway.
    pub fn file(&self, reason: &str) -> Result<&Path, Error> {
        if !self.is_remote() {
            return self.local_file();
        }
        Err(Error::usage(format!("this change needs the files of the gateway: {reason}"))
            .next(format!("run it on the machine of the gateway, with a file as {DEVICES}")))
    }

    /// The HTTP address of the selected gateway, or of the gateway that runs with the file.
    pub fn url(&self) -> Option<String> {
        match &self.remote {
            Some(remote) => Some(remote.url().to_owned()),
            None => running::url_of(&self.location),
        }
    }

    /// The operator token that belongs to a selected URL.
    pub fn remote_token(&self) -> Option<&str> {
        self.remote.as_ref().map(Remote::token)
    }

    /// The operator token. A missing file is created only beside a registry with the device.
    pub fn operator_token(&self, name: &DeviceName) -> Result<String, Error> {
        if let Some(token) = self.remote_token() {
            return Ok(token.to_owned());
        }
        let file = OperatorToken::beside(&self.location);
        if file.load()?.is_some() || Registry::load(self.local_file()?)?.devices.contains_key(name)
        {
            return Ok(file.load_or_create()?);
        }
        Err(self.unknown(name))
    }

    /// Whether the registry has an entry for `name`.
    pub async fn is_listed(&self, name: &DeviceName) -> Result<bool, Error> {
        match &self.remote {
            Some(remote) => Ok(remote.record(name).await?.is_some_and(|one| one.entry.is_some())),
            None => Ok(Registry::load_shared(self.local_file()?)?.devices.contains_key(name)),
        }
    }

    pub async fn record(&self, name: &DeviceName) -> Result<Option<DeviceRecord>, Error> {
        match &self.remote {
            Some(remote) => remote.record(name).await,
            None => Ok(DeviceFiles::load(self.local_file()?)?.record(name)),
        }
    }

    pub async fn records(&self) -> Result<Vec<DeviceRecord>, Error> {
        match &self.remote {
            Some(remote) => remote.records().await,
            None => Ok(DeviceFiles::load(self.local_file()?)?.page(None, usize::MAX).devices),
        }
    }

    /// The claimed devices. Their file is readable for all users of the machine.
    pub async fn names(&self) -> Result<DeviceNames, Error> {
        let Some(remote) = &self.remote else { return DeviceNames::load(&self.location) };
        Ok(DeviceNames::of(&remote.records().await?))
    }

    /// The account of the gateway; `None` before its first start.
    pub async fn account(&self) -> Result<Option<Address>, Error> {
        match &self.remote {
            Some(remote) => remote.account().await.map(Some),
            None => Ok(gateway_account(&self.location)),
        }
    }

    /// Whether a query means the devices of this gateway, because it names no other `signer`.
    /// Partners can have devices with the same names.
    pub(crate) async fn is_selected_by(&self, signer: Option<&str>) -> bool {
        let Some(signer) = signer else { return true };
        let Ok(Some(own)) = self.account().await else { return false };
        parse_address(signer) == Ok(own)
    }

    pub async fn is_private(&self, name: &DeviceName) -> Result<bool, Error> {
        let Some(remote) = &self.remote else {
            let private = PrivateDevices::load(&self.location)?;
            return Ok(private.is_some_and(|file| file.devices.contains(name)));
        };
        Ok(remote.record(name).await?.is_some_and(|record| record.private))
    }

    /// Whether the device is private, or was private before.
    pub async fn has_private_readings(&self, name: &DeviceName) -> Result<bool, Error> {
        let Some(remote) = &self.remote else {
            return Ok(self.is_private(name).await?
                || Profiles::load(&self.location)?.of(name).was_private);
        };
        Ok(remote.record(name).await?.is_some_and(|record| record.has_private_readings()))
    }

    /// Whether a claimed device has changed between private and public; `None` for another name.
    pub(crate) async fn has_changed_privacy(
        &self,
        name: &DeviceName,
    ) -> Result<Option<bool>, Error> {
        if let Some(remote) = &self.remote {
            let record = remote.record(name).await?.filter(|record| record.claim.is_some());
            return Ok(record.map(|record| record.was_private || record.was_public));
        }
        let profile = Profiles::load(&self.location)?.of(name);
        let is_claimed = self.names().await?.claims().contains_key(name);
        Ok(is_claimed.then_some(profile.was_private || profile.was_public))
    }

    /// The devices that have `text` as their shown name, without removed ones if others have it.
    /// Empty if `text` is the name of a device.
    pub async fn shown_as(&self, text: &str) -> Result<Vec<DeviceName>, Error> {
        let is_text = |shown: &Option<String>| shown.as_deref() == Some(text);
        // Most names are no shown names, which the small file tells.
        if !self.is_remote()
            && !Profiles::load(&self.location)?.devices.values().any(|one| is_text(&one.shown_name))
        {
            return Ok(Vec::new());
        }
        if let Ok(name) = text.parse()
            && self.record(&name).await?.is_some()
        {
            return Ok(Vec::new());
        }
        let mut records = self.records().await?;
        records.retain(|record| is_text(&record.shown_name));
        if records.iter().any(|record| !record.removed) {
            records.retain(|record| !record.removed);
        }
        Ok(records.into_iter().map(|record| record.name).collect())
    }

    /// Id and socket of the reader endpoint.
    pub async fn socket(&self) -> Result<PeerAddress, Error> {
        let Some(remote) = &self.remote else { return private::socket(self.local_file()?) };
        remote.socket().await?.ok_or_else(|| {
            Error::usage(format!("the gateway at {} has no reader endpoint", remote.url()))
                .next("add a device with `weft device new NAME --private`")
        })
    }

    /// The reader endpoint, for the user who reaches the gateway at its URL.
    pub(crate) async fn own_endpoint(&self) -> Result<FixedPeer, Error> {
        let advertiser = Advertiser::without_node(None, false, Notes::NONE)?;
        Ok(self.reader_endpoint(self.socket().await?, &advertiser))
    }

    /// The endpoint at which partners reach `socket`. Without an advertised host, a gateway that
    /// listens on all interfaces has the host of its URL.
    pub fn reader_endpoint(&self, socket: PeerAddress, advertiser: &Advertiser) -> FixedPeer {
        let ip = socket.address.ip();
        match self.remote.as_ref().filter(|_| ip.is_unspecified() || ip.is_loopback()) {
            Some(remote) => advertiser.or_host(remote.host()).reader_endpoint(socket),
            None => advertiser.reader_endpoint(socket),
        }
    }

    /// The socket for readers if it must change: the default follows the advertised host, and any
    /// other socket is the choice of the operator.
    pub(crate) async fn advertised_listen(
        &self,
        advertiser: &Advertiser,
    ) -> Result<Option<SocketAddr>, Error> {
        let present = match &self.remote {
            Some(remote) => remote.socket().await?.map(|socket| socket.address),
            None => PrivateDevices::load(&self.location)?.map(|file| file.listen),
        };
        if present.is_some_and(|listen| listen != PrivateDevices::LISTEN) {
            return Ok(None);
        }
        let listen = advertiser.listen(PrivateDevices::LISTEN).await;
        Ok(Some(listen).filter(|listen| *listen != PrivateDevices::LISTEN))
    }

    /// Fails if [`Self::add`] would refuse the name, so that the caller can stop before a claim.
    pub(crate) async fn check_new(&self, name: &DeviceName) -> Result<(), Error> {
        self.conflict.clone().map_or(Ok(()), Err)?;
        if !self.is_listed(name).await? {
            return Ok(());
        }
        let error = match self.record(name).await? {
            Some(record) if record.removed => ChangeError::removed(name, record.claim.is_some()),
            _ => ChangeError::Exists(name.clone()),
        };
        Err(explain(&error, name))
    }

    /// Adds a device. A running gateway accepts its token after the return.
    pub async fn add(&self, name: &DeviceName, entry: NewEntry) -> Result<(), Error> {
        self.conflict.clone().map_or(Ok(()), Err)?;
        self.send(name, Request::Add(entry)).await
    }

    /// Changes a device. The change applies at a running gateway after the return.
    pub async fn change(&self, name: &DeviceName, change: DeviceChange) -> Result<(), Error> {
        self.send(name, Request::Change(change)).await
    }

    /// Links `name` to a Device. `names` are those from before the change.
    ///
    /// An earlier name stays, so that a gateway continues to refuse the token of a seller.
    pub async fn link(
        &self,
        name: &DeviceName,
        claim: Claim,
        names: &DeviceNames,
    ) -> Result<(), Error> {
        let is_sold = names.claims().get(name).is_some_and(|old| claim.follows_sale(old));
        self.change(name, DeviceChange { claim: Some(claim), ..DeviceChange::default() }).await?;
        if is_sold && self.is_listed(name).await.unwrap_or(true) {
            self.notes.note(&format!(
                "the owner has changed, so the device token has ended; get a new one with \
                 `weft device token {name}`"
            ));
        }
        Ok(())
    }

    /// The error for a name without an entry.
    pub fn unknown(&self, name: &DeviceName) -> Error {
        explain(&ChangeError::unknown(&self.location, name), name)
    }

    /// The registry file. Fails for a stopped site, whose devices must not pass for missing ones.
    fn local_file(&self) -> Result<&Path, Error> {
        match &self.conflict {
            Some(error) if error.kind() == ErrorKind::Unreachable => Err(error.clone()),
            _ => Ok(&self.location),
        }
    }

    pub async fn send(&self, name: &DeviceName, request: Request) -> Result<(), Error> {
        if let Some(remote) = &self.remote {
            return remote.send(name, &request).await;
        }
        let mut missed = None;
        if let Some(gateway) = Remote::beside(&self.location) {
            match gateway.send_once(name, &request).await {
                Ok(outcome) => return outcome,
                Err(error) => missed = Some(error),
            }
        }
        let registry = self.local_file()?.to_owned();
        let device = name.clone();
        let task = spawn_blocking(move || match request {
            Request::Add(entry) => entry.apply(&registry, &device),
            Request::Change(change) => change.apply(&registry, &device),
            Request::Commands(change) => change.apply(&registry, &device),
            Request::Privacy(change) => change.apply(&registry, &device, machine_time()),
            Request::Profile(change) => change.apply(&registry, &device),
            Request::Quota(change) => change.apply(&registry, &device),
            Request::Retention(change) => change.apply(&registry, &device, machine_time()),
        });
        task.await.map_err(Error::failed)?.map_err(|error| explain(&error, name))?;
        if let Some(error) = missed {
            self.notes.note(&format!(
                "warning: changed the files, which the gateway reads within two seconds: {}",
                error.cause()
            ));
        }
        Ok(())
    }
}

/// Converts the error of a change of `name`.
pub(super) fn explain(error: &ChangeError, name: &DeviceName) -> Error {
    let cause = error.to_string();
    refusal(error.code(), &cause, name).unwrap_or_else(|| Error::failed(cause))
}

/// The same error for files and routes; `None` for a code that no change has.
fn refusal(code: &str, cause: &str, name: &DeviceName) -> Option<Error> {
    let error = Error::usage(cause);
    let error = match code {
        ChangeError::EXISTS => {
            error.next(format!("replace its token with `weft device token {name}`"))
        }
        ChangeError::UNKNOWN => error.next(format!(
            "list the devices with `weft device list`, add it with `weft device new {name}`, or \
             select its gateway with {DEVICES}"
        )),
        ChangeError::NAME_TAKEN => error.next("select another name, or see `weft device replace`"),
        ChangeError::PRIVATE => error
            .next("present selected readings with `weft agree evidence`, or use a public stream"),
        ChangeError::INVALID | ChangeError::UNREADABLE => error,
        ChangeError::UNWRITABLE => Error::failed(cause),
        _ => return None,
    };
    Some(error.with_code(code))
}
