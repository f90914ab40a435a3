//! Mixed streams: a device that changed between private and public has readings in two places.
//!
//! This join serves readers with a Grant, and the owner of a separate gateway. A site joins its own
//! streams itself.
//!
//! Invariant: a query returns both parts, or a note names the omitted one. The registry of the
//! owner notes each change. Other readers search the ledger for a public reading.

use weft_client::host::{FinalReading, NameScope, SeriesFilter, TimePage, TimeQuery};
use weft_core::time::{Span, Time};
use weft_registry::DeviceName;

use super::{
    PAGE_READINGS, Query, is_sealed,
    newest::{NewestRows, group_of},
    retry,
};
use crate::{
    Error, ErrorKind, Notes, Settings,
    argument::{SINCE, UNTIL},
    devices::registry::RegistryAccess,
    market::bought_file::BoughtFile,
    private::sorted::SortedReadings,
};

/// The newest readings of one query that has both parts. A query with more fails.
const READINGS_MAX: usize = 500_000;

impl Query {
    /// All readings of a private or bought stream, with those from a time in which its device was
    /// public. `None` if the node must answer the query.
    pub(super) async fn opened_readings(
        &self,
        filter: &SeriesFilter,
        notes: Notes,
    ) -> Result<Option<SortedReadings>, Error> {
        let Self { private, selector, stream, selection, .. } = self;
        let opening = private.readings(&selector.node, stream, selection, filter, notes);
        let mut opened = match opening.await {
            Ok(Some(opened)) => opened,
            Ok(None) => return Ok(None),
            Err(error) => {
                if error.kind() != ErrorKind::Unreachable || self.has_changed().await != Some(true)
                {
                    return Err(error);
                }
                let cause = error.cause();
                notes.note(&format!("warning: omitted the private readings of {stream}: {cause}"));
                return Ok(None);
            }
        };
        let issuer = opened.issuer.clone();
        let has_changed = self.has_changed().await;
        if has_changed == Some(true) && opened.count() == 0 && selection.last.is_none() {
            return Ok(None);
        }
        // No earlier reading can displace those of a full page of the newest ones.
        let is_full = selection.last.is_some_and(|last| opened.count() >= last as usize);
        let since = if is_full { opened.oldest().map(Time::from_millis) } else { selection.since };
        if !self.has_public_part(has_changed, &issuer, since).await {
            return Ok(Some(opened));
        }
        if private.requires_proofs {
            notes.note(&format!(
                "note: omitted the readings of {stream} from the time in which its device was \
                 public; prove them with --sealed"
            ));
            return Ok(Some(opened));
        }
        if selection.last.is_some() {
            let private = opened.next_page(usize::MAX)?.readings;
            let newest = self.merge(private, &issuer, filter, notes).await?;
            newest.into_iter().try_for_each(|reading| opened.push(reading))?;
        } else {
            let add = |reading| opened.push(reading);
            self.visit_public(self.range(&issuer), filter, notes, add).await?;
        }
        Ok(Some(opened))
    }

    /// Passes each public reading in the range to `visit`, if the private stream that `issuer`
    /// signs has any.
    pub(super) async fn visit_public_part(
        &self,
        issuer: &str,
        notes: Notes,
        visit: impl FnMut(FinalReading) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if self.has_public_part(self.has_changed().await, issuer, self.selection.since).await {
            self.visit_public(self.range(issuer), &SeriesFilter::default(), notes, visit).await?;
        }
        Ok(())
    }

    /// Adds the name of the stream to `error`, if the user wrote the shown name of its device.
    pub(super) async fn with_real_name(&self, error: Error) -> Error {
        let Some((shown, rest)) = self.stream.as_str().split_once('/') else { return error };
        let Some(registry) = self.registry() else { return error };
        let names = registry.shown_as(shown).await.unwrap_or_default();
        let Some(name) = names.first() else { return error };
        error.next(format!("{shown} is only the shown name of {name}; write {name}/{rest}"))
    }

    fn registry(&self) -> Option<RegistryAccess> {
        let devices = Some(self.private.registry.clone());
        let settings = Settings { devices, ..Settings::default() }.complete().ok()?;
        RegistryAccess::open(&settings, Notes::NONE).ok()
    }

