//! Shared readings: keeps the values that alarms have taken from partners out of a backup.
//!
//! No erasure of a partner reaches a backup, and neither does the end of a share.

use std::{fs, path::Path};

use weft_gateway::shared::SharedDevice;
use weft_sdk::Error;

use super::{SCRATCH, remove_scratch};
use crate::{
    alarms,
    archive::Backup,
    folder::{ALARMS, Folder, cannot_use},
    received,
};

/// Rewrites the alarms in `backup`. `devices` are those from before its snapshot. Blocks.
pub(super) fn leave_out(
    folder: &Folder,
    mut devices: Vec<SharedDevice>,
    backup: &mut Backup,
) -> Result<(), Error> {
    // A share can have begun or ended during the snapshot.
    devices.extend(received::stored_devices(folder)?);
    if devices.is_empty() {
        return Ok(());
    }
    let scratch = folder.path().join(SCRATCH);
    fs::create_dir(&scratch).map_err(|error| cannot_use(&scratch, &error))?;
    let rewritten = backup.rewrite_text(Path::new(ALARMS), &scratch.join(ALARMS), |text| {
        alarms::without_shared(text, &devices)
    });
    remove_scratch(folder).and(rewritten)
}
