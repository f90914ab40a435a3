//! Files of a gateway: finds those that were in use and are missing, and lists all for a backup.
//!
//! Two lists name the used files, so that each one outlives the loss of the other folder. The list
//! beside the registry has the paths of the registry's files, and of key and data directory of each
//! gateway. The list `used` in the data directory has the roles of this gateway's files, so that
//! the files can move.
//!
//! Left out on purpose: `operator.token`, whose removal ends an access, and
//! `accepted-reports.json`, which the ledger replaces.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{self, Path, PathBuf},
    sync::Arc,
};

use tokio::{sync::watch, task::spawn_blocking};
use weft_keys::Location;
use weft_registry::{
    COMPANIONS, OperatorToken, Registrar, RegistryError, TraceSettings, lock_registry,
    used::{self, change_list, read_list, remedy},
};

use crate::{Config, metrics::Metrics, tick::CheckSchedule};

const REGISTRY: &str = "registry";
const KEY: &str = "key";
const QUEUE: &str = "queue";
/// Prefix of the role of a file in the folder of the registry.
const BESIDE: &str = "beside/";
/// Prefix of the role of a store in the data directory.
const STORE: &str = "store/";

/// Paths by role.
type Roles = BTreeMap<String, PathBuf>;

/// The files of one gateway.
#[derive(Clone, Debug)]
pub struct GatewayFiles {
    registry: PathBuf,
    data_dir: PathBuf,
    /// `None` for a key URI.
    key: Option<PathBuf>,
}

/// Error of the files of a gateway.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// These files or stores were in use.
    #[error("missing, but used before: {}; {}", join(.0), remedy(.0))]
    Missing(Vec<PathBuf>),
    /// The path exists, or the gateway never used it.
    #[error("{0} is not a missing file of this gateway; use a path that the gateway's error names")]
    NotMissing(PathBuf),
    /// A list cannot be read or written.
    #[error(transparent)]
    List(#[from] RegistryError),
}

impl GatewayFiles {
    /// Name of the list beside a registry.
    pub const LIST: &str = used::LIST;
    /// File beside a registry with the id of the account of the gateway that started last.
    pub const ACCOUNT: &str = weft_registry::ACCOUNT_FILE;
    /// Folder beside a registry with the keys with which its companies follow each other.
    pub const READER_KEYS: &str = weft_registry::READER_KEYS_FOLDER;

    /// Selects the files that `config` names.
    pub fn of(config: &Config) -> Self {
        let files = &config.gateway;
        let key = Location::of(&files.key_file).is_file().then(|| files.key_file.clone());
        Self { registry: files.devices_file.clone(), data_dir: files.data_dir.clone(), key }
    }

    /// Fails if a used file is missing. Also recognises the files of a program without lists, which
    /// created its own key file. Changes no file.
    pub fn check(&self) -> Result<(), FilesError> {
        refuse(self.used()?.into_iter().chain(self.implied()?).collect())
    }

    /// Notes that the missing files at or below `paths` are gone on purpose.
    pub fn forget(&self, paths: &[PathBuf]) -> Result<(), FilesError> {
        let mut kept = self.used()?;
        let mut gone = Roles::new();
        kept.extend(self.implied()?.into_iter().chain(self.present()));
        for path in paths {
            let is_meant = |role: &String, used: &mut PathBuf| {
                absolute(used).starts_with(absolute(path)) && !is_present(role, used)
            };
            gone.extend(kept.extract_if(.., is_meant));
            if !gone.values().any(|used| absolute(used).starts_with(absolute(path))) {
                return Err(FilesError::NotMissing(path.clone()));
            }
        }
        let names = Vec::from_iter(self.lines(&gone));
        let lock = lock_registry(&self.registry)?;
        change_list(&used::list_path(&self.registry), |lines| {
            lines.extend(self.lines(&kept));
            lines.retain(|line| !names.contains(line));
            lines.insert(Self::ACCOUNT.to_owned());
        })?;
        drop(lock);
        if self.data_dir.exists() {
            change_list(&self.own_list(), |roles| *roles = kept.into_keys().collect())?;
        }
        if used::marked(&self.registry).iter().any(|name| names.contains(name)) {
            Registrar::open(&self.registry)?.store_without(&names)?;
        }
        Ok(())
    }

