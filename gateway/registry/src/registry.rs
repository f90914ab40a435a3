//! Device registry: a TOML file that users and `weft device` may change while the gateway runs.
//!
//! Invariant: the file is replaced atomically, so that readers see the old or the new content. A
//! writer holds a lock file, so that no change is lost.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use crate::{
    Claims, Commands, Device, DeviceName, Inputs, Profiles, Reports, Retentions, TraceSettings,
    owner::{self, Readers},
    parsed::{self, Content},
    private::PrivateDevices,
    used,
};

/// Maximum devices per gateway.
const DEVICES_MAX: usize = 100_000;

/// The files beside a registry. [`Registrar`] writes no other file, so no backup can omit one.
pub const COMPANIONS: [&str; 9] = [
    "claimed.toml",
    "commands.toml",
    "inputs.toml",
    "private.toml",
    "profiles.toml",
    "reports.toml",
    "retention.toml",
    "trace.toml",
    crate::TRUSTED_FILE,
];

const HEADER: &str = "\
# The devices of a gateway: `weft device` changes this file, and so may you; a running gateway
# sees it within two seconds.

";

const REPORTS_HEADER: &str = "\
# Streams whose readings go to agreements: `weft device report` changes this file. A running
# gateway applies a change to the next reading.

";

const COMMANDS_HEADER: &str = "\
# Commands of claimed devices: `weft command define` changes this file. A running gateway sees
# changes within two seconds.

";

const INPUTS_HEADER: &str = "\
# Times, topics and replies of devices: `weft device set` changes this file. A running gateway
# sees changes within two seconds.
";

const PRIVATE_HEADER: &str = "\
# Devices whose readings stay at the gateway. The seed is the secret key of the endpoint for
# readers; a running gateway sees changes within two seconds.

";

const PROFILES_HEADER: &str = "\
# Shown names, removed devices, and devices that changed between private and public:
# `weft device rename`, `remove` and `set` change this file.

";

const RETENTION_HEADER: &str = "\
# Readings of private devices that the gateway deletes for good: `weft device retention` and
# `weft device erase` change this file. A running gateway sees changes within two seconds.

";

const TRACE_HEADER: &str = "\
# Partners and sources of companies: `weft trace share` and `weft trace follow` change this file.
# A running gateway sees changes within two seconds.

";

/// Content of the registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Registry {
    /// Devices by name.
    #[serde(default)]
    pub devices: BTreeMap<DeviceName, Device>,
}

impl Registry {
    /// Reads the registry at `path`. A file that never existed is an empty registry.
    pub fn load(path: &Path) -> Result<Self, RegistryError> {
        Self::load_shared(path).map(Arc::unwrap_or_clone)
    }

    /// As [`Self::load`], without a copy of the content.
    pub fn load_shared(path: &Path) -> Result<Arc<Self>, RegistryError> {
        let registry: Arc<Self> = load_shared(path, path)?;
        registry.check_size().map(|()| registry)
    }

    /// Fails if the registry has no room for so many further devices.
    pub fn check_room(&self, further: usize) -> Result<(), RegistryError> {
        let actual = self.devices.len().saturating_add(further);
        if actual > DEVICES_MAX {
            return Err(RegistryError::TooMany { actual });
        }
        Ok(())
    }

    pub(crate) fn check_size(&self) -> Result<(), RegistryError> {
        self.check_room(0)
    }
}

/// Registry that is locked for a change.
#[derive(Debug)]
pub struct Registrar {
    path: PathBuf,
    _lock: File,
    /// Current content, to be changed.
    pub registry: Registry,
}

impl Registrar {
    /// Locks the registry at `path` for a change. Waits while another process holds the lock.
    pub fn open(path: &Path) -> Result<Self, RegistryError> {
        let lock = lock_in_folder(path)?;
        Ok(Self { path: path.into(), _lock: lock, registry: Registry::load(path)? })
    }

    /// Replaces the stored registry durably by the changed one.
    pub fn store(self) -> Result<(), RegistryError> {
        self.store_without(&[])
    }

    /// Stores the registry with the names of its companion files, apart from the `forgotten` ones.
    pub fn store_without(self, forgotten: &[String]) -> Result<(), RegistryError> {
        self.write_registry(forgotten)
    }

