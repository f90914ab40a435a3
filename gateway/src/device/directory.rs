//! Device directory: registry, claims, private devices, blocks and logins of a running gateway.
//!
//! Invariant: a name that was private stays private until `profiles.toml` notes its change to
//! public, so an edit of `private.toml` alone publishes nothing. A device can keep its connection
//! over that change, so each later message must have the new token.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use tokio::sync::watch;
use weft_core::{
    address::Address,
    device::{AccountRef, Device as LedgerDevice},
    time::Time,
};
use weft_registry::{
    Claim, Claims, Commands, Device, DeviceCommands, DeviceName, EndpointSeed, InputSettings,
    Inputs, PrivateDevices, Profiles, Registry, RegistryError, TOKEN_PREFIX, TokenHash,
    TraceSettings, parse_address,
};

use super::{FileWatch, Login, Logins, refusals::RefusedLogins};
use crate::{
    clock::Clock,
    hosted::{DeviceRights, plain::PlainRule},
    tick::next_tick,
};

/// Interval of checks for changed device files.
pub(crate) const REGISTRY_POLL_PERIOD: Duration = Duration::from_secs(1);

/// Content of `commands.toml`.
pub(crate) type CommandSets = Arc<BTreeMap<DeviceName, Arc<DeviceCommands>>>;

/// The devices of a gateway.
pub(crate) struct DeviceDirectory {
    /// Path of the registry. The other files are beside the registry.
    path: PathBuf,
    registry_file: Mutex<FileWatch>,
    claims_file: Mutex<FileWatch>,
    private_file: Mutex<FileWatch>,
    inputs_file: Mutex<FileWatch>,
    trace_file: Mutex<FileWatch>,
    commands_file: Mutex<FileWatch>,
    commands: watch::Sender<CommandSets>,
    registry: RwLock<Arc<Registry>>,
    /// Devices of the registry by the hash of their token.
    token_owners: Mutex<BTreeMap<[u8; 32], DeviceName>>,
    inputs: RwLock<BTreeMap<DeviceName, Arc<InputSettings>>>,
    trace: Mutex<Arc<TraceSettings>>,
    claims: watch::Sender<Arc<Claims>>,
    addresses: Mutex<AddressBook>,
    private_names: Mutex<PrivateNames>,
    endpoint: Mutex<Option<(SocketAddr, EndpointSeed)>>,
    /// Devices that count as disabled because of their state on the ledger.
    blocked: RwLock<BTreeSet<DeviceName>>,
    logins: RwLock<Logins>,
    refused: RefusedLogins,
    /// Incremented when the registry, `blocked` or `logins` changes.
    changes: watch::Sender<u64>,
    clock: Clock,
    rights: Option<Arc<dyn DeviceRights>>,
    pub(crate) plain: PlainRule,
}

/// The devices that have private readings.
#[derive(Default)]
struct PrivateNames {
    present: BTreeSet<String>,
    /// Devices that have changed to public, even if they are private again.
    former: BTreeSet<String>,
    /// Devices that have changed to private.
    once_public: BTreeSet<String>,
}

/// Addresses of the claimed devices.
#[derive(Default)]
struct AddressBook {
    by_name: BTreeMap<DeviceName, AccountRef>,
    /// The name from the newest owner, with its generation.
    by_address: BTreeMap<Address, (DeviceName, u32)>,
}

