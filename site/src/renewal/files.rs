//! Files of a renewal: `renewal/` has each new key at the place that it gets in the site's folder.
//!
//! Invariants: a new key leaves `renewal/` only after `renewal.toml` notes its installation, so an
//! installation can be repeated. `replaced/` has each key of an account before it is overwritten.

use std::{
    fmt::Display,
    fs,
    path::{Path, PathBuf},
};

use data_encoding::HEXLOWER;
use weft_api::machine_time;
use weft_core::{
    address::NetworkKind,
    digest::{KeyId, NodeId},
    keys::{Scheme, Sign as _},
};
use weft_keys::{
    Seed,
    account_file::{self, AccountLink},
};
use weft_registry::{PrivateDevices, Registrar};
use weft_sdk::{Error, account::address_of};
use weft_text::files::beside;
use weft_trade::context::ENDPOINT_FILE;

use super::{Request, Secret, Stage, Stages};
use crate::{
    access::AccessStore,
    backup::BackupState,
    folder::{Folder, cannot_use, remove_file},
    site::Site,
    tls,
};

/// The key files with which the site has signed its cards before a renewal.
pub(crate) struct EarlierKeys {
    pub(crate) owner: PathBuf,
    pub(crate) gateway: PathBuf,
}

/// The folder with the new keys.
pub(super) fn new_keys(folder: &Folder) -> Result<Folder, Error> {
    Folder::at(&folder.path().join("renewal"))
}

/// The key file of `secret` in `folder`; `None` for a secret without one.
pub(super) fn key_file(folder: &Folder, secret: Secret) -> Option<PathBuf> {
    match secret {
        Secret::GatewayKey => Some(folder.gateway_key()),
        Secret::OwnerKey => Some(folder.owner_key()),
        Secret::ReserveKey => Some(folder.reserve_key()),
        Secret::NodeKey => Some(folder.node_key()),
        Secret::Tokens | Secret::Authority => None,
    }
}

/// The place of a replaced key. A second history can put that key in force again.
pub(crate) fn replaced_key(folder: &Folder, key: impl Display) -> PathBuf {
    folder.path().join("replaced").join(format!("{key}.key"))
}

/// Whether `key` was a key of the site before a renewal, or before the undoing of one.
pub(crate) fn has_replaced(folder: &Folder, key: KeyId) -> bool {
    replaced_key(folder, key).exists()
}

/// A file is missing if its key was never replaced.
pub(crate) fn earlier_keys(folder: &Folder) -> Result<Vec<EarlierKeys>, Error> {
    let files = |[owner, gateway]: &[String; 2]| EarlierKeys {
        owner: replaced_key(folder, owner),
        gateway: replaced_key(folder, gateway),
    };
    Ok(Stages::open(folder)?.get().earlier.iter().map(files).collect())
}

pub(super) fn key_id(file: &Path) -> Result<KeyId, Error> {
    Ok(weft_keys::open(file)?.public_key().id())
}

/// The node key that the site's card names.
pub(crate) fn announced_node_key(folder: &Folder) -> Result<PathBuf, Error> {
    node_key_in(folder, &[Stage::Announced, Stage::Tried, Stage::Due])
}

/// The id of the confirmed new node key, until that key signs the site's card.
pub(crate) fn next_node(folder: &Folder) -> Result<Option<NodeId>, Error> {
    if Stages::open(folder)?.get().stage(Secret::NodeKey) != Some(Stage::Confirmed) {
        return Ok(None);
    }
    Ok(Some(key_id(&new_keys(folder)?.node_key())?.into()))
}

/// The key with which the node starts.
pub(crate) fn running_node_key(folder: &Folder) -> Result<PathBuf, Error> {
    node_key_in(folder, &[Stage::Tried])
}

/// The new node key in these stages, and else the present one.
fn node_key_in(folder: &Folder, stages: &[Stage]) -> Result<PathBuf, Error> {
    match Stages::open(folder)?.get().stage(Secret::NodeKey) {
        Some(stage) if stages.contains(&stage) => Ok(new_keys(folder)?.node_key()),
        _ => Ok(folder.node_key()),
    }
}