    /// Returns all existing files and folders of the gateway, the list first, and the lock of the
    /// registry. No command changes the registry's files while the caller holds that lock.
    pub fn all(&self) -> Result<(Vec<PathBuf>, Option<fs::File>), FilesError> {
        // In a read-only folder nothing changes.
        let lock = self.registry.exists().then(|| lock_registry(&self.registry).ok()).flatten();
        self.check()?;
        let mut paths = vec![used::list_path(&self.registry), self.beside(Self::READER_KEYS)];
        paths.extend(self.used()?.into_values().chain(self.present().into_values()));
        paths.extend([self.beside(Self::ACCOUNT), OperatorToken::beside(&self.registry).path()]);
        let companies = TraceSettings::load(&self.registry)?.companies.into_values();
        let keys = companies.flat_map(|it| it.sources.into_values()).map(|source| source.key);
        let keys = keys.filter(|key| Location::of(key).is_file());
        paths.extend(keys.map(|key| self.registry.with_file_name(key)));
        paths.retain(|path| path.exists());
        Ok((paths, lock))
    }

    /// Fails if a listed file is missing.
    pub(crate) fn check_listed(&self) -> Result<(), FilesError> {
        refuse(self.used()?)
    }

    /// Adds the existing files to both lists. Returns whether the data directory has its list.
    pub(crate) fn record(&self) -> bool {
        let present = self.present();
        let own = change_list(&self.own_list(), |roles| roles.extend(present.keys().cloned()));
        let shared = lock_registry(&self.registry).and_then(|_lock| {
            change_list(&used::list_path(&self.registry), |lines| {
                lines.extend(self.lines(&present).chain([Self::ACCOUNT.to_owned()]));
            })
        });
        // The disk may be full, and the folder of the registry may be read-only.
        for error in [&own, &shared].into_iter().filter_map(|result| result.as_ref().err()) {
            tracing::debug!(%error, "cannot list the used files");
        }
        own.is_ok()
    }

    /// Lists new files, and reports vanished ones, until the future is dropped. The gateway keeps
    /// the content of a vanished file. A vanished store sets `stuck`: its writes would be lost.
    pub(crate) async fn watch(
        self,
        mut schedule: CheckSchedule,
        metrics: Arc<Metrics>,
        stuck: watch::Sender<Option<String>>,
    ) {
        let mut known = self.present();
        let mut reported = Vec::new();
        let mut is_listed = false;
        loop {
            schedule.next(!is_listed || !reported.is_empty()).await;
            let files = self.clone();
            let Ok(present) = spawn_blocking(move || files.present()).await else { continue };
            if !is_listed || present.keys().any(|role| !known.contains_key(role)) {
                let files = self.clone();
                is_listed = spawn_blocking(move || files.record()).await.unwrap_or(false);
            }
            known.extend(present.clone());
            // A listing also lacks files when the process has no descriptor left.
            let is_missing = |(role, path): &(&String, &PathBuf)| {
                !present.contains_key(*role) && !is_present(role, path)
            };
            let missing = Vec::from_iter(known.iter().filter(is_missing));
            let paths = Vec::from_iter(missing.iter().map(|(_, path)| (*path).clone()));
            metrics.missing_files(paths.len());
            let error = FilesError::Missing(paths.clone());
            if missing.iter().any(|(role, _)| is_store(role)) {
                stuck.send_replace(Some(error.to_string()));
            } else if !paths.is_empty() && paths != reported {
                tracing::error!(%error, "the gateway keeps the content, but will not start again");
            }
            reported = paths;
        }
    }

    /// Returns the files of this gateway that one of the lists names.
    fn used(&self) -> Result<Roles, RegistryError> {
        let mut roles = read_list(&self.own_list())?.unwrap_or_default();
        let own = self.resolve([REGISTRY, KEY, QUEUE].map(Into::into));
        for line in used::listed(&self.registry)? {
            let is_shared = COMPANIONS.contains(&line.as_str())
                || Path::new(&line).parent() == Some(Self::READER_KEYS.as_ref());
            roles.extend(own.iter().filter(|it| self.line(it.1) == line).map(|it| it.0.clone()));
            roles.extend(is_shared.then(|| format!("{BESIDE}{line}")));
        }
        Ok(self.resolve(roles))
    }

