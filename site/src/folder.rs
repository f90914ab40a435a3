//! Folder of a site: the places of its files, and the lock of its one process.
//!
//! ```text
//! site.toml        name, ports and changed settings        access.toml   logins, codes, partners
//! genesis.toml     the network                             local.token   login of this machine
//! owner.key        the owner's account                     node/         key and store of the node
//! reserve.key      the rest of a new network's money       gateway/      queue, private readings
//! tls/             the site's authority and certificate    devices/      registry, gateway's key
//! renewal/         keys that are not in use yet             sales.toml    streams for sale
//! last-backup      time of the last backup                 market/       records of the seller
//! alarms.json      alarm rules and their reports           members.toml  cards of all sites
//! rights.toml      the tokens and Grants that each device has inherited, or has not
//! receivers.toml   named receivers of alarms, with their URLs and passwords
//! backups.toml     public half of the backup key, and the schedule
//! shared/          copies of the devices of partners       received.toml accepted shares
//! values.toml      descriptions of values, and the time zone
//! stamps/          time stamps on all counts               stamps.toml   their authority
//! journal.toml     the settings as the journal has recorded them; the gateway has its entries
//! credits.toml     the limit of the payment hook, and the top-ups that wait for the owner
//! abandoned/       ledgers that the site has left after a second history
//! ```

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
    process::Command,
};

use weft_sdk::{Error, site::finder};

pub(crate) const ALARMS: &str = "alarms.json";
pub(crate) const SHARED: &str = "shared";

const LOCK_FILE: &str = "site.lock";

/// `User=` of the shipped systemd unit.
const SERVICE_USER: &str = "weft";

/// Entries that an empty volume or mount point has.
const FOREIGN_ENTRIES: [&str; 1] = ["lost+found"];

/// The absolute path of a site's folder.
#[derive(Clone, Debug)]
pub struct Folder(PathBuf);

/// Keeps other processes out of a folder, until the drop.
pub struct FolderLock {
    _file: File,
}

#[cfg(target_os = "linux")]
struct Owner {
    user: rustix::process::Uid,
    group: rustix::process::Gid,
}

impl Folder {
    pub fn at(path: &Path) -> Result<Self, Error> {
        std::path::absolute(path).map(Self).map_err(|error| cannot_use(path, &error))
    }

    /// The folder of the system service. Creates a missing one as the package does: empty, and with
    /// the user of the service as its owner.
    pub fn of_service() -> Result<Self, Error> {
        Self::provide(Path::new(finder::SERVICE_FOLDER), SERVICE_USER)
    }

    fn provide(path: &Path, user: &str) -> Result<Self, Error> {
        let refuse = |error: io::Error| {
            let next = if path.is_symlink() && !path.exists() {
                "mount the disk that this link points to, or remove the link"
            } else {
                "install the Debian package of weft, and run this with sudo"
            };
            Error::usage(format!("cannot use {}: {error}", path.display())).next(next)
        };
        if !path.exists() && !path.is_symlink() {
            create_for(user, path).map_err(refuse)?;
        }
        path.read_dir().map_err(refuse)?;
        Self::at(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Creates the folder if it is missing, and locks it. Refuses a folder with other content.
    pub fn lock(&self) -> Result<FolderLock, Error> {
        let failed = |error| cannot_use(&self.0, &error);
        fs::create_dir_all(&self.0).map_err(failed)?;
        let path = self.0.join(LOCK_FILE);
        if !path.exists() && !self.settings().exists() {
            let mut entries = fs::read_dir(&self.0).map_err(failed)?.flatten();
            if entries.any(|entry| !FOREIGN_ENTRIES.iter().any(|name| entry.file_name() == *name)) {
                let cause = format!("{} has other files; nothing was changed", self.0.display());
                return Err(Error::usage(cause).next("select a new folder with --dir DIR"));
            }
        }
        let file = File::options().create(true).append(true).open(path).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::Error(error)) => return Err(failed(error)),
            Err(TryLockError::WouldBlock) => {
                return Err(Error::failed(format!("a site runs in {}", self.0.display()))
                    .next("use it, stop it, or select another folder with --dir DIR"));
            }
        }
        // The private readings are as secret as the keys. Some file systems have no modes.
        #[cfg(unix)]
        let _ = fs::set_permissions(&self.0, std::os::unix::fs::PermissionsExt::from_mode(0o700));
        self.remove_drafts().map_err(failed)?;
        Ok(FolderLock { _file: file })
    }

