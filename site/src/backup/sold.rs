//! Sold readings: keeps erased and expired ones out of a backup, although the seller has them.

use std::{ops::Range, path::Path};

use weft_core::{
    time::{Span, Time},
    tx::StreamName,
};
use weft_registry::{Retention, Retentions};
use weft_sdk::Error;
use weft_trade::sell::copy_without_erased;

use super::{SCRATCH, remove_scratch};
use crate::{archive::Backup, folder::Folder};

/// The store of the seller, below the folder of the site.
const STORE: &str = "market/sell-streams";

/// Replaces the seller's store in `backup` by a copy without the erased readings, and without those
/// that are beyond their retention at `now`. Blocks.
pub(super) fn leave_out_erased(
    folder: &Folder,
    backup: &mut Backup,
    now: Option<Time>,
) -> Result<(), Error> {
    let erasures = Retentions::load(&folder.registry())?;
    let has_expired = erasures.devices.values().any(|rules| expired_span(rules, now).is_some());
    let has_deletions = has_expired || super::has_spans(&erasures);
    if !has_deletions || !folder.path().join(STORE).exists() {
        return Ok(());
    }
    // The seller deletes erased chunks, but their bytes stay in the files of its store.
    let copied = backup.rewrite(Path::new(STORE), &folder.path().join(SCRATCH), |from, to| {
        let spans = |stream: &StreamName| spans_of(&erasures, stream, now);
        copy_without_erased(from, to, spans).map_err(Error::failed)
    });
    remove_scratch(folder).and(copied)
}

fn spans_of(erasures: &Retentions, stream: &StreamName, now: Option<Time>) -> Vec<Range<Time>> {
    let device = stream.as_str().split('/').next().and_then(|name| name.parse().ok());
    let Some(rules) = device.and_then(|name| erasures.devices.get(&name)) else {
        return Vec::new();
    };
    let spans = rules.erased.iter();
    let own = spans.filter(|span| span.stream.as_deref().is_none_or(|it| it == stream.as_str()));
    let erased = own.map(|span| Time::from_millis(span.since)..Time::from_millis(span.until));
    expired_span(rules, now).into_iter().chain(erased).collect()
}

fn expired_span(rules: &Retention, now: Option<Time>) -> Option<Range<Time>> {
    Some(Time::ZERO..now?.before(Span::from_millis(rules.keep_ms?)))
}