    /// Returns the files that a program without lists must have used.
    fn implied(&self) -> Result<Roles, RegistryError> {
        let mut roles = Vec::new();
        if is_present(QUEUE, &self.data_dir) && !self.own_list().exists() {
            let has = |folder| self.data_dir.join(folder).exists();
            roles.push(KEY.to_owned());
            roles.extend(has("private").then(|| format!("{BESIDE}private.toml")));
            roles.extend(has("trace").then(|| format!("{BESIDE}claimed.toml")));
            // Only the token of a registered device opens a company.
            roles.extend(has("trace").then(|| REGISTRY.to_owned()));
        }
        // The name of the account file in the list shows that the list has the data directories.
        let is_listed = used::listed(&self.registry)?.contains(Self::ACCOUNT);
        if !is_listed && self.beside(Self::ACCOUNT).exists() {
            roles.extend([QUEUE, KEY].map(Into::into));
        }
        Ok(self.resolve(roles))
    }

    fn present(&self) -> Roles {
        let names = |folder: PathBuf| {
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            entries.filter_map(|entry| entry.file_name().into_string().ok())
        };
        let keys = names(self.beside(Self::READER_KEYS)).filter(|name| name.ends_with(".key"));
        let mut roles = Vec::from([REGISTRY, KEY, QUEUE].map(String::from));
        roles.extend(COMPANIONS.map(|name| format!("{BESIDE}{name}")));
        roles.extend(keys.map(|name| format!("{BESIDE}{}/{name}", Self::READER_KEYS)));
        roles.extend(names(self.data_dir.clone()).map(|name| format!("{STORE}{name}")));
        roles.extend(names(self.data_dir.join("trace")).map(|name| format!("{STORE}trace/{name}")));
        let mut found = self.resolve(roles);
        found.retain(|role, path| is_present(role, path));
        found
    }

    fn resolve(&self, roles: impl IntoIterator<Item = String>) -> Roles {
        let path = |role: &str| match role {
            REGISTRY => Some(self.registry.clone()),
            KEY => self.key.clone(),
            QUEUE => Some(self.data_dir.clone()),
            _ => (role.strip_prefix(BESIDE).map(|name| self.beside(name)))
                .or_else(|| Some(self.data_dir.join(role.strip_prefix(STORE)?))),
        };
        roles.into_iter().filter_map(|role| path(&role).map(|path| (role, path))).collect()
    }

    /// Returns the entries of `roles` for the list beside the registry.
    fn lines(&self, roles: &Roles) -> impl Iterator<Item = String> {
        let shared = roles.iter().filter(|(role, _)| !role.starts_with(STORE));
        shared.map(|(_, path)| self.line(path))
    }

    /// A path in the folder of the registry is relative, so that the folder can move. The separator
    /// is `/` on each system, as in a role.
    fn line(&self, path: &Path) -> String {
        let path = absolute(path);
        let folder = absolute(&self.registry).with_file_name("");
        path.strip_prefix(folder)
            .unwrap_or(&path)
            .to_string_lossy()
            .replace(path::MAIN_SEPARATOR, "/")
    }

    fn beside(&self, name: &str) -> PathBuf {
        self.registry.with_file_name(name)
    }

    fn own_list(&self) -> PathBuf {
        self.data_dir.join("used")
    }
}

fn refuse(used: Roles) -> Result<(), FilesError> {
    let missing = used.into_iter().filter(|(role, path)| !is_present(role, path));
    let missing = BTreeSet::from_iter(missing.map(|(_, path)| path));
    if missing.is_empty() { Ok(()) } else { Err(FilesError::Missing(Vec::from_iter(missing))) }
}

fn is_store(role: &str) -> bool {
    role == QUEUE || role.starts_with(STORE)
}

/// A store is present if it has a database. A file that cannot be examined counts as present, so
/// that its reader reports the cause.
fn is_present(role: &str, path: &Path) -> bool {
    match role {
        QUEUE => path.join("version").try_exists().unwrap_or(true),
        // A database without records is created anew at a start, and keeps only its lock meanwhile.
        _ if is_store(role) => {
            ["data/version", "data/lock"].iter().any(|it| path.join(it).exists())
        }
        _ => path.try_exists().unwrap_or(true),
    }
}

fn absolute(path: &Path) -> PathBuf {
    path::absolute(path).unwrap_or_else(|_| path.to_owned()).components().collect()
}

fn join(paths: &[PathBuf]) -> String {
    Vec::from_iter(paths.iter().map(|path| path.display().to_string())).join(", ")
}