    /// A kill during a write leaves a draft, in which a secret would outlive its removal.
    fn remove_drafts(&self) -> io::Result<()> {
        // Only the holder of the lock writes these files.
        let files =
            [self.alarms(), self.receivers(), self.access(), self.members(), self.local_login()];
        for entry in fs::read_dir(&self.0)? {
            let path = entry?.path();
            let extension = path.extension().unwrap_or_default().to_string_lossy();
            if extension.starts_with("new-") && files.contains(&path.with_extension("")) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    /// Runs `work` with the rights of the site's user, if root calls this for another user.
    ///
    /// Root would create files that the site cannot read, and follow the links of that user.
    pub fn as_owner<T: Send>(
        &self,
        work: impl FnOnce() -> Result<T, Error> + Send,
    ) -> Result<T, Error> {
        #[cfg(target_os = "linux")]
        if let Some(owner) = self.other_owner() {
            use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

            // Linux keeps the rights per thread, and this thread never gets its own back.
            let limited = || {
                set_thread_groups(&[])
                    .and_then(|()| set_thread_gid(owner.group))
                    .and_then(|()| set_thread_uid(owner.user))
                    .map_err(|error| cannot_use(&self.0, &error.into()))?;
                work()
            };
            return std::thread::scope(|scope| scope.spawn(limited).join())
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
        work()
    }

    /// Refuses to run the site of another user as root.
    pub fn require_own(&self) -> Result<(), Error> {
        #[cfg(target_os = "linux")]
        if self.other_owner().is_some() {
            let cause = format!("{} belongs to another user", self.0.display());
            return Err(Error::usage(cause).next(
                "start the site as that user; for the system service, run `weft up --service`",
            ));
        }
        Ok(())
    }

    /// The owner of the folder, if this process runs as root and that user is another one.
    #[cfg(target_os = "linux")]
    fn other_owner(&self) -> Option<Owner> {
        use std::os::unix::fs::MetadataExt as _;

        use rustix::process::{Gid, Uid, geteuid};

        let found = fs::metadata(&self.0).ok()?;
        let owner = Owner { user: Uid::from_raw(found.uid()), group: Gid::from_raw(found.gid()) };
        (geteuid().is_root() && !owner.user.is_root()).then_some(owner)
    }

    /// Gives the folder and all files to the owner of `other`.
    pub(crate) fn give_to(&self, other: &fs::Metadata) -> Result<(), Error> {
        cfg_select! {
            unix => {
                use std::os::unix::fs::{MetadataExt as _, chown};

                let failed = |error| cannot_use(&self.0, &error);
                // The entries first, so that the new owner cannot exchange one meanwhile.
                give_entries(&self.0, other).map_err(failed)?;
                if fs::metadata(&self.0).map_err(failed)?.uid() == other.uid() {
                    return Ok(());
                }
                chown(&self.0, Some(other.uid()), Some(other.gid())).map_err(failed)
            }
            _ => {
                let _ = other;
                Ok(())
            }
        }
    }

    pub fn settings(&self) -> PathBuf {
        self.0.join(finder::SETTINGS_FILE)
    }

    pub fn genesis(&self) -> PathBuf {
        self.0.join("genesis.toml")
    }

    pub fn owner_key(&self) -> PathBuf {
        self.0.join(finder::OWNER_KEY_FILE)
    }

    pub fn reserve_key(&self) -> PathBuf {
        self.0.join("reserve.key")
    }

    /// The account of the links that version 0.3.0 has made.
    pub fn guest_key(&self) -> PathBuf {
        self.0.join("guest.key")
    }

    pub fn node(&self) -> PathBuf {
        self.0.join("node")
    }

    pub fn node_key(&self) -> PathBuf {
        self.node().join("node.key")
    }

    pub fn gateway(&self) -> PathBuf {
        self.0.join("gateway")
    }

    pub fn registry(&self) -> PathBuf {
        self.0.join("devices").join("devices.toml")
    }

    /// Beside the registry, where `weft-sdk` looks for the consent to a count.
    pub fn gateway_key(&self) -> PathBuf {
        self.registry().with_file_name("gateway.key")
    }

    pub(crate) fn tls(&self, name: &str) -> PathBuf {
        self.0.join("tls").join(name)
    }

    pub(crate) fn access(&self) -> PathBuf {
        self.0.join("access.toml")
    }

    pub(crate) fn last_uses(&self) -> PathBuf {
        self.0.join("last-use.toml")
    }

    pub(crate) fn plain_tokens(&self) -> PathBuf {
        self.0.join("plain-tokens.toml")
    }

    pub(crate) fn members(&self) -> PathBuf {
        self.0.join("members.toml")
    }

    pub(crate) fn journal(&self) -> PathBuf {
        self.0.join("journal.toml")
    }

    pub(crate) fn journal_claims(&self) -> PathBuf {
        self.0.join("journal-claims.toml")
    }

    pub(crate) fn scanned(&self) -> PathBuf {
        self.0.join("scanned.toml")
    }

    pub(crate) fn later_payments(&self) -> PathBuf {
        self.0.join("later-payments.toml")
    }

    pub(crate) fn open_claims(&self) -> PathBuf {
        self.0.join("open-claims.toml")
    }

    pub(crate) fn rights(&self) -> PathBuf {
        self.0.join("rights.toml")
    }

    /// The copies of shared devices. No backup has them.
    pub(crate) fn shared(&self) -> PathBuf {
        self.0.join(SHARED)
    }

    pub(crate) fn received(&self) -> PathBuf {
        self.0.join("received.toml")
    }

    pub(crate) fn values(&self) -> PathBuf {
        self.0.join("values.toml")
    }

    pub(crate) fn sales(&self) -> PathBuf {
        self.0.join("sales.toml")
    }

    /// The directory of the site's seller.
    pub(crate) fn market(&self) -> PathBuf {
        self.0.join("market")
    }

    pub(crate) fn abandoned(&self) -> PathBuf {
        self.0.join("abandoned")
    }

    pub(crate) fn alarms(&self) -> PathBuf {
        self.0.join(ALARMS)
    }

    pub(crate) fn receivers(&self) -> PathBuf {
        self.0.join("receivers.toml")
    }

    pub(crate) fn backups(&self) -> PathBuf {
        self.0.join("backups.toml")
    }

    pub(crate) fn report_schedules(&self) -> PathBuf {
        self.0.join("report-schedules.toml")
    }

    pub(crate) fn last_backup(&self) -> PathBuf {
        self.0.join("last-backup")
    }

    pub(crate) fn local_login(&self) -> PathBuf {
        self.0.join(finder::LOGIN_FILE)
    }

    pub(crate) fn url_file(&self) -> PathBuf {
        self.0.join(finder::URL_FILE)
    }
}

/// Follows no link and changes no file with a second name, which could lie outside of the folder.
#[cfg(unix)]
fn give_entries(folder: &Path, owner: &fs::Metadata) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt as _, lchown};

    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let found = entry.metadata()?;
        if found.is_dir() {
            give_entries(&entry.path(), owner)?;
        }
        if found.uid() != owner.uid() && (found.is_dir() || found.nlink() == 1) {
            lchown(entry.path(), Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}

/// Creates or replaces a file that only its owner reads, and a missing folder around it.
pub(crate) fn write_secret(path: &Path, text: &str) -> Result<(), Error> {
    let written = path.parent().map_or(Ok(()), fs::create_dir_all);
    let written = written.and_then(|()| weft_durable::replace_private_file(path, text.as_bytes()));
    written.map_err(|error| cannot_use(path, &error))
}

/// Removes a file for good, if it exists.
pub(crate) fn remove_file(path: &Path) -> Result<(), Error> {
    let removed = fs::remove_file(path).and_then(|()| weft_durable::sync_parent(path));
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(cannot_use(path, &error)),
        _ => Ok(()),
    }
}

/// Reads a file; `None` if it does not exist.
pub(crate) fn read_optional(path: &Path) -> Result<Option<String>, Error> {
    match weft_durable::read_text(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(cannot_use(path, &error)),
    }
}

/// Uses the programs of the system, because a static program cannot look up a user.
fn create_for(user: &str, path: &Path) -> io::Result<()> {
    let group = output_of(Command::new("id").args(["-g", user]))?;
    let flags = ["-d", "-m", "700", "-o", user, "-g", group.trim()];
    output_of(Command::new("install").args(flags).arg(path))?;
    weft_durable::sync_parent(path)
}

fn output_of(command: &mut Command) -> io::Result<String> {
    let ran = command.output()?;
    if !ran.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&ran.stderr).trim().to_owned()));
    }
    Ok(String::from_utf8_lossy(&ran.stdout).into_owned())
}

pub(crate) fn cannot_use(path: &Path, error: &io::Error) -> Error {
    Error::failed(format!("cannot use {}: {error}", path.display()))
        .next("check the free space, and run the site as the user who owns its folder")
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use super::*;

    #[test]
    fn a_missing_folder_of_the_service_is_created_only_for_its_user() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("site");
        Folder::provide(&path, "no-such-user").unwrap_err();
        assert!(!path.exists());

        let user = rustix::process::geteuid().as_raw().to_string();
        let link = dir.path().join("link");
        symlink(&path, &link).unwrap();
        Folder::provide(&link, &user).unwrap_err();
        assert!(!path.exists());

        Folder::provide(&path, &user).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o700);
    }
}