impl DeviceDirectory {
    /// Reads the registry at `path`, and the files beside it.
    pub(crate) fn open(
        path: &Path,
        clock: Clock,
        rights: Option<Arc<dyn DeviceRights>>,
    ) -> Result<Self, RegistryError> {
        let directory = Self {
            path: path.into(),
            registry_file: FileWatch::new(path.into()).into(),
            claims_file: FileWatch::new(Claims::path(path)).into(),
            private_file: FileWatch::new(PrivateDevices::path(path)).into(),
            inputs_file: FileWatch::new(Inputs::path(path)).into(),
            trace_file: FileWatch::new(TraceSettings::path(path)).into(),
            commands_file: FileWatch::new(Commands::path(path)).into(),
            commands: watch::Sender::default(),
            registry: RwLock::default(),
            token_owners: Mutex::default(),
            inputs: RwLock::default(),
            trace: Mutex::default(),
            claims: watch::Sender::default(),
            addresses: Mutex::default(),
            private_names: Mutex::default(),
            endpoint: Mutex::default(),
            blocked: RwLock::default(),
            logins: RwLock::default(),
            refused: RefusedLogins::default(),
            changes: watch::Sender::new(0),
            clock,
            rights,
            plain: PlainRule::default(),
        };
        directory.set_registry(Registry::load_shared(path)?)?;
        directory.load_inputs()?;
        directory.load_claims()?;
        directory.load_private()?;
        directory.load_trace()?;
        directory.load_commands()?;
        Ok(directory)
    }

    /// Reloads each changed file, until the future is dropped.
    pub(crate) async fn watch(&self) {
        loop {
            next_tick(REGISTRY_POLL_PERIOD).await;
            self.reload_changed();
        }
    }

    /// Reloads each file, also one that seems unchanged.
    pub(crate) fn reload_all(&self) {
        self.files().into_iter().for_each(|file| file.lock().invalidate());
        self.reload_changed();
    }

    /// Returns a cause for each file that has vanished or cannot be loaded.
    pub(crate) fn file_problems(&self) -> Vec<String> {
        self.files().into_iter().filter_map(|file| file.lock().problem()).collect()
    }

    const fn files(&self) -> [&Mutex<FileWatch>; 6] {
        let Self { registry_file, claims_file, private_file, inputs_file, trace_file, .. } = self;
        [registry_file, claims_file, private_file, inputs_file, trace_file, &self.commands_file]
    }

    fn reload_changed(&self) {
        self.reload_inputs();
        for error in self.reload() {
            tracing::warn!(%error, "cannot reload a file of the devices; keeping the old one");
        }
    }

    /// Reloads the changed files that decide about access. Returns the errors.
    pub(crate) fn reload(&self) -> Vec<RegistryError> {
        let private = self.private_file.lock().reload(|| self.load_private());
        let claims = self.claims_file.lock().reload(|| self.load_claims());
        let trace = self.trace_file.lock().reload(|| self.load_trace());
        let registry = self.registry_file.lock().reload(|| self.load_registry());
        let commands = self.commands_file.lock().reload(|| self.load_commands());
        [private, claims, trace, registry, commands].into_iter().filter_map(Result::err).collect()
    }

    fn load_registry(&self) -> Result<(), RegistryError> {
        let registry = Registry::load_shared(&self.path)?;
        let devices = registry.devices.len();
        // The settings of a new device are written first, and apply to its first message.
        self.reload_inputs();
        self.set_registry(registry)?;
        self.changes.send_modify(|count| *count += 1);
        tracing::info!(devices, "device registry reloaded");
        Ok(())
    }

    /// Tells the site of a change before it applies, so that no reading of a new device is earlier.
    pub(crate) fn tell_site(
        &self,
        note: impl FnOnce(&dyn DeviceRights) -> io::Result<()>,
    ) -> Result<(), RegistryError> {
        let noted = self.rights.as_deref().map_or(Ok(()), note);
        noted.map_err(|cause| RegistryError::Unwritable { path: self.path.clone(), cause })
    }

    fn set_registry(&self, registry: Arc<Registry>) -> Result<(), RegistryError> {
        self.tell_site(|rights| rights.note_entries(&registry))?;
        let owners = registry.devices.iter().map(|(name, device)| (device.token.0, name.clone()));
        *self.token_owners.lock() = owners.collect();
        *self.registry.write() = registry;
        Ok(())
    }

    fn reload_inputs(&self) {
        if let Err(error) = self.inputs_file.lock().reload(|| self.load_inputs()) {
            tracing::warn!(%error, "cannot reload the input settings; keeping the old ones");
        }
    }

