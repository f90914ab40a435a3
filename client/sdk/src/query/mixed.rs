//! Mixed streams: a device that changed between private and public has readings in two places.
//!
//! This module finds out whether a stream has a [public part](super::public_part), for a reader
//! with a Grant and for the owner of a separate gateway. A site knows that of its own streams.
//!
//! Invariant: a query returns both parts, or a note names the omitted one. The registry of the
//! owner notes each change. Other readers search the ledger for a public reading.
//!
//! The gateway issues the private readings, also if the published signer is a sensor.

use std::{collections::BTreeSet, future::ready, sync::Arc};

use futures_util::future::BoxFuture;
use weft_api::{FinalReading, NameScope, SeriesFilter, TimePage, TimeQuery};
use weft_core::{
    address::Address,
    time::{Span, Time},
};
use weft_registry::DeviceName;
use weft_text::argument::ISSUER;
use weft_trade::buy::BoughtFile;

use super::{
    PAGE_READINGS, Query, is_sealed,
    public_part::{PageFilter, PublicPart},
    retry,
};
use crate::{
    Error, ErrorKind, Notes, Settings, devices::registry::RegistryAccess,
    private::sorted::SortedReadings,
};

/// The newest readings of one query that has both parts. A query with more fails.
const READINGS_MAX: usize = 500_000;

/// The sequences of the private messages of a sensor. Their copies on the ledger do not count.
struct PrivateSequences(BTreeSet<u64>);