pub(super) fn parse_seed(digits: &str) -> Result<Seed, Error> {
    let bytes = HEXLOWER.decode(digits.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
    let bytes = bytes.ok_or_else(|| Error::usage("owner_seed: expected 64 hexadecimal digits"))?;
    Ok(Seed { scheme: Scheme::MlDsa44, bytes })
}

/// Creates the new files of `secret`, in place of those that nobody has confirmed.
pub(super) fn create(site: &Site, secret: Secret, request: &Request) -> Result<(), Error> {
    let folder = &site.plan.folder;
    let new = new_keys(folder)?;
    if secret == Secret::Authority {
        remove_folder(&new.tls(""))?;
        // A restore of the backup must install the authority that the sensors have got since.
        return tls::renew(&new, site.settings()?, &site.access.get());
    }
    let Some((present, file)) = key_file(folder, secret).zip(key_file(&new, secret)) else {
        return Ok(());
    };
    // After a rollback of the disk, the ledger can have a key that looks unconfirmed here.
    keep_replaced(folder, &file)?;
    remove_file(&file)?;
    let seed = match &request.owner_seed {
        Some(digits) if secret == Secret::OwnerKey => parse_seed(digits)?,
        _ => Seed::generate(Scheme::MlDsa44)?,
    };
    seed.store(&file)?;
    if secret == Secret::NodeKey {
        return Ok(());
    }
    link_account(&file, &present, site.plan.kind)
}

/// Makes the key file `earlier` the new key of the account `secret`.
pub(super) fn reuse(
    folder: &Folder,
    secret: Secret,
    earlier: &Path,
    kind: NetworkKind,
) -> Result<(), Error> {
    let files = key_file(folder, secret).zip(key_file(&new_keys(folder)?, secret));
    let (present, file) = files.expect("an account has a key file");
    keep_replaced(folder, &file)?;
    copy_secret(earlier, &file)?;
    link_account(&file, &present, kind)
}

/// The account of `present` keeps its address, which the key in `new` alone does not show.
fn link_account(new: &Path, present: &Path, kind: NetworkKind) -> Result<(), Error> {
    let link = AccountLink { key: key_id(new)?, account: address_of(Some(present))? };
    let path = account_file::path(new);
    link.store(&path, kind).map_err(|error| cannot_use(&path, &error))
}

/// Continues the renewal in a restored folder. Its backup has the new keys, and the ledger of the
/// members can have them too. Returns whether there is a renewal.
pub(crate) fn resume_restored(folder: &Folder) -> Result<bool, Error> {
    let is_open = Stages::open(folder)?.update(|stages| {
        stages.confirm();
        Ok(!stages.secrets.is_empty())
    })?;
    install(folder, false).map(|()| is_open)
}

/// Installs the secrets that are due. The site must not run, and nothing may have read its keys.
///
/// `accepts_rollback`: the site continues from its own ledger, which has the old node key.
pub(crate) fn install(folder: &Folder, accepts_rollback: bool) -> Result<(), Error> {
    let file = Stages::open(folder)?;
    let new = new_keys(folder)?;
    for secret in file.get().in_stage(Stage::Due) {
        // The newest daily backup has the earlier secret, so the schedule writes another one.
        BackupState::open(folder)?.update(|state| {
            state.make_due(machine_time().as_millis());
            Ok(())
        })?;
        install_secret(folder, &new, secret)?;
        file.update(|stages| Ok(stages.secrets.remove(&secret)))?;
        // The owner may move the reserve's key away while another step still waits.
        key_file(&new, secret).iter().try_for_each(|key| remove_file(key))?;
    }
    // These keys look unconfirmed, but after a rollback of the disk the ledger can have them.
    for secret in file.get().in_stage(Stage::Created) {
        key_file(&new, secret).iter().try_for_each(|key| keep_replaced(folder, key))?;
    }
    file.update(|stages| {
        // Otherwise the restore of any later backup would begin a renewal.
        stages.drop_created();
        if accepts_rollback && stages.stage(Secret::NodeKey) == Some(Stage::Tried) {
            stages.secrets.insert(Secret::NodeKey, Stage::Confirmed);
        }
        Ok(())
    })?;
    if file.get().secrets.is_empty() {
        remove_folder(new.path())?;
    }
    Ok(())
}

fn install_secret(folder: &Folder, new: &Folder, secret: Secret) -> Result<(), Error> {
    if let Some((from, to)) = key_file(new, secret).zip(key_file(folder, secret)) {
        keep_replaced(folder, &to)?;
        copy_secret(&from, &to)?;
        if secret != Secret::NodeKey {
            copy_secret(&account_file::path(&from), &account_file::path(&to))?;
        }
    }
    match secret {
        Secret::Tokens => end_tokens(folder),
        Secret::Authority => install_authority(folder, new),
        Secret::NodeKey => leave_old_node(folder),
        Secret::GatewayKey | Secret::OwnerKey | Secret::ReserveKey => Ok(()),
    }
}

/// The start creates each of these secrets anew.
fn end_tokens(folder: &Folder) -> Result<(), Error> {
    remove_file(&folder.local_login())?;
    weft_gateway::hosted::end_tokens(&folder.gateway()).map_err(Error::failed)?;
    let ended = weft_node::copy::end_grant_tokens(&folder.node());
    ended.map_err(|error| cannot_use(&folder.node(), &error))?;
    // With a new endpoint, the seller also takes a new secret for each stream.
    remove_file(&folder.market().join(ENDPOINT_FILE))
}

fn install_authority(folder: &Folder, new: &Folder) -> Result<(), Error> {
    // The new folder lacks this certificate if the machine has no such address now.
    remove_file(&folder.tls(tls::SPARE))?;
    let from = new.tls("");
    let failed = |error| cannot_use(&from, &error);
    for entry in fs::read_dir(&from).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name();
        copy_secret(&from.join(&name), &folder.tls("").join(&name))?;
    }
    // Each code names the authority.
    AccessStore::open(folder)?.update(|access| {
        access.tickets.clear();
        access.login_codes.clear();
        Ok(())
    })
}