    fn load_inputs(&self) -> Result<(), RegistryError> {
        let inputs = Inputs::load(&self.path)?.devices.into_iter();
        let inputs = inputs.map(|(name, settings)| (name, Arc::new(settings))).collect();
        *self.inputs.write() = inputs;
        Ok(())
    }

    fn load_claims(&self) -> Result<(), RegistryError> {
        let claims = Claims::load_shared(&self.path)?;
        self.tell_site(|rights| rights.note_claims(&claims))?;
        let known = self.claims();
        if claims == known {
            return Ok(());
        }
        let mut book = AddressBook::default();
        let mut sorted = Vec::from_iter(&claims.devices);
        sorted.sort_by_key(|(_, claim)| claim.generation);
        for (name, claim) in sorted {
            let is_known = known.devices.get(name) == Some(claim);
            let parsed = self.addresses.lock().by_name.get(name).map(|it| it.address);
            let address = match parsed {
                Some(address) if is_known => Ok(address),
                _ => parse_address(&claim.address),
            };
            let Ok(address) = address else { continue };
            book.by_name.insert(name.clone(), AccountRef { address, generation: claim.generation });
            book.by_address.insert(address, (name.clone(), claim.generation));
        }
        *self.addresses.lock() = book;
        self.claims.send_replace(claims);
        Ok(())
    }

    fn load_private(&self) -> Result<(), RegistryError> {
        let Some(PrivateDevices { listen, seed, devices, .. }) = PrivateDevices::load(&self.path)?
        else {
            return Ok(());
        };
        let listed = BTreeSet::from_iter(devices.into_iter().map(String::from));
        // New names become private at once, even if the profiles cannot be read below.
        self.private_names.lock().present.extend(listed.iter().cloned());
        *self.endpoint.lock() = Some((listen, seed));
        // A change writes the profiles first, so they are at least as new as the list.
        let profiles = Profiles::load(&self.path)?.devices;
        let PrivateNames { present, former, once_public } = &mut *self.private_names.lock();
        once_public.clear();
        for (name, profile) in profiles {
            if profile.was_public {
                once_public.insert(name.to_string());
            }
            if profile.was_private {
                former.insert(name.into());
            }
        }
        present.retain(|name| listed.contains(name) || !former.contains(name));
        Ok(())
    }

    fn load_trace(&self) -> Result<(), RegistryError> {
        *self.trace.lock() = Arc::new(TraceSettings::load(&self.path)?);
        Ok(())
    }

    fn load_commands(&self) -> Result<(), RegistryError> {
        let sets = Commands::load(&self.path)?.devices.into_iter();
        self.commands.send_replace(Arc::new(sets.map(|(name, set)| (name, set.into())).collect()));
        Ok(())
    }

    /// Returns the content of `commands.toml`.
    pub(crate) fn commands(&self) -> CommandSets {
        self.commands.borrow().clone()
    }

    /// Notifies of changes of `commands.toml`.
    pub(crate) fn command_changes(&self) -> watch::Receiver<CommandSets> {
        self.commands.subscribe()
    }

    /// Returns the content of `trace.toml`.
    pub(crate) fn trace_settings(&self) -> Arc<TraceSettings> {
        self.trace.lock().clone()
    }

    /// Returns the current registry.
    pub(crate) fn registry(&self) -> Arc<Registry> {
        self.registry.read().clone()
    }

    /// Returns the input settings of a device; `None` for the defaults.
    pub(crate) fn input(&self, name: &DeviceName) -> Option<Arc<InputSettings>> {
        self.inputs.read().get(name).cloned()
    }

    /// Returns the device of the registry that may have `token`. This does not authenticate.
    pub(crate) fn token_owner(&self, token: &[u8]) -> Option<DeviceName> {
        let hashes = [&[], TOKEN_PREFIX].map(|prefix| TokenHash::of(&[prefix, token].concat()));
        let owners = self.token_owners.lock();
        hashes.iter().find_map(|hash| owners.get(&hash.0).cloned())
    }