    pub(crate) fn write_registry(&self, forgotten: &[String]) -> Result<(), RegistryError> {
        self.registry.check_size()?;
        let listed = used::listed(&self.path)?;
        let mut names = COMPANIONS.map(String::from).to_vec();
        names.retain(|name| listed.contains(name) || self.path.with_file_name(name).exists());
        names.retain(|name| !forgotten.contains(name));
        self.write(&self.path, &(used::mark(&names) + HEADER), &self.registry, Readers::Owner)
    }

    /// Replaces `claimed.toml` durably.
    pub fn store_claims(&self, claims: &Claims) -> Result<(), RegistryError> {
        self.write(&Claims::path(&self.path), "", claims, Readers::All)
    }

    /// Replaces `commands.toml` durably. Only its owner may read the file: payloads can have PINs.
    pub(crate) fn store_commands(&self, all: &Commands) -> Result<(), RegistryError> {
        self.write(&Commands::path(&self.path), COMMANDS_HEADER, all, Readers::Owner)
    }

    /// Replaces `inputs.toml` durably.
    pub fn store_inputs(&self, inputs: &Inputs) -> Result<(), RegistryError> {
        inputs.check(&self.path)?;
        self.write(&Inputs::path(&self.path), INPUTS_HEADER, inputs, Readers::All)
    }

    /// Replaces `reports.toml` durably.
    pub fn store_reports(&self, reports: &Reports) -> Result<(), RegistryError> {
        self.write(&Reports::path(&self.path), REPORTS_HEADER, reports, Readers::All)
    }

    /// Replaces `private.toml` durably. Only its owner may read the file.
    pub fn store_private(&self, private: &PrivateDevices) -> Result<(), RegistryError> {
        self.write(&PrivateDevices::path(&self.path), PRIVATE_HEADER, private, Readers::Owner)
    }

    /// Replaces `profiles.toml` durably.
    pub(crate) fn store_profiles(&self, all: &Profiles) -> Result<(), RegistryError> {
        self.write(&Profiles::path(&self.path), PROFILES_HEADER, all, Readers::All)
    }

    /// Replaces `retention.toml` durably. Only its owner may read the file.
    pub(crate) fn store_retentions(&self, all: &Retentions) -> Result<(), RegistryError> {
        self.write(&Retentions::path(&self.path), RETENTION_HEADER, all, Readers::Owner)
    }

    /// Replaces `trace.toml` durably. Only its owner may read the file.
    pub fn store_trace(&self, settings: &TraceSettings) -> Result<(), RegistryError> {
        settings.check(&self.path)?;
        self.write(&TraceSettings::path(&self.path), TRACE_HEADER, settings, Readers::Owner)
    }

    fn write(
        &self,
        path: &Path,
        header: &str,
        content: &impl Content,
        readers: Readers,
    ) -> Result<(), RegistryError> {
        let name = used::file_name(path);
        assert!(path == self.path || COMPANIONS.contains(&name.as_str()), "{name} is not listed");
        let text = toml::to_string_pretty(content).map_err(|error| RegistryError::Syntax {
            path: path.into(),
            cause: error.to_string(),
        })?;
        let text = [header, &text].concat();
        owner::replace(&self.path, path, &text, readers)?;
        parsed::note_written(text, content);
        used::change_list(&used::list_path(&self.path), |names| names.extend([name]))
    }
}

/// As [`lock_registry`], and first creates a missing folder.
pub(crate) fn lock_in_folder(path: &Path) -> Result<File, RegistryError> {
    if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
        let created = fs::create_dir_all(dir);
        created.map_err(|cause| RegistryError::Unwritable { path: path.into(), cause })?;
    }
    lock_registry(path)
}

/// Waits for the lock that each writer of the registry at `path` and of its companions holds.
pub fn lock_registry(path: &Path) -> Result<File, RegistryError> {
    let file = beside(path, ".lock");
    let lock = match File::create_new(&file) {
        Ok(lock) => {
            // A user who cannot give the file away fails at the first write instead.
            let _ = owner::adopt(&lock, path, None, Readers::All);
            Ok(lock)
        }
        // NFS locks only a file that is open for writing.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            File::options().write(true).open(&file).or_else(|_| File::open(&file))
        }
        Err(error) => Err(error),
    };
    lock.and_then(|lock| lock.lock().map(|()| lock))
        .map_err(|cause| RegistryError::Unwritable { path: path.into(), cause })
}

