//! Sold readings: keeps the erased ones out of a backup, although the seller's files have them.

use std::{ops::Range, path::Path};

use weft_core::{time::Time, tx::StreamName};
use weft_market::drive::copy_without_erased;
use weft_registry::Retentions;
use weft_sdk::Error;

use super::{SCRATCH, remove_scratch};
use crate::{archive::Backup, folder::Folder};

/// The store of the seller, below the folder of the site.
const STORE: &str = "market/sell-streams";

/// Replaces the seller's store in `backup` by a copy without the erased readings. Blocks.
pub(super) fn leave_out_erased(folder: &Folder, backup: &mut Backup) -> Result<(), Error> {
    let erasures = Retentions::load(&folder.registry())?;
    if !super::has_spans(&erasures) || !folder.path().join(STORE).exists() {
        return Ok(());
    }
    // The seller deletes erased chunks, but their bytes stay in the files of its store.
    let copied = backup.rewrite(Path::new(STORE), &folder.path().join(SCRATCH), |from, to| {
        copy_without_erased(from, to, |stream| spans_of(&erasures, stream)).map_err(Error::failed)
    });
    remove_scratch(folder).and(copied)
}

fn spans_of(erasures: &Retentions, stream: &StreamName) -> Vec<Range<Time>> {
    let device = stream.as_str().split('/').next().and_then(|name| name.parse().ok());
    let rules = device.and_then(|name| erasures.devices.get(&name));
    let spans = rules.into_iter().flat_map(|rules| &rules.erased);
    let own = spans.filter(|span| span.stream.as_deref().is_none_or(|it| it == stream.as_str()));
    own.map(|span| Time::from_millis(span.since)..Time::from_millis(span.until)).collect()
}
