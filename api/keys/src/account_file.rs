//! Account files: `KEYFILE.account` links a key to the account that has rotated to it.
//!
//! An address is the id of an account's first key, and stays when the key rotates. The files of a
//! key file lie beside it. Those of a URI are named by the key id, so all URIs of one key share
//! them.

use std::{
    env,
    fmt::Display,
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use weft_core::{
    address::{Address, NetworkKind},
    digest::KeyId,
    keys::Sign as _,
};

use crate::{BackendError, Key, Location};

/// A key, and the account that it signs for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountLink {
    /// Id of the key: another key may get the same file name later.
    pub key: KeyId,
    /// The account.
    pub account: Address,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    key: String,
    account: String,
}

impl AccountLink {
    /// Reads a link; `None` if the file does not exist.
    pub fn load(file: &Path) -> Result<Option<Self>, BackendError> {
        let unusable = |error: &dyn Display| {
            let cause = format!("{} does not name an account: {error}", file.display());
            BackendError::setup(cause, "restore the file from a backup")
        };
        let text = match weft_durable::read_text(file) {
            Ok(text) => text,
            // A service can inherit a home folder that is closed to its user.
            Err(_) if !file.exists() => return Ok(None),
            // Without its link, a rotated key would silently act for the empty account at its own
            // address.
            Err(error) => return Err(unusable(&error)),
        };
        let Fields { key, account } =
            serde_json::from_str(&text).map_err(|error| unusable(&error))?;
        let read = |kind| Address::parse(&account, kind);
        let account = read(NetworkKind::Test).or_else(|_| read(NetworkKind::Public));
        let account = account.map_err(|error| unusable(&error))?;
        Ok(Some(Self { key: key.parse().map_err(|error| unusable(&error))?, account }))
    }

    /// Replaces `file` durably. `kind` selects the form of the address.
    pub fn store(&self, file: &Path, kind: NetworkKind) -> io::Result<()> {
        let fields = Fields { key: self.key.to_string(), account: self.account.text(kind) };
        weft_durable::replace_file(file, &serde_json::to_vec_pretty(&fields)?)
    }
}

/// The account that `key`, opened from `uri`, signs for according to the files as they are now.
pub fn find(uri: &Path, key: &Key) -> Result<Address, BackendError> {
    let id = key.public_key().id();
    // Without a folder for its files, no command has rotated an account to the key.
    for stem in [stem(uri, id), Location::of(uri).credential_file()].iter().flatten() {
        if let Some(link) = AccountLink::load(&path(stem))?.filter(|link| link.key == id) {
            return Ok(link.account);
        }
    }
    Ok(key.account().unwrap_or(Address::of(id)))
}

/// The account file of the key with this [`stem`].
pub fn path(stem: &Path) -> PathBuf {
    stem.with_added_extension("account")
}

/// The path to which the files of a key append their endings; `None` without a home folder.
pub fn stem(uri: &Path, key: KeyId) -> Option<PathBuf> {
    if Location::of(uri).is_file() {
        return Some(uri.to_owned());
    }
    Some(keys_folder()?.join(key.to_string()))
}

/// The folder with the files of the keys that are no files.
#[doc(hidden)]
pub fn keys_folder() -> Option<PathBuf> {
    let of_service = env::var_os("STATE_DIRECTORY").and_then(|all| env::split_paths(&all).next());
    Some(of_service.filter(|path| path.is_absolute()).or_else(user_folder)?.join("keys"))
}

/// The folder with the files of the user, such as `~/.config/weft`.
pub fn user_folder() -> Option<PathBuf> {
    let set = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let config = set("XDG_CONFIG_HOME").or_else(|| Some(set("HOME")?.join(".config")));
    Some(config.or_else(|| set("APPDATA").filter(|_| cfg!(windows)))?.join("weft"))
}