    /// Returns the hash under which the gateway stores `token` of the device `name`.
    pub(crate) fn token_hash(&self, name: &str, token: &[u8]) -> TokenHash {
        // With the prefix, a gateway that lacks `private.toml` refuses the token, instead of
        // publishing the readings.
        let prefix = if self.is_private(name) { TOKEN_PREFIX } else { &[] };
        TokenHash::of(&[prefix, token].concat())
    }

    /// Whether the device is enabled, and `token` is the hash in its entry or of its login.
    pub(crate) fn accepts(&self, name: &DeviceName, token: &TokenHash) -> bool {
        // An unknown device takes the same time as a known one.
        let entry = self.registry().devices.get(name).map_or(TokenHash::UNKNOWN, |one| one.token);
        let is_right =
            entry.equals(token) | self.login_token(name).is_some_and(|login| login.equals(token));
        is_right && self.is_enabled(name)
    }

    /// As [`Self::accepts`], for a login: notes a refusal.
    pub(crate) fn admits(&self, name: &DeviceName, token: &TokenHash) -> bool {
        let is_accepted = self.accepts(name, token);
        if is_accepted {
            self.refused.end(name);
        } else {
            self.refused.note(name.clone(), self.device(name).is_some(), self.clock.now());
        }
        is_accepted
    }

    /// Whether a valid token counts without TLS from anywhere.
    pub(crate) fn is_exempt(&self, name: &DeviceName, token: &TokenHash) -> bool {
        let is_of_login = self.login_token(name).is_some_and(|login| login.equals(token));
        self.plain.is_exempt(name, if is_of_login { None } else { Some(token) })
    }

    /// The number of refused logins of each device that has sent nothing since the first one.
    pub(crate) fn refused_logins(
        &self,
        last_message: impl Fn(&DeviceName) -> Option<Time>,
    ) -> BTreeMap<DeviceName, u32> {
        self.refused.lasting(self.clock.now(), last_message)
    }

    /// Returns the registry entry of a device, or the defaults after a login; disabled if the
    /// device is blocked.
    pub(crate) fn device(&self, name: &DeviceName) -> Option<Device> {
        let entry = self.registry().devices.get(name).cloned();
        let device = entry.or_else(|| self.login_token(name).map(Device::new))?;
        Some(Device { enabled: device.enabled && !self.is_blocked(name), ..device })
    }

    fn login_token(&self, name: &DeviceName) -> Option<TokenHash> {
        let logins = self.logins();
        let (_, login) = logins.named(name)?;
        (self.clock.now() < login.expiry).then_some(login.token)
    }