impl PageFilter for PrivateSequences {
    fn apply(
        &self,
        mut page: Vec<FinalReading>,
    ) -> BoxFuture<'_, Result<Vec<FinalReading>, Error>> {
        page.retain(|reading| !self.0.contains(&reading.sequence));
        Box::pin(ready(Ok(page)))
    }
}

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
            Ok(None) => {
                self.note_bought(notes);
                return Ok(None);
            }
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
        let mut parts = Vec::new();
        if self.has_public_part(has_changed, &issuer, since).await {
            parts.push(self.public_part(&issuer, filter, notes));
        }
        if let Some(device) = opened.device {
            parts.extend(Box::pin(self.sensor_part(device, &issuer, filter, notes)).await?);
        }
        if private.requires_proofs && !parts.is_empty() {
            notes.note(&format!(
                "note: omitted the readings of {stream} from the time in which its device was \
                 public; prove them with --sealed"
            ));
            return Ok(Some(opened));
        }
        for public in parts {
            if selection.last.is_some() {
                let private = opened.next_page(usize::MAX)?.readings;
                let newest = public.newest_with(&private, |it| &it.decoded, READINGS_MAX).await;
                let newest = self.unless_refused(newest, notes)?.unwrap_or(private);
                newest.into_iter().try_for_each(|reading| opened.push(reading))?;
            } else {
                self.visit_public(public, notes, |reading| opened.push(reading)).await?;
            }
        }
        Ok(Some(opened))
    }

    /// Passes each public reading in the range to `visit`, if the private stream of `device`,
    /// which `issuer` signs, has any.
    pub(super) async fn visit_public_parts(
        &self,
        device: Address,
        issuer: &str,
        notes: Notes,
        mut visit: impl FnMut(FinalReading) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let all = SeriesFilter::default();
        let mut parts = Vec::new();
        if self.has_public_part(self.has_changed().await, issuer, self.selection.since).await {
            parts.push(self.public_part(issuer, &all, notes));
        }
        parts.extend(Box::pin(self.sensor_part(device, issuer, &all, notes)).await?);
        for mut public in parts {
            public.query.last = None;
            self.visit_public(public, notes, &mut visit).await?;
        }
        Ok(())
    }

    /// The public readings of the published signer of `device`, unless that is its `gateway`. A
    /// note names each earlier signer that has some.
    async fn sensor_part(
        &self,
        device: Address,
        gateway: &str,
        filter: &SeriesFilter,
        notes: Notes,
    ) -> Result<Option<PublicPart>, Error> {
        let Self { private, selector, stream, selection, .. } = self;
        if !selector.needs_resolution() {
            return Ok(None);
        }
        let node = &selector.node;
        let kind = node.kind().await?;
        let address = device.text(kind);
        let published = match retry(true, notes, || node.name_grants(&address)).await {
            // A reader with a Grant needs no token for the node.
            Err(error) if error.kind() != ErrorKind::Unreachable => Vec::new(),
            published => published?,
        };
        let Some(sensor) = published.first().map(|name| name.signer) else { return Ok(None) };
        let issuer = sensor.text(kind);
        let signers = BTreeSet::from_iter(published.iter().map(|name| name.signer.text(kind)));
        for earlier in signers {
            let is_joined = earlier == gateway || earlier == issuer;
            if !is_joined && self.has_public_part(None, &earlier, selection.since).await {
                notes.note(&format!(
                    "note: omitted the public readings of an earlier signer; select them as \
                     {stream} with {ISSUER} {earlier}"
                ));
            }
        }
        if issuer == gateway || !self.has_public_part(None, &issuer, selection.since).await {
            return Ok(None);
        }
        // The two copies of an undated reading have different times, so all chunks count.
        let whole = TimeQuery { issuer: selection.issuer.clone(), ..TimeQuery::default() };
        let mut sequences = BTreeSet::new();
        if let Some(mut chunks) = private.chunks(node, stream, &whole, Notes::NONE).await? {
            while let Some((_, readings)) = chunks.next().await? {
                let copies = readings.iter().filter_map(|reading| reading.copy);
                sequences.extend(copies.filter(|it| it.issuer == sensor).map(|it| it.sequence));
            }
        }
        let mut part = self.public_part(&issuer, filter, notes);
        part.without_disclosed = Some(Arc::new(PrivateSequences(sequences)));
        Ok(Some(part))
    }

    /// Refuses a range proof of the signer that `page` selects, if the range has private readings
    /// from a time in which the gateway was not the published signer.
    pub(super) async fn refuse_omitted_gateway(&self, page: &TimePage) -> Result<(), Error> {
        let Self { private, selector, stream, selection, .. } = self;
        let Some(resolution) = &page.resolution else { return Ok(()) };
        let Some(signer) = &page.issuer else { return Ok(()) };
        let since = selection.since.unwrap_or_default().as_millis();
        let until = selection.until.map_or(u64::MAX, Time::as_millis);
        let mut omitted = BTreeSet::new();
        for one in &page.issuers {
            let named = resolution.signers.iter().find(|it| it.issuer == one.issuer);
            let counts = named.is_some_and(|it| it.until.is_none_or(|end| one.last_time <= end));
            let is_seller = resolution.owner.as_ref() == Some(&one.issuer);
            if !counts && !is_seller && since <= one.last_time && one.first_time < until {
                omitted.insert(one.issuer.as_str());
            }
        }
        if omitted.is_empty() {
            return Ok(());
        }
        // A session leaves an access receipt, and a signer with batches is the gateway itself.
        let node = &selector.node;
        let issuer = Some(signer.clone());
        let newest = TimeQuery { last: Some(1), issuer, ..TimeQuery::default() };
        let newest = node.readings_by_time(stream.as_str(), &newest).await?;
        if newest.readings.iter().any(|reading| is_sealed(&reading.decoded)) {
            return Ok(());
        }
        let chunks = match private.chunks(node, stream, selection, Notes::NONE).await {
            Err(error) if error.kind() != ErrorKind::Unreachable => None,
            chunks => chunks?,
        };
        let Some(chunks) = chunks else { return Ok(()) };
        let kind = node.kind().await?;
        let gateway = chunks.issuer().text(kind);
        if !omitted.contains(gateway.as_str()) {
            return Ok(());
        }
        Err(Error::usage(format!(
            "the gateway {gateway} issues the private readings of {stream}, but the published \
             signer is {signer}; a range proof has the readings of one account"
        ))
        .next(format!("write {stream}, and select the account with {ISSUER:#}")))
    }

    /// Gives a note if the public readings of a named device take the place of bought ones.
    fn note_bought(&self, notes: Notes) {
        let Self { private, stream, selection, .. } = self;
        if let Some(owner) = &private.owner
            && !private.sealed
            && selection.after.is_none()
            && BoughtFile::find(&private.market, stream.as_str())
                .iter()
                .any(|it| it.source == *owner)
        {
            notes.note(&format!(
                "note: omitted the bought readings; select them as {stream} with {ISSUER} {owner}"
            ));
        }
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

    fn public_part(&self, issuer: &str, filter: &SeriesFilter, notes: Notes) -> PublicPart {
        PublicPart {
            node: self.selector.node.clone(),
            scope: NameScope::default(),
            stream: self.stream.to_string(),
            query: TimeQuery { last: self.selection.last, ..self.range(issuer) },
            filter: filter.clone(),
            signers: None,
            without_disclosed: None,
            outage_notes: Some(notes),
        }
    }

    async fn visit_public(
        &self,
        public: PublicPart,
        notes: Notes,
        mut visit: impl FnMut(FinalReading) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut pages = public.pages();
        while pages.has_more
            && let Some(page) = self.unless_refused(pages.next_page().await, notes)?
        {
            page.into_iter().try_for_each(&mut visit)?;
        }
        Ok(())
    }

    /// A reader can have a Grant without a token for the node, and still gets the private part.
    fn unless_refused<T>(&self, read: Result<T, Error>, notes: Notes) -> Result<Option<T>, Error> {
        match read {
            Err(error) if error.kind() == ErrorKind::Refused => {
                let stream = &self.stream;
                let cause = error.cause();
                notes.note(&format!("warning: omitted the public readings of {stream}: {cause}"));
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}