/// Reads a TOML file of `registry`. A file that never existed has the default content.
pub(crate) fn load_or_default<T: Content + Default>(
    registry: &Path,
    path: &Path,
) -> Result<T, RegistryError> {
    load_shared(registry, path).map(Arc::unwrap_or_clone)
}

/// As [`load_or_default`], without a copy of the content.
pub(crate) fn load_shared<T: Content + Default>(
    registry: &Path,
    path: &Path,
) -> Result<Arc<T>, RegistryError> {
    let Some(text) = read(registry, path)? else { return Ok(Arc::default()) };
    parsed::parse(&text)
        .map_err(|error| RegistryError::Syntax { path: path.into(), cause: error.to_string() })
}

/// Reads a TOML file with a secret, so an error quotes no line. `None` if the file never existed.
pub(crate) fn load_secret<T: Content>(
    registry: &Path,
    path: PathBuf,
) -> Result<Option<T>, RegistryError> {
    let Some(text) = read(registry, &path)? else { return Ok(None) };
    parsed::parse(&text).map(Arc::unwrap_or_clone).map(Some).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let cause = format!("line {}: {}", before.split('\n').count(), error.message());
        RegistryError::Syntax { path, cause }
    })
}

fn read(registry: &Path, path: &Path) -> Result<Option<String>, RegistryError> {
    match weft_durable::read_text(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // A command can have created and listed the file since the read.
            used::check_unused(registry, path)
                .map(|()| None)
                .or_else(|missing| weft_durable::read_text(path).map(Some).map_err(|_| missing))
        }
        Err(cause) => Err(RegistryError::Unreadable { path: path.into(), cause }),
    }
}

fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

/// Error of a registry that cannot be read or changed. The operator has to correct it.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    /// The file cannot be read.
    #[error("cannot read the device registry {path}: {cause}")]
    Unreadable {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        cause: io::Error,
    },
    /// The file cannot be written.
    #[error("cannot write the device registry {path}: {cause}")]
    Unwritable {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        cause: io::Error,
    },
    /// The file is not a valid registry.
    #[error("invalid device registry {path}: {cause}")]
    Syntax {
        /// Path of the file.
        path: PathBuf,
        /// Position and cause.
        cause: String,
    },
    /// The registry exceeds the limit of one gateway.
    #[error(
        "too many devices: {actual} are registered, the limit is {DEVICES_MAX}; run another gateway"
    )]
    TooMany {
        /// Number of registered devices.
        actual: usize,
    },
}

impl From<RegistryError> for weft_text::Error {
    fn from(error: RegistryError) -> Self {
        match error {
            RegistryError::Unwritable { .. } => Self::failed(error),
            _ => Self::usage(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::{Quota, Token};

    #[test]
    fn changes_are_stored_and_invalid_files_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("here").join("devices.toml");
        assert_eq!(Registry::load(&path).unwrap(), Registry::default());
        let name: DeviceName = "thermo-1".parse().unwrap();
        let quota = Quota { messages_per_day: 3, ..Quota::default() };
        let device = Device { quota, ..Device::new(Token::generate().unwrap().hash()) };
        let mut registrar = Registrar::open(&path).unwrap();
        registrar.registry.devices.insert(name.clone(), device.clone());
        registrar.store().unwrap();
        assert_eq!(Registry::load(&path).unwrap().devices.get(&name), Some(&device));

        for text in ["[devices.'a/b']\ntoken = ''", "devices = 3", "[devices.a]\nenabled = true"] {
            fs::write(&path, text).unwrap();
            assert_matches!(Registry::load(&path), Err(RegistryError::Syntax { .. }), "{text}");
        }
    }

    #[test]
    fn omitted_fields_have_their_defaults() {
        let hash = String::from(Token::generate().unwrap().hash());
        let text = format!("[devices.a]\ntoken = '{hash}'\nquota.bytes_per_day = 5\n");
        let registry: Registry = toml::from_str(&text).unwrap();
        let device = registry.devices.values().next().unwrap();
        assert!(device.enabled && !device.batch);
        assert_eq!(device.quota, Quota { bytes_per_day: 5, ..Quota::default() });
    }
}