fn leave_old_node(folder: &Folder) -> Result<(), Error> {
    // The new key governs with an account of its own, whose sequences begin at 0.
    remove_file(&beside(&folder.node_key(), ".next"))?;
    remove_folder(&beside(&folder.node_key(), ".changes"))?;
    let registry = folder.registry();
    let registrar = Registrar::open(&registry)?;
    if let Some(mut private) = PrivateDevices::load(&registry)? {
        let fresh = PrivateDevices::generate();
        private.seed = fresh.ok_or_else(|| Error::failed("the system has no random source"))?.seed;
        registrar.store_private(&private)?;
    }
    // Each ticket names the node.
    AccessStore::open(folder)?.update(|access| {
        access.tickets.clear();
        Ok(())
    })
}

/// Copies the key `file` to `replaced/`, if it exists.
pub(super) fn keep_replaced(folder: &Folder, file: &Path) -> Result<(), Error> {
    if !file.exists() {
        return Ok(());
    }
    copy_secret(file, &replaced_key(folder, key_id(file)?))
}

fn copy_secret(from: &Path, to: &Path) -> Result<(), Error> {
    let bytes = weft_durable::read_file(from).map_err(|error| cannot_use(from, &error))?;
    let written = to.parent().map_or(Ok(()), |parent| {
        fs::create_dir_all(parent).and_then(|()| weft_durable::sync_parent(parent))
    });
    let written = written.and_then(|()| weft_durable::replace_private_file(to, &bytes));
    written.map_err(|error| cannot_use(to, &error))
}

fn remove_folder(path: &Path) -> Result<(), Error> {
    if !path.exists() {
        return Ok(());
    }
    fs::remove_dir_all(path).map_err(|error| cannot_use(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reused_key_keeps_the_account_and_deletes_no_key() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::at(dir.path()).unwrap();
        let owner_key = folder.owner_key();
        let earlier = dir.path().join("earlier.key");
        for file in [&owner_key, &earlier] {
            Seed::generate(Scheme::MlDsa44).unwrap().store(file).unwrap();
        }
        let account = address_of(Some(&owner_key)).unwrap();
        let undone = key_id(&owner_key).unwrap();

        reuse(&folder, Secret::OwnerKey, &earlier, NetworkKind::Test).unwrap();
        let stages = Stages::open(&folder).unwrap();
        stages.update(|stages| Ok(stages.secrets.insert(Secret::OwnerKey, Stage::Due))).unwrap();
        install(&folder, false).unwrap();

        assert_eq!(key_id(&owner_key).unwrap(), key_id(&earlier).unwrap());
        assert_eq!(address_of(Some(&owner_key)).unwrap(), account);
        assert_eq!(key_id(&replaced_key(&folder, undone)).unwrap(), undone);
    }
}
