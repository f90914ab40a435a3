//! Replaced folder: its directory of members outlives a restore, unless the backup has a newer one.

use weft_sdk::{Error, account::address_of};

use super::directory::Directory;
use crate::{
    folder::{Folder, write_secret},
    state_file::{self, StateFile},
};

/// Puts the file `text` of a replaced folder into `restored`, so that the links, ends, names and
/// blocks from after the backup hold. Returns false for a damaged or older file, and for that of
/// another site.
pub(crate) fn take_over(restored: &Folder, text: &str) -> Result<bool, Error> {
    let later = state_file::parse::<Directory>(text, &restored.members());
    let Some(later) = later.ok().and_then(|it| it.own) else {
        return Ok(false);
    };
    let genesis = weft_keys::genesis_file::load(&restored.genesis())?;
    let owner = address_of(Some(&restored.owner_key()))?.text(genesis.kind);
    let of_backup = StateFile::<Directory>::open(restored.members())?.get();
    let is_newer = later.owner == owner
        && later.network == genesis.id().to_string()
        && of_backup.own.as_ref().is_none_or(|own| later.number >= own.number && later.covers(own));
    if is_newer {
        write_secret(&restored.members(), text)?;
    }
    Ok(is_newer)
}