    /// Whether the device has changed between private and public; `None` if that is unknown.
    async fn has_changed(&self) -> Option<bool> {
        let name: DeviceName = self.stream.as_str().split('/').next()?.parse().ok()?;
        let registry = self.registry()?;
        if !registry.is_selected_by(self.selector.signer()).await {
            return None;
        }
        registry.has_changed_privacy(&name).await.ok()?
    }

    /// Without `has_changed`, looks at the first reading of the range, and at all from `since` on.
    async fn has_public_part(
        &self,
        has_changed: Option<bool>,
        issuer: &str,
        since: Option<Time>,
    ) -> bool {
        if let Some(has_changed) = has_changed {
            return has_changed;
        }
        let stream = self.stream.as_str();
        if BoughtFile::find(&self.private.market, stream).iter().any(|file| file.source == issuer) {
            return false;
        }
        let node = &self.selector.node;
        let has_public = |page: &TimePage| page.readings.iter().any(|one| !is_sealed(&one.decoded));
        let first = TimeQuery { limit: Some(1), ..self.range(issuer) };
        if node.readings_by_time(stream, &first).await.is_ok_and(|page| has_public(&page)) {
            return true;
        }
        let mut rest = TimeQuery { since, ..self.range(issuer) };
        loop {
            match node.readings_by_time(stream, &rest).await {
                Ok(page) if has_public(&page) => return true,
                Ok(page) if page.more => rest.after = Some(page.next),
                Ok(_) => return false,
                // A lost answer rules nothing out. The read of the public part retries, or fails.
                Err(error) => return error.is_transient(),
            }
        }
    }

    /// The whole range of the query, for the readings of `issuer`.
    fn range(&self, issuer: &str) -> TimeQuery {
        let TimeQuery { at, since, until, .. } = self.selection;
        let after_at = at.map(|at| at + Span::from_millis(1));
        TimeQuery {
            since,
            until: until.into_iter().chain(after_at).min(),
            issuer: Some(issuer.to_owned()),
            limit: Some(PAGE_READINGS),
            ..TimeQuery::default()
        }
    }

    /// Joins the newest `private` readings of the query with its public ones.
    async fn merge(
        &self,
        private: Vec<FinalReading>,
        issuer: &str,
        filter: &SeriesFilter,
        notes: Notes,
    ) -> Result<Vec<FinalReading>, Error> {
        let mut last = self.selection.last;
        loop {
            let mut rows = NewestRows::new(self.selection.last);
            let mut offer = |reading: FinalReading| {
                if let Some(group) = group_of(filter, &reading.decoded) {
                    rows.offer(group, reading.decoded.time, reading);
                }
                if rows.count() > READINGS_MAX { Err(too_many()) } else { Ok(()) }
            };
            private.iter().cloned().try_for_each(&mut offer)?;
            let query = TimeQuery { last, ..self.range(issuer) };
            let has_sealed = self.visit_public(query, filter, notes, offer).await?;
            // The node counts sealed batches among the newest rows, also those of erased readings.
            let is_short = last.is_some_and(|last| rows.count() < last as usize);
            if !(has_sealed && is_short) {
                return Ok(rows.into_rows().collect());
            }
            last = None;
        }
    }

    /// Passes the node's readings of `query` to `visit`. Returns whether it skipped sealed batches.
    async fn visit_public(
        &self,
        mut query: TimeQuery,
        filter: &SeriesFilter,
        notes: Notes,
        mut visit: impl FnMut(FinalReading) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let node = &self.selector.node;
        let stream = self.stream.as_str();
        let scope = NameScope::default();
        let mut has_sealed = false;
        loop {
            let request = || node.readings_of_series(&scope, stream, &query, filter);
            let page = match retry(true, notes, request).await {
                Err(error) if error.kind() == ErrorKind::Refused => {
                    let cause = error.cause();
                    notes.note(&format!(
                        "warning: omitted the public readings of {stream}: {cause}"
                    ));
                    return Ok(false);
                }
                page => page?,
            };
            for reading in page.readings {
                if is_sealed(&reading.decoded) {
                    has_sealed = true;
                } else {
                    visit(reading)?;
                }
            }
            if !page.more {
                return Ok(has_sealed);
            }
            query.after = Some(page.next);
        }
    }
}

fn too_many() -> Error {
    Error::usage(format!("the query selects more than {READINGS_MAX} newest readings"))
        .next(format!("split it with {SINCE} and {UNTIL}"))
}