    /// Returns the logins, which are locked meanwhile.
    pub(crate) fn logins(&self) -> RwLockReadGuard<'_, Logins> {
        self.logins.read()
    }

    /// Replaces or removes the login of a device, and ends the sessions of its earlier token.
    pub(crate) fn set_login(&self, address: Address, login: Option<Login>) {
        self.logins.write().set(address, login);
        self.changes.send_modify(|count| *count += 1);
    }

    fn is_blocked(&self, name: &DeviceName) -> bool {
        self.blocked.read().contains(name)
    }

    /// Blocks a device and ends its sessions, or admits the device again.
    pub(crate) fn set_blocked(&self, name: &DeviceName, is_blocked: bool) {
        let mut blocked = self.blocked.write();
        let is_change =
            if is_blocked { blocked.insert(name.clone()) } else { blocked.remove(name) };
        drop(blocked);
        if is_change {
            self.changes.send_modify(|count| *count += 1);
            tracing::info!(device = %name, is_blocked, "state of a claimed device changed");
        }
    }

    /// Whether the registry contains a device with this name.
    pub(crate) fn is_registered(&self, name: &str) -> bool {
        name.parse().is_ok_and(|name| self.device(&name).is_some())
    }

    /// Notifies of changes of the registry.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Returns the name that the current owner of `device` gave to it in `claimed.toml`.
    pub(crate) fn claimed_name(&self, device: &LedgerDevice) -> Option<DeviceName> {
        let (name, generation) = self.addresses.lock().by_address.get(&device.id).cloned()?;
        (generation == device.generation).then_some(name)
    }

    pub(crate) fn address_of(&self, name: &DeviceName) -> Option<Address> {
        let claimed = self.addresses.lock().by_name.get(name).map(|claim| claim.address);
        claimed.or_else(|| self.logins().named(name).map(|(address, _)| *address))
    }

    /// Returns the name of the claimed device at `address`.
    pub(crate) fn name_of(&self, address: &Address) -> Option<DeviceName> {
        let login = self.logins().get(address).map(|login| login.name.clone());
        let name = login.or_else(|| Some(self.addresses.lock().by_address.get(address)?.0.clone()));
        // `claimed.toml` may have given the name of a login to another device.
        name.filter(|name| self.address_of(name) == Some(*address))
    }

    pub(crate) fn is_enabled(&self, device: &DeviceName) -> bool {
        self.device(device).is_some_and(|device| device.enabled)
    }

    /// Returns the Device that `name` stands for. Checks the file at each call: a reading of a new
    /// owner with the generation of the seller would be deleted.
    ///
    /// A file that cannot be loaded keeps its last valid content, which [`Self::watch`] reports.
    pub(crate) fn claim(&self, name: &DeviceName) -> Option<AccountRef> {
        let reloaded = self.claims_file.lock().reload(|| self.load_claims());
        // A valid file waits while the site cannot record it. A claim that it ends must not count.
        if reloaded.is_err()
            && let Ok(waiting) = Claims::load_shared(&self.path)
            && waiting.devices.get(name) != self.claims().devices.get(name)
        {
            return None;
        }
        self.addresses.lock().by_name.get(name).copied()
    }

    /// Returns the entry of `name` in `claimed.toml`, as of the last reload.
    pub(crate) fn claim_entry(&self, name: &DeviceName) -> Option<Claim> {
        self.claims.borrow().devices.get(name).cloned()
    }

    /// Returns the content of `claimed.toml`.
    pub(crate) fn claims(&self) -> Arc<Claims> {
        self.claims.borrow().clone()
    }

    /// Returns the content of `claimed.toml` as soon as that differs from `known`.
    pub(crate) async fn claims_other_than(&self, known: &Arc<Claims>) -> Arc<Claims> {
        let mut versions = self.claims.subscribe();
        versions.wait_for(|claims| claims != known).await.expect("the sender is borrowed").clone()
    }

    /// Returns once a name of `known`, or of a later version, loses or changes its claim.
    pub(crate) async fn await_ended_claim(&self, mut known: Arc<Claims>) {
        loop {
            let next = self.claims_other_than(&known).await;
            if known.devices.iter().any(|(name, claim)| next.devices.get(name) != Some(claim)) {
                return;
            }
            known = next;
        }
    }

    pub(crate) fn is_private(&self, name: &str) -> bool {
        self.private_names.lock().present.contains(name)
    }

    /// Whether the device is private, and has never been public.
    pub(crate) fn is_always_private(&self, name: &str) -> bool {
        let names = self.private_names.lock();
        names.present.contains(name) && !names.once_public.contains(name)
    }

    /// Whether the device is private, or was private before.
    pub(crate) fn has_private_readings(&self, name: &str) -> bool {
        let names = self.private_names.lock();
        names.present.contains(name) || names.former.contains(name)
    }

    /// Whether a message with `token` may become public. The token that a device had while it was
    /// private never qualifies, whatever the order in which the changed files are loaded.
    pub(crate) fn may_publish(&self, name: &DeviceName, token: &[u8]) -> bool {
        !self.has_private_readings(name.as_str()) || self.accepts(name, &TokenHash::of(token))
    }

    /// Whether any device is private, or was private before.
    pub(crate) fn has_private(&self) -> bool {
        let names = self.private_names.lock();
        !names.present.is_empty() || !names.former.is_empty()
    }

    /// Returns address and seed of the endpoint for readers; `None` without `private.toml`.
    pub(crate) fn endpoint(&self) -> Option<(SocketAddr, EndpointSeed)> {
        *self.endpoint.lock()
    }
}
